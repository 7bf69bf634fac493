package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SyncState;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.awaitility.core.ThrowingRunnable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that a node reports the failures and the rebuilds that only another node has seen. */
@Tag("slow")
class SameAccountTest {
  @TempDir Path directory;

  @Test
  void everyNodeShowsTheCauseOfAFailureAndTheProgressOfTheRebuild() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    try (var zookeeper =
            EmbeddedZooKeeper.start(
                EmbeddedZooKeeper.Options.in(directory.resolve("zk"))
                    .withTick(Duration.ofSeconds(1)));
        CommandRig two = CommandRig.start(zookeeper, directory, "n2")) {
      two.succeed("assemble", "m", disks.get(0), disks.get(1));
      try (CommandRig one = CommandRig.start(zookeeper, directory, "n1")) {
        one.succeed("assemble", "m", disks.get(0), disks.get(1));
        one.succeed("fail", "m", disks.get(1));
        eventually(() -> assertThat(cause(two)).isEqualTo(cause(one)));
      }
      eventually(() -> assertThat(cause(two)).isEqualTo(DiskFailureCause.OPERATOR.description()));

      try (CommandRig late = CommandRig.start(zookeeper, directory, "n3")) {
        late.succeed("assemble", "m", disks.get(0), disks.get(1));
        eventually(() -> assertThat(late.succeed("detail", "m").out()).contains(cause(two)));
        assertBothShowARebuild(List.of(two, late));
      }
    }
  }

  private void assertBothShowARebuild(List<CommandRig> nodes) throws IOException {
    nodes.forEach(node -> node.succeed("sync", "m", "--min", "16K", "--max", "16K"));
    nodes.getFirst().succeed("add", "m", Files.write(directory.resolve("c"), new byte[8 << 20]));
    for (CommandRig node : nodes) {
      eventually(
          () -> assertThat(detail(node).sync().map(SyncState::percent).orElse(0.0)).isPositive());
      eventually(
          () -> assertThat(node.succeed("status").out()).containsPattern("recovery.* [0-9.]+ %"));
    }
  }

  private static void eventually(ThrowingRunnable assertion) {
    await().atMost(TestTimeout.AFTER).untilAsserted(assertion);
  }

  private static ArrayDetail detail(CommandRig node) throws IOException {
    return node.node().execute(new NodeRequest.Detail("m"));
  }

  private static String cause(CommandRig node) throws IOException {
    return detail(node).members().stream()
        .flatMap(one -> one.cause().stream())
        .findFirst()
        .orElseThrow(AssertionError::new);
  }
}
