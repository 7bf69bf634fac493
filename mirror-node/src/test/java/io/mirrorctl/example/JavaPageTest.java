package io.mirrorctl.example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.LockManager;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The other programs of this package are what docs/java.md shows, and they run. */
@Tag("slow")
class JavaPageTest {
  private static final Pattern SHOWN = Pattern.compile("(?s)```java\n(.*?)```");

  private final PrintStream console = System.out;
  private final ByteArrayOutputStream printed = new ByteArrayOutputStream();
  @TempDir private Path directory;

  @BeforeEach
  void capture() {
    System.setOut(new PrintStream(printed, true, UTF_8));
  }

  @AfterEach
  void release() {
    System.setOut(console);
  }

  @Test
  void thePageShowsExactlyThesePrograms() throws Exception {
    List<String> programs;
    try (Stream<Path> files = Files.list(Path.of("src/test/java/io/mirrorctl/example"))) {
      programs =
          files
              .filter(file -> !file.endsWith("JavaPageTest.java"))
              .map(JavaPageTest::withoutPackage)
              .toList();
    }

    assertThat(SHOWN.matcher(Files.readString(Path.of("../docs/java.md"))).results())
        .extracting(shown -> shown.group(1))
        .containsExactlyInAnyOrderElementsOf(programs);
  }

  private static String withoutPackage(Path file) {
    try {
      String source = Files.readString(file);
      return source.substring(source.indexOf("import "));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private String empty(String name) throws IOException {
    Path file = directory.resolve(name);
    try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
      disk.setLength(32 << 20);
    }
    return file.toString();
  }

  @Test
  void theEmbeddedMirrorHoldsWhatWasWritten() throws Exception {
    String a = empty("a.img");
    String b = empty("b.img");

    EmbeddedMirror.main(new String[] {a, b});

    assertThat(printed.toString(UTF_8)).contains("on both disks\n");
    try (LocalMirror again = LocalMirror.assemble(Path.of(a), Path.of(b))) {
      ByteBuffer back = ByteBuffer.allocate(13);
      again.read(4096, back);
      assertThat(UTF_8.decode(back.flip()).toString()).isEqualTo("on both disks");
    }
  }

  @Test
  void theGreetingIsReadByAnotherNode() throws Exception {
    String a = empty("a.img");
    String b = empty("b.img");
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var node = MirrorNode.join(ClusterConfig.of("c", "n1", zookeeper.connectString()))) {
      BlockDevice vol = node.create(NewArray.of("vol", a, b).withAssumeClean());

      Greeting.main(new String[] {zookeeper.connectString(), a, b});

      ByteBuffer back = ByteBuffer.allocate(4096);
      vol.read(0, back);
      assertThat(UTF_8.decode(back.flip().limit(5)).toString()).isEqualTo("hello");
    }
  }

  @Test
  void theNextLeaderContinuesWhereTheLastOneStopped() throws Exception {
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      String servers = zookeeper.connectString();
      // all nodes inherit it: leaders continue although the machine stands still for some seconds
      var patient = MemberSettings.of(4).with(new Heartbeat(500, 10, 6));
      try (var _ =
          LockManager.join(
              ZooKeeperOptions.of(servers, "/shop"), patient, new MembershipListener() {})) {
        lead(servers, "1", "node 1 ships order 2\n");
        lead(servers, "2", "node 2 ships order ");
      }
    }

    List<String> orders =
        printed.toString(UTF_8).lines().filter(line -> line.contains(" ships order ")).toList();
    assertThat(orders)
        .extracting(line -> line.substring("node 1 ships order ".length()))
        .containsExactlyElementsOf(
            Stream.iterate(1, order -> order + 1)
                .limit(orders.size())
                .map(String::valueOf)
                .toList());
  }

  /** Lets a node lead until it has printed this. */
  private void lead(String servers, String node, String last) throws Exception {
    var program =
        new FutureTask<Void>(() -> {
          Shipping.main(new String[] {servers, node});
          return null;
        });
    Thread thread = Thread.ofPlatform().start(program);
    await().until(() -> program.isDone() || printed.toString(UTF_8).contains(last));
    thread.interrupt();
    thread.join();
    assertThat(program.exceptionNow()).isInstanceOf(InterruptedException.class);
  }
}
