package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.store.StoreCounts;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.IntFunction;
import java.util.function.Predicate;

/**
 * A diagnostic snapshot of this node's cluster membership, including its lease and the state of its
 * peers.
 *
 * @param state the state of this node (new, joining, up, stopping, left or halted), with the reason
 * @param cause the cause of the regroup in progress, or of the last regroup
 * @param suspended whether the ZooKeeper servers are currently not responding
 * @param leaseLeft the time until the lease expires and I/O is paused
 * @param store the operation counts of this session
 * @param renewals how many of the session's commits were lease renewals
 * @param fencingRequired whether a node is declared dead only after a fence agent or an operator
 *     has confirmed the fence
 */
public record Diagnostics(
    Optional<Incarnation> self,
    String state,
    ClusterInfo cluster,
    String cause,
    boolean suspended,
    Duration leaseLeft,
    Duration leaseLength,
    Duration sessionTimeout,
    StoreCounts store,
    long renewals,
    boolean fencingRequired,
    List<Peer> peers) {

  public Diagnostics {
    peers = List.copyOf(peers);
  }

  /** Creates the diagnostics of a cluster that does not require fencing. */
  public Diagnostics(
      Optional<Incarnation> self,
      String state,
      ClusterInfo cluster,
      String cause,
      boolean suspended,
      Duration leaseLeft,
      Duration leaseLength,
      Duration sessionTimeout,
      StoreCounts store,
      long renewals,
      List<Peer> peers) {
    this(
        self,
        state,
        cluster,
        cause,
        suspended,
        leaseLeft,
        leaseLength,
        sessionTimeout,
        store,
        renewals,
        false,
        peers);
  }

  /**
   * The state of one node in the cluster.
   *
   * @param reached the last stage of the regroup that the member has passed; empty if none
   * @param sinceRenewal the time since the member last renewed its lease; a lower bound if this
   *     node may have missed a renewal
   * @param waiting what must happen before the member is removed from the view; empty for a live
   *     member
   * @param unfenced whether the removal is waiting for a confirmation from a fence agent or an
   *     operator
   */
  public record Peer(
      Incarnation node,
      String state,
      Optional<Stage> reached,
      Duration sinceRenewal,
      Optional<String> waiting,
      boolean unfenced,
      Agent fenceAgent,
      Agent arbiter) {
    /** Creates a peer that awaits no fence, and whose agents are unknown. */
    public Peer(
        Incarnation node,
        String state,
        Optional<Stage> reached,
        Duration sinceRenewal,
        Optional<String> waiting) {
      this(node, state, reached, sinceRenewal, waiting, false, Agent.NOT_KNOWN, Agent.NOT_KNOWN);
    }
  }

  /**
   * Indicates whether a node has a fence agent, or whether it has an arbiter, depending on the
   * field in which the value is used.
   */
  public enum Agent {
    YES,
    NO,
    /**
     * The node runs the first release of mirrorctl, which does not report whether it has a fence
     * agent or an arbiter.
     */
    NOT_TOLD,
    NOT_KNOWN
  }

  /**
   * Returns the names of the live members that match the predicate.
   *
   * @param names maps a node number to the node's name
   */
  public List<String> living(IntFunction<String> names, Predicate<Peer> which) {
    return peers.stream()
        .filter(peer -> peer.waiting().isEmpty())
        .filter(which)
        .map(peer -> names.apply(peer.node().node()))
        .toList();
  }

  /** Returns this snapshot as multi-line, human-readable text. */
  public String text() {
    var text = new StringBuilder();
    text.append(
        "%s: %s%s%n"
            .formatted(
                self.map(Incarnation::toString).orElse("this node"),
                state,
                suspended ? ", the ZooKeeper servers are not responding" : ""));
    text.append("epoch %d, %s, by: %s%n".formatted(cluster.epoch(), cluster.stage(), cause));
    text.append(
        "heartbeat %s; session %d ms, lease %d ms, %d ms left%n"
            .formatted(
                cluster.heartbeat(),
                sessionTimeout.toMillis(),
                leaseLength.toMillis(),
                leaseLeft.toMillis()));
    text.append(
        "arbitration winner %s, quorum owner %s%n"
            .formatted(named(cluster.winner()), named(cluster.quorumOwner())));
    for (Peer peer : peers) {
      text.append(
          "  %s: %s, %s, renewed %d ms ago%s%n"
              .formatted(
                  peer.node(),
                  peer.state(),
                  peer.reached().map(stage -> "passed " + stage).orElse("no stage passed"),
                  peer.sinceRenewal().toMillis(),
                  peer.waiting().map(what -> "; waiting: " + what).orElse("")));
    }
    return text.toString();
  }

  private static String named(Optional<Incarnation> node) {
    return node.map(Incarnation::toString).orElse("none");
  }
}
