package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;

import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.HoldCause;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.IntFunction;

/**
 * A snapshot of a node's cluster membership, including anything that the node is waiting for. Times
 * are in milliseconds.
 *
 * @param zookeeper the addresses of the ZooKeeper servers
 * @param out the reason why the node is not in the cluster; empty if the node is in the cluster
 * @param hold the reason why the node's I/O is paused; empty if I/O is not paused
 * @param lease the lease, while the node is in the cluster
 * @param peers the other nodes in the view
 * @param view the view, while the node is in the cluster
 */
public record ClusterSnapshot(
    String cluster,
    String zookeeper,
    Optional<Absence> out,
    Optional<IoPause> hold,
    Optional<LeaseStatus> lease,
    List<Peer> peers,
    Optional<View> view) {
  /**
   * The time limit within which the disk servers must fence a dead node. After this time, the node
   * is reported as unfenced. This time limit applies to clusters without a fence command.
   */
  private static final long DISK_FENCING_MILLIS = 30_000;

  /**
   * The view of the cluster.
   *
   * @param nodes the number of nodes in each state
   * @param names the names of all nodes
   * @param zookeeper this node's ZooKeeper request counts
   */
  public record View(
      long epoch,
      Map<String, Long> nodes,
      List<String> names,
      ClusterMembers.ZooKeeperUse zookeeper) {}

  /**
   * The state of a node that is not in the cluster.
   *
   * @param millis how long the node has been out of the cluster
   * @param rejoining whether the node is trying to rejoin
   */
  public record Absence(String reason, long millis, boolean rejoining) {}

  /** A pause of all I/O to clustered arrays, with its cause and duration. */
  public record IoPause(HoldCause cause, long millis) {}

  /**
   * The state of the lease that permits I/O.
   *
   * @param leftMillis the remaining time; 0 if the lease has expired
   * @param sinceRenewalMillis the time since the last acknowledged renewal was sent; a lower bound
   *     if the lease has expired
   * @param zookeeperSilent whether the ZooKeeper servers are not responding
   */
  public record LeaseStatus(long leftMillis, long sinceRenewalMillis, boolean zookeeperSilent) {}

  /**
   * The status of another node in the view.
   *
   * @param silentMillis the time since the peer's latest possible lease renewal. This includes a
   *     renewal that the observing node could have missed
   * @param isSilent whether the node has been silent for longer than expected
   * @param waiting what must happen before the node leaves the view
   * @param needsFencing whether the takeover is blocked until the node has been fenced
   */
  public record Peer(
      String name,
      int number,
      long incarnation,
      long silentMillis,
      boolean isSilent,
      Optional<String> waiting,
      boolean needsFencing) {}

  static ClusterSnapshot ofNonMember(String cluster, String zookeeper, Absence out) {
    return new ClusterSnapshot(
        cluster,
        zookeeper,
        Optional.of(out),
        Optional.empty(),
        Optional.empty(),
        List.of(),
        Optional.empty());
  }

  static ClusterSnapshot ofMember(
      String cluster,
      String zookeeper,
      Optional<IoPause> hold,
      Diagnostics diagnostics,
      IntFunction<String> names) {
    long length = diagnostics.leaseLength().toMillis();
    boolean hasFenceCommand =
        diagnostics.peers().stream().anyMatch(peer -> peer.fenceAgent() == Diagnostics.Agent.YES);
    long left = diagnostics.leaseLeft().toMillis();
    return new ClusterSnapshot(
        cluster,
        zookeeper,
        Optional.empty(),
        hold,
        Optional.of(new LeaseStatus(left, length - left, diagnostics.suspended())),
        diagnostics.peers().stream()
            .filter(peer -> !diagnostics.self().equals(Optional.of(peer.node())))
            .map(peer -> peer(peer, length, hasFenceCommand, names))
            .toList(),
        Optional.of(
            new View(
                diagnostics.cluster().epoch(),
                diagnostics.peers().stream()
                    .collect(groupingBy(Diagnostics.Peer::state, TreeMap::new, counting())),
                diagnostics.peers().stream().map(peer -> names.apply(peer.node().node())).toList(),
                ClusterMembers.zooKeeperUse(diagnostics))));
  }

  /**
   * Returns the status of a peer. A lease is renewed four times per lease period, and a node that
   * has missed two renewals is reported as silent.
   */
  private static Peer peer(
      Diagnostics.Peer peer, long leaseMillis, boolean hasFenceCommand, IntFunction<String> names) {
    long silent = peer.sinceRenewal().toMillis();
    return new Peer(
        names.apply(peer.node().node()),
        peer.node().node(),
        peer.node().number(),
        silent,
        2 * silent > leaseMillis,
        peer.waiting(),
        peer.unfenced() && (hasFenceCommand || silent > DISK_FENCING_MILLIS));
  }
}
