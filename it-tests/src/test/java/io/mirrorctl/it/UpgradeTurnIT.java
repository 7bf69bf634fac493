package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.turn.HostUpgradeTurn;
import io.mirrorctl.cli.turn.OldNodeTurnCheck;
import io.mirrorctl.cli.turn.UpgradeTurn;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests a host's turn while its own node and the other node run release 0.4. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class UpgradeTurnIT {
  @TempDir Path directory;

  @Test
  void oldNodesGiveTheVerdictAndIgnoreTheReservation() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.FOURTH);
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    Tool.of("truncate", "-s", "16M", disks.get(0), disks.get(1)).run();
    Tool.of(old.command("create", "m", disks.get(0), disks.get(1), "--cluster=c", "--assume-clean"))
        .run();
    Subcommand.Root root = Mirrorctl.commandLineFor("node").getCommand();
    var host = new HostSystem(directory.resolve("root"), _ -> "");
    var options = new UpgradeTurn.Options(Optional.of(TestTimeout.AFTER), false);
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        NodeProcess own = start(old.command(), "n1", zookeeper, disks);
        NodeProcess peer = start(old.command(), "n2", zookeeper, disks)) {
      host.write(
          "/etc/mirrorctl/n1.yaml",
          "{name: n1, cluster: c, zookeeper: '%s'}".formatted(zookeeper.connectString()));
      var ownNode = new NodeClient(own.ready().socket());
      var peerNode = new NodeClient(peer.ready().socket());
      try (UpgradeTurn turn =
          HostUpgradeTurn.open(host, root, List.of(ownNode), options, _ -> {})) {
        turn.awaitPermission(Set.of(UpgradeTurn.Service.NODE));
        assertThat(OldNodeTurnCheck.run(peerNode, host, root).map(Reason::kind))
            .contains("upgrade");

        assertThat(own.terminate()).isZero();
        try (NodeProcess _ = start(Jvm.mirrorctl(), "n1", zookeeper, disks)) {
          turn.finish();
          assertThat(OldNodeTurnCheck.run(peerNode, host, root)).isEmpty();
          assertThat(peerNode.status()).singleElement().matches(ArraySummary::hasAllMembers);
          assertThat(peerNode.status().getFirst().slots()).hasSize(2);
        }
      }
    }
  }

  private NodeProcess start(
      List<String> program, String name, EmbeddedZooKeeper zookeeper, List<Path> disks) {
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory.resolve("state")));
    command.addAll(program);
    command.addAll(List.of("node", "--name", name, "--cluster=c"));
    command.addAll(List.of("--socket", directory.resolve(name + ".sock").toString()));
    command.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    command.addAll(List.of("--zookeeper", zookeeper.connectString()));
    command.addAll(List.of("--assemble", MemberFiles.assemble("m", disks)));
    Path log = directory.resolve("%s-%x.log".formatted(name, program.hashCode()));
    NodeProcess node = NodeProcess.ofCommand(log, command);
    ClusterNodes.awaitExport(node);
    return node;
  }
}
