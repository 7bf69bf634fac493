package io.mirrorctl.example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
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
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that the other programs in this package match those shown in docs/java.md, and that they
 * run.
 */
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
  void theEmbeddedMirrorCountsItsRuns() throws Exception {
    String[] disks = {empty("a.img"), empty("b.img")};

    EmbeddedMirror.main(disks);
    EmbeddedMirror.main(disks);

    assertThat(printed.toString(UTF_8).lines()).containsSubsequence("run 1", "run 2");
  }

  @Test
  void theGreetingIsReadByAnotherNode() throws Exception {
    String a = empty("a.img");
    String b = empty("b.img");
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var node =
            MirrorNode.join(
                ClusterConfig.of("c", "n1", zookeeper.connectString()).withoutFencing())) {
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
      Shipping.main(new String[] {zookeeper.connectString()});
      Shipping.main(new String[] {zookeeper.connectString()});
    }
    assertThat(printed.toString(UTF_8).lines().filter(line -> line.startsWith("shipping order ")))
        .containsExactlyElementsOf(
            Stream.of(1, 2, 3, 4, 5, 6).map(order -> "shipping order " + order).toList());
  }
}
