package io.mirrorctl.node.daemon.why;

import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.BlockedOperation;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A builder of wait chains for conditions that block the whole node, and therefore all its arrays;
 * see {@link WaitChainBuilder}.
 */
record NodeWaitChainBuilder(BlockedIoStateSnapshot snapshot) {
  String self() {
    return snapshot.self();
  }

  List<BlockedIoStateSnapshot.Command> commandsOf(String array) {
    return snapshot.commands().stream()
        .filter(command -> command.array().equals(Optional.of(array)))
        .toList();
  }

  BlockedOperation commandWait(
      BlockedIoStateSnapshot.Command command, List<BlockedOperation> causes) {
    BlockedOperation waiter =
        BlockedOperation.ofCommand(command.text().toString(), self() + " to execute it")
            .since(command.millis())
            .because(causes);
    return command.array().map(waiter::in).orElse(waiter);
  }

  /** Returns the problems with this node's cluster membership or with other nodes. */
  List<BlockedOperation> clusterProblems() {
    List<BlockedOperation> found = new ArrayList<>();
    snapshot
        .membershipFailure()
        .ifPresent(why ->
            found.add(
                BlockedOperation.of(self(), "its membership service to respond: " + why)
                    .advising(
                        "check its log for details; if the problem persists, restart the node")));
    snapshot
        .cluster()
        .ifPresent(cluster -> {
          cluster.out().map(out -> readmissionWait(cluster, out)).ifPresent(found::add);
          ioPauseWait(cluster).ifPresent(found::add);
          if (cluster.hold().isEmpty()) {
            zooKeeperWait(cluster).ifPresent(found::add);
            found.addAll(pendingTakeover(cluster));
          }
        });
    return found;
  }

  private BlockedOperation readmissionWait(ClusterSnapshot cluster, ClusterSnapshot.Absence out) {
    BlockedOperation waiter =
        BlockedOperation.of(
                self(),
                "readmission to cluster %s through ZooKeeper at %s: %s"
                    .formatted(cluster.cluster(), cluster.zookeeper(), out.reason()))
            .since(out.millis());
    return waiter.advising(
        out.rejoining()
            ? "check that ZooKeeper is up and reachable from this host; the node"
                + " keeps retrying and logs why it cannot rejoin"
            : "restart the node to rejoin the cluster");
  }

  /**
   * Explains why this node's I/O is paused, as an entry for the report of {@code mirrorctl why}.
   * Returns empty if the I/O is not paused.
   */
  private Optional<BlockedOperation> ioPauseWait(ClusterSnapshot cluster) {
    return cluster
        .hold()
        .map(hold -> {
          BlockedOperation waiter =
              BlockedOperation.of("the I/O of " + self(), describePause(cluster, hold))
                  .since(hold.millis());
          return switch (hold.cause()) {
            case LEASE ->
                waiter.advising(
                    "check that ZooKeeper is up and reachable from this host; if the"
                        + " session expires, the node halts and later rejoins automatically");
            case REGROUP ->
                waiter
                    .because(pendingTakeover(cluster))
                    .advising("nodes that do not respond in time are ejected by the others");
            case JOINING, LEAVING -> waiter;
          };
        });
  }

  private static String describePause(ClusterSnapshot cluster, ClusterSnapshot.IoPause hold) {
    return switch (hold.cause()) {
      case LEASE -> "ZooKeeper at %s to renew its lease".formatted(cluster.zookeeper());
      case REGROUP -> "the nodes to agree on the membership";
      case JOINING -> "the node to join the cluster";
      case LEAVING -> "the node to leave the cluster";
    };
  }

  private Optional<BlockedOperation> zooKeeperWait(ClusterSnapshot cluster) {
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
   * Returns a report entry for each node that is presumed down but has not been declared dead yet.
   */
  private static List<BlockedOperation> pendingTakeover(ClusterSnapshot cluster) {
    return cluster.peers().stream().flatMap(peer -> pendingTakeover(peer).stream()).toList();
  }

  private static Optional<BlockedOperation> pendingTakeover(ClusterSnapshot.Peer peer) {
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
  Optional<BlockedOperation> peerProblem(String name) {
    return snapshot.cluster().stream()
        .flatMap(cluster -> cluster.peers().stream())
        .filter(peer -> peer.name().equals(name))
        .flatMap(peer -> pendingTakeover(peer).or(() -> heartbeatWait(peer)).stream())
        .findFirst();
  }

  private static Optional<BlockedOperation> heartbeatWait(ClusterSnapshot.Peer peer) {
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
