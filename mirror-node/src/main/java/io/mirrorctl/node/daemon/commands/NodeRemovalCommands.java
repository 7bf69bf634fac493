package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.NodeTargetManager;
import java.io.IOException;
import java.util.Optional;

/**
 * The commands that remove a node both from the cluster and from the list of iSCSI heads (the nodes
 * that serve targets). One command performs both removals.
 */
record NodeRemovalCommands(ClusterMembership membership, NodeTargetManager targets) {

  /**
   * Ejects a node. A node that is already down is also removed from the list of iSCSI heads, and
   * loses the turn of an interrupted upgrade.
   */
  String eject(NodeRequest.Eject request) throws IOException {
    Optional<String> down = downNode(request.node());
    String ejected = membership.operations().eject(request.node(), request.fenced());
    if (down.isPresent()) {
      ejected += endTurn(down.get());
    }
    if (down.filter(targets.registry()::hasHead).isEmpty()) {
      return ejected;
    }
    try {
      return ejected + "; " + targets.operations().forget(down.get());
    } catch (IOException e) {
      return "%s; it is still listed as an iSCSI head (%s), so run mirrorctl ha forget %s on a head"
          .formatted(ejected, e.getMessage(), down.get());
    }
  }

  /**
   * Removes a node from the list of iSCSI heads (the nodes that serve targets). The command also
   * succeeds if {@link #eject} has already removed the node, because scripts run both commands.
   */
  String forget(String head) throws IOException {
    return downNode(head).filter(name -> !targets.registry().hasHead(name)).isPresent()
        ? "%s is not in the list of iSCSI heads".formatted(head)
        : targets.operations().forget(head);
  }

  /** Returns the addition to the command's output. */
  private String endTurn(String node) {
    try {
      Store store = membership.node().membership().store();
      return Reconnection.retry(
          store,
          () -> {
            TurnState turn = TurnState.read(store);
            return turn.isHeldBy(node) && !turn.isRunning() && turn.release(store)
                ? "; its interrupted upgrade no longer has the turn"
                : "";
          });
    } catch (IOException e) {
      return ""; // The status keeps reporting the turn, with the command that ends it.
    }
  }

  private Optional<String> downNode(String nameOrNumber) throws IOException {
    return membership.offlineNodes().stream()
        .filter(node ->
            node.name().equals(nameOrNumber)
                || Integer.toString(node.number()).equals(nameOrNumber))
        .map(OfflineNode::name)
        .findFirst();
  }
}
