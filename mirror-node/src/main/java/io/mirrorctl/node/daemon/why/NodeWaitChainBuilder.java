package io.mirrorctl.node.daemon.why;

import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.BlockedOperation;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Builds the wait chains that concern the node as a whole and therefore affect all its arrays; see
 * {@link WaitChainBuilder}.
 */
record NodeWaitChainBuilder(BlockedIoStateSnapshot seen) {
  String self() {
    return seen.self();
  }

  List<BlockedIoStateSnapshot.Command> commandsOf(String array) {
    return seen.commands().stream()
        .filter(command -> command.array().equals(Optional.of(array)))
        .toList();
  }

  BlockedOperation command(BlockedIoStateSnapshot.Command command, List<BlockedOperation> because) {
    BlockedOperation waiter =
        BlockedOperation.of("the command " + command.text(), self() + " to execute it")
            .since(command.millis())
            .because(because);
    return command.array().map(waiter::in).orElse(waiter);
  }

  /** Returns the problems with this node's cluster membership or with other nodes. */
  List<BlockedOperation> clusterProblems() {
    List<BlockedOperation> found = new ArrayList<>();
    seen.silence()
        .ifPresent(why ->
            found.add(
                BlockedOperation.of(self(), "its membership service to respond: " + why)
                    .advising(
                        "check its log for details; if the problem persists, restart the node")));
    seen.cluster()
        .ifPresent(cluster -> {
          cluster.out().map(out -> out(cluster, out)).ifPresent(found::add);
          hold(cluster).ifPresent(found::add);
          if (cluster.hold().isEmpty()) {
            silentServers(cluster).ifPresent(found::add);
            found.addAll(dying(cluster));
          }
        });
    return found;
  }

  private BlockedOperation out(ClusterSnapshot cluster, ClusterSnapshot.Out out) {
    BlockedOperation waiter =
        BlockedOperation.of(
                self(),
                "readmission to cluster %s through ZooKeeper at %s: %s"
                    .formatted(cluster.cluster(), cluster.zookeeper(), out.reason()))
            .since(out.millis());
    return waiter.advising(
        out.returns()
            ? "check that ZooKeeper is up and reachable from this host; the node"
                + " keeps retrying and logs why it cannot rejoin"
            : "restart the node to rejoin the cluster");
  }

  /**
   * Explains why this node's I/O is paused, as an entry for the report of {@code mirrorctl why}.
   * Returns empty if the I/O is not paused.
   */
  private Optional<BlockedOperation> hold(ClusterSnapshot cluster) {
    return cluster
        .hold()
        .map(hold -> {
          BlockedOperation waiter =
              BlockedOperation.of("the I/O of " + self(), what(cluster, hold)).since(hold.millis());
          return switch (hold.cause()) {
            case LEASE ->
                waiter.advising(
                    "check that ZooKeeper is up and reachable from this host; if the"
                        + " session expires, the node halts and later rejoins automatically");
            case REGROUP ->
                waiter
                    .because(dying(cluster))
                    .advising("nodes that do not respond in time are ejected by the others");
            case JOINING, LEAVING -> waiter;
          };
        });
  }

  private static String what(ClusterSnapshot cluster, ClusterSnapshot.Hold hold) {
    return switch (hold.cause()) {
      case LEASE -> "ZooKeeper at %s to renew its lease".formatted(cluster.zookeeper());
      case REGROUP -> "the nodes to agree on the membership";
      case JOINING -> "the node to join the cluster";
      case LEAVING -> "the node to leave the cluster";
    };
  }

  private Optional<BlockedOperation> silentServers(ClusterSnapshot cluster) {
    return cluster
        .lease()
        .filter(ClusterSnapshot.LeaseStatus::zookeeperSilent)
        .map(lease ->
            BlockedOperation.of(self(), "ZooKeeper at %s to respond".formatted(cluster.zookeeper()))
                .atLeast(lease.sinceRenewalMillis())
                .advising(
                    ("check that it is up and reachable from this host; I/O of clustered"
                            + " arrays continues for another %d ms")
                        .formatted(lease.leftMillis())));
  }

  /**
   * Returns a blocked operation for each node that is presumed down but has not been declared dead
   * yet.
   */
  private static List<BlockedOperation> dying(ClusterSnapshot cluster) {
    return cluster.peers().stream().flatMap(peer -> dying(peer).stream()).toList();
  }

  private static Optional<BlockedOperation> dying(ClusterSnapshot.Peer peer) {
    return peer.waiting()
        .map(why ->
            BlockedOperation.of(
                    "the takeover from %s".formatted(peer.name()),
                    "confirmation that it can no longer write: " + why)
                .by(peer.name())
                .atLeast(peer.silentMillis())
                .advising(
                    !peer.needsFencing()
                        ? "no action is needed, because the takeover starts automatically"
                        : ("to continue without the fence command, power %s off first, because it corrupts"
                                + " data if it can still write, and then run mirrorctl eject %s --fenced")
                            .formatted(peer.name(), peer.name())));
  }

  /** Returns the known problem with the named node, if there is one. */
  Optional<BlockedOperation> peer(String name) {
    return seen.cluster().stream()
        .flatMap(cluster -> cluster.peers().stream())
        .filter(peer -> peer.name().equals(name))
        .flatMap(peer -> dying(peer).or(() -> silent(peer)).stream())
        .findFirst();
  }

  private static Optional<BlockedOperation> silent(ClusterSnapshot.Peer peer) {
    return peer.isSilent()
        ? Optional.of(
            BlockedOperation.of("the cluster", "a heartbeat from " + peer.name())
                .by(peer.name())
                .since(peer.silentMillis())
                .advising(
                    "check the node and its host. It is declared dead when its session expires. To remove it"
                        + " immediately, run mirrorctl eject "
                        + peer.name()))
        : Optional.empty();
  }
}
