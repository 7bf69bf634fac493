package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.awaitility.Awaitility;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests nodes with fence commands when ZooKeeper is down for longer than their session timeout. */
@Tag("slow")
class FencingOutageTest {
  @TempDir Path directory;
  private final int port = FreePorts.next();
  private final List<CommandRig> nodes = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;
  private Path fenced;

  private EmbeddedZooKeeper.Options options() {
    return EmbeddedZooKeeper.Options.in(directory.resolve("zk"))
        .withPort(port)
        .withTick(Duration.ofMillis(500));
  }

  @BeforeEach
  void start() throws IOException, InterruptedException, StoreException {
    zookeeper = EmbeddedZooKeeper.start(options());
    fenced = Files.createFile(directory.resolve("fenced"));
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    for (String name : List.of("n1", "n2", "n3")) {
      CommandRig node =
          CommandRig.start(
              CommandRig.cluster(zookeeper, name)
                  .withSessionTimeout(
                      Duration.ofSeconds(
                          7)) // This is the shortest timeout that a halt of 5 s allows.
                  .withFence("echo $MIRRORCTL_NODE >> '%s'".formatted(fenced)),
              directory,
              name);
      nodes.add(node);
      node.succeed("assemble", "m", disks.get(0), disks.get(1));
    }
  }

  @AfterEach
  void stop() throws IOException {
    try (var _ = zookeeper) {
      for (CommandRig node : nodes) {
        node.close();
      }
    }
  }

  private static ConditionFactory eventually() {
    return Awaitility.await().atMost(TestTimeout.AFTER);
  }

  private static boolean hasArray(CommandRig node) {
    return node.run("detail", "m").code() == 0;
  }

  private void outage(Runnable duringOutage) throws StoreException {
    zookeeper.close();
    eventually().until(() -> nodes.stream().noneMatch(FencingOutageTest::hasArray));
    duringOutage.run();
    zookeeper = EmbeddedZooKeeper.start(options());
  }

  @Test
  void onlyANodeThatDiedDuringTheOutageIsFenced() throws Exception {
    outage(() -> {});
    eventually().until(() -> nodes.stream().allMatch(FencingOutageTest::hasArray));
    assertThat(fenced).isEmptyFile();

    outage(() -> nodes.getLast().node().kill());
    eventually().until(() -> nodes.subList(0, 2).stream().allMatch(FencingOutageTest::hasArray));
    assertThat(Files.readAllLines(fenced)).isNotEmpty().containsOnly("n3");
  }
}
