package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the cluster's records about disks when one node runs a release that does not update them.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StaleDisksIT {
  private static final NodeRequest.Stop STOP = new NodeRequest.Stop("m");

  @TempDir Path directory;

  @Test
  void aDiskThatAnOldNodeFailedIsRefusedUntilThatNodeReAddsIt() throws Exception {
    List<String> released = ReleasedProgram.of(ReleasedProgram.THIRD).command();
    // Separate directories keep a node from finding one disk beside the other.
    Path a = Files.createDirectory(directory.resolve("host1")).resolve("a");
    Path b = Files.createDirectory(directory.resolve("host2")).resolve("b");
    MemberFiles.createShared(16 << 20, a, b);
    String both = MemberFiles.assemble("m", List.of(a, b));
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        NodeProcess old = start(released, "n1", zookeeper, "--assemble", both);
        NodeProcess witness = start(Jvm.mirrorctl(), "n2", zookeeper, "--assemble", both);
        NodeProcess returning = start(Jvm.mirrorctl(), "n3", zookeeper)) {
      ClusterNodes.awaitExport(old);
      ClusterNodes.awaitExport(witness);
      command(old, "fail", "m", a).run();
      ChecksumArrays.write(old, 0, 'x');
      ClusterNodes.ask(witness, STOP);
      ClusterNodes.ask(old, STOP);

      Tool.Output refused = command(returning, "assemble", "m", a, "--run").runUnchecked();
      assertThat(refused.err()).contains(a + " is stale", "continued on " + b);
      assertThat(refused.status()).isEqualTo(ExitCode.PROTECTED.code());

      command(old, "assemble", "m", a, b).run();
      command(old, "re-add", "m", a).run();
      ClusterNodes.awaitInSync(old);
      ClusterNodes.ask(old, STOP);

      command(returning, "assemble", "m", a, "--run").run();
      ChecksumArrays.assertFilledWith(returning, 0, 'x');
    }
  }

  @Test
  void anOldNodeSuspendsTheAutomaticReAddUntilItStops() throws Exception {
    List<String> released = ReleasedProgram.of(ReleasedProgram.THIRD).command();
    Path a = directory.resolve("a");
    Path b = directory.resolve("b");
    MemberFiles.createShared(16 << 20, a, b);
    Path hidden = Files.move(b, Files.createDirectory(directory.resolve("away")).resolve("b"));
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        NodeProcess current = start(Jvm.mirrorctl(), "n1", zookeeper);
        NodeProcess old = start(released, "n2", zookeeper)) {
      command(current, "assemble", "m", a, b, "--run").run();
      awaitNotice(current, "will be re-added automatically");
      command(old, "assemble", "m", a).run();
      ChecksumArrays.write(old, 0, 'x');
      Files.move(hidden, b);

      awaitNotice(current, "earlier release");
      assertThat(ClusterNodes.states(current)).containsExactly("in-sync");

      ClusterNodes.ask(old, STOP);
      ClusterNodes.eventually(
          "the re-add", () -> ClusterNodes.states(current).equals(List.of("in-sync", "in-sync")));
      command(current, "re-add", "m", b).run();
      assertThat(MemberFiles.sameData(a, b)).isTrue();
    }
  }

  private static void awaitNotice(NodeProcess node, String text) {
    ClusterNodes.eventually(
        text,
        () ->
            ClusterNodes.detail(node).notices().stream().anyMatch(notice -> notice.contains(text)));
  }

  private NodeProcess start(
      List<String> program, String name, EmbeddedZooKeeper zookeeper, String... more)
      throws IOException {
    Path home = Files.createDirectory(directory.resolve(name));
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + home));
    command.addAll(program);
    command.addAll(List.of("node", "--name", name, "--socket", home + "/sock"));
    command.addAll(List.of("--nbd", "unix:" + home + "/nbd", "--session-timeout", "20s"));
    command.addAll(List.of("--cluster", "c", "--zookeeper", zookeeper.connectString()));
    command.addAll(List.of(more));
    return NodeProcess.ofCommand(home.resolve("log"), command);
  }

  private static Tool command(NodeProcess node, Object... arguments) {
    List<Object> all = new ArrayList<>(List.of(arguments));
    all.addAll(List.of("--socket", node.ready().socket()));
    return MemberFiles.mirrorctl(all.toArray());
  }
}
