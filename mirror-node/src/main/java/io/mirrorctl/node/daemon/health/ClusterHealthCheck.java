package io.mirrorctl.node.daemon.health;

import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * A health check that finds problems with this node's cluster membership, with ZooKeeper and with
 * the other nodes.
 *
 * @param self the name of this node
 * @param offlineNodes the nodes that are not members now
 * @param hasSharedArrays whether any data on this node depends on the cluster
 */
record ClusterHealthCheck(
    String self, ClusterSnapshot cluster, List<OfflineNode> offlineNodes, boolean hasSharedArrays) {
  /**
   * Returns the snapshot {@code now}, after adding the nodes whose removal from the cluster is
   * still in progress. A dead node leaves the node list when the membership change starts, but is
   * recorded as lost only when the change ends. While the change is in progress, the dead node
   * would otherwise not appear in any report. This method therefore copies the unresponsive nodes
   * from the previous snapshot for as long as the membership change pauses I/O.
   */
  static ClusterSnapshot withDepartingPeers(ClusterSnapshot now, Optional<ClusterSnapshot> before) {
    if (now.hold().filter(hold -> hold.cause() == HoldCause.REGROUP).isEmpty()) {
      return now;
    }
    Stream<ClusterSnapshot.Peer> departing =
        before.stream()
            .flatMap(snapshot -> snapshot.peers().stream())
            .filter(peer ->
                peer.isSilent()
                    && now.peers().stream().noneMatch(other -> other.number() == peer.number()))
            .map(peer ->
                new ClusterSnapshot.Peer(
                    peer.name(),
                    peer.number(),
                    peer.incarnation(),
                    peer.silentMillis(),
                    true,
                    Optional.of("the regroup is in progress"),
                    false));
    return new ClusterSnapshot(
        now.cluster(),
        now.zookeeper(),
        now.out(),
        now.hold(),
        now.lease(),
        Stream.concat(now.peers().stream(), departing).toList(),
        now.view());
  }

  void findProblems(long wallMillis, Consumer<HealthFinding> out) {
    cluster.out().map(this::haltedFinding).ifPresent(out);
    cluster.lease().filter(_ -> !isConnected()).map(this::disconnectedFinding).ifPresent(out);
    unresponsivePeers().map(this::takeoverFinding).forEach(out);
    cluster
        .hold()
        .filter(hold ->
            hold.cause() == HoldCause.REGROUP
                && hold.millis() >= ArrayHealthChecker.STALL_THRESHOLD_MILLIS)
        .map(hold ->
            new HealthFinding(
                    ProblemCode.IO_STALLED,
                    "",
                    self,
                    "Node %s has paused I/O to shared arrays until the nodes agree on a membership change"
                        .formatted(self))
                .severity(outageSeverity())
                .age(hold.millis()))
        .ifPresent(out);
    for (OfflineNode node : offlineNodes) {
      if (node.lost()
          && !node.name().equals(self)
          && cluster.peers().stream().noneMatch(peer -> peer.number() == node.number())) {
        out.accept(
            new HealthFinding(
                    ProblemCode.NODE_DOWN,
                    "",
                    node.name(),
                    "Node %s is down".formatted(node.name()))
                .age(node.sinceMillis() > 0 ? wallMillis - node.sinceMillis() : 0)
                .automatic("It rejoins automatically when it runs and reaches ZooKeeper.")
                .advice("Unless its host is booting, check its power, network and log.")
                .fallback("If it will not return, run:", "mirrorctl eject %s", node.name()));
      }
    }
  }

  /** Returns whether this node's knowledge of the cluster is current. */
  boolean isConnected() {
    return cluster
        .lease()
        .filter(lease -> !lease.zookeeperSilent() && lease.leftMillis() > 0)
        .isPresent();
  }

  /** Returns a cluster condition that could be delaying I/O to shared arrays, if there is one. */
  Optional<String> ioDelayReason() {
    if (!isConnected()) {
      return Optional.of("ZooKeeper has not renewed the lease of node " + self);
    }
    return unresponsivePeers()
        .findFirst()
        .map(peer -> "node %s does not respond".formatted(peer.name()))
        .or(() -> cluster.hold().map(_ -> "the nodes are agreeing on a membership change"));
  }

  /** Returns a message for each node whose health report is missing or outdated. */
  List<String> stalenessNotes(Set<Long> reporting) {
    if (!isConnected()) {
      return List.of(
          "Node %s has no contact with its cluster, so the information about other nodes may be outdated."
              .formatted(self));
    }
    return Stream.concat(
            unresponsivePeers()
                .map(
                    peer -> "The information from node %s may be outdated.".formatted(peer.name())),
            cluster.peers().stream()
                .filter(peer -> !peer.isSilent() && !reporting.contains(peer.incarnation()))
                .map(peer ->
                    "Node %s has not received the health report of %s yet, which is normal just after either has started."
                        .formatted(self, peer.name())))
        .toList();
  }

  /**
   * Returns the peers that have been silent for too long or whose takeover is in progress. While
   * this node's own lease renewals are overdue, no peer is reported as silent, because a node that
   * cannot renew its lease cannot see its peers' renewals either.
   */
  private Stream<ClusterSnapshot.Peer> unresponsivePeers() {
    boolean leaseIsFresh =
        isConnected()
            && cluster
                .lease()
                .filter(lease -> lease.leftMillis() > lease.sinceRenewalMillis())
                .isPresent();
    return cluster.peers().stream()
        .filter(peer ->
            peer.waiting().isPresent()
                || (leaseIsFresh
                    && peer.isSilent()
                    && peer.silentMillis() >= ArrayHealthChecker.STALL_THRESHOLD_MILLIS));
  }

  private Severity outageSeverity() {
    return hasSharedArrays ? Severity.CRITICAL : Severity.WARNING;
  }

  private HealthFinding haltedFinding(ClusterSnapshot.Absence out) {
    HealthFinding finding =
        new HealthFinding(
                ProblemCode.NODE_HALTED,
                "",
                self,
                "Node %s is out of cluster %s and cannot serve shared arrays"
                    .formatted(self, cluster.cluster()))
            .cause(out.reason())
            .age(out.millis());
    return out.rejoining()
        ? finding
            .severity(outageSeverity())
            .automatic("It keeps trying to rejoin.")
            .advice(
                "Make sure that it can reach its disks and ZooKeeper at %s."
                    .formatted(cluster.zookeeper()))
        : finding.severity(Severity.INFO).advice("Restart the node to rejoin the cluster.");
  }

  private HealthFinding disconnectedFinding(ClusterSnapshot.LeaseStatus lease) {
    String fault = "ZooKeeper does not respond to node " + self;
    HealthFinding finding =
        lease.leftMillis() > 0
            ? new HealthFinding(ProblemCode.ZOOKEEPER_UNREACHABLE, "", self, fault)
                .automatic("The node keeps trying, and shared arrays run until its lease expires.")
            : new HealthFinding(
                    ProblemCode.LEASE_EXPIRED,
                    "",
                    self,
                    fault + ", so I/O to shared arrays is paused")
                .automatic("The node keeps trying.")
                .severity(outageSeverity());
    return finding.advice(finding.key().code().remedy()).detail("Servers: " + cluster.zookeeper());
  }

  private HealthFinding takeoverFinding(ClusterSnapshot.Peer peer) {
    String name = peer.name();
    HealthFinding finding =
        peer.needsFencing()
            ? new HealthFinding(
                    ProblemCode.TAKEOVER_BLOCKED,
                    "",
                    name,
                    "The takeover from node %s is waiting for fencing".formatted(name))
                .cause(peer.waiting().orElse(""))
                .advice(
                    "Fix the fencing, or power %s off. The node corrupts data if it can still write. Only when it is off, run:"
                        .formatted(name))
                .command("mirrorctl eject %s --fenced", name)
            : new HealthFinding(
                    ProblemCode.TAKEOVER_PENDING,
                    "",
                    name,
                    "Node %s does not respond, and its clients wait for the takeover"
                        .formatted(name))
                .automatic("The other nodes take over when its lease has expired.");
    return finding.severity(outageSeverity()).age(peer.silentMillis());
  }
}
