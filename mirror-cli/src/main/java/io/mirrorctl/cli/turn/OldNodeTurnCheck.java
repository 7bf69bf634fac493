package io.mirrorctl.cli.turn;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.Optional;

/** Completes the {@code ok-to-stop} of a node of release 0.4, which does not know about turns. */
public final class OldNodeTurnCheck {
  private OldNodeTurnCheck() {}

  /**
   * Returns the objection that a current node would add. The result is empty for a current node,
   * and for a node whose cluster the host's files do not name.
   */
  public static Optional<Reason> run(NodeClient node, HostSystem host, Subcommand.Root root)
      throws IOException, InterruptedException {
    if (!NodeSurvey.isBeforeTurns(node)) {
      return Optional.empty();
    }
    Optional<String> suffix = node.call(new NodeRequest.Discover()).cluster().map("/"::concat);
    for (ZooKeeperOptions cluster : ClusterConnection.configured(host, root)) {
      if (suffix.filter(cluster.root()::endsWith).isPresent()) {
        try (var connection = new ClusterConnection(cluster, Env.system())) {
          return HostStopRules.checkTurn(() -> TurnState.read(connection.session().store()));
        }
      }
    }
    return Optional.empty();
  }
}
