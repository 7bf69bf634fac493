package io.mirrorctl.node.cluster;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.dlm.member.ClusterInfo;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Stage;
import java.util.List;
import java.util.Optional;
import java.util.function.IntFunction;

/**
 * A report on a cluster's quorum owner, arbiters and latest membership change. The component names
 * are the keys of the report's JSON form.
 *
 * @param stage the stage of the regroup in progress, or {@code STABLE}
 * @param cause the cause of the current or last regroup
 * @param owner the owner of the quorum
 * @param winner the winner of the arbitration in the current or last regroup, if there was an
 *     arbitration
 * @param arbiters the nodes that have an arbiter
 * @param without the nodes that have no arbiter, or do not report one
 */
public record QuorumReport(
    String stage,
    String cause,
    Optional<String> owner,
    Optional<String> winner,
    List<String> arbiters,
    List<String> without,
    Clock clock) {
  public QuorumReport {
    arbiters = ImmutableList.copyOf(arbiters);
    without = ImmutableList.copyOf(without);
  }

  /**
   * The timing settings that all nodes use, in milliseconds.
   *
   * @param tickMillis the base unit of the other settings
   * @param renewalMillis the interval between lease renewals
   * @param leaseMillis how long a renewal is valid
   * @param sessionMillis the time after which the session of a silent node expires
   */
  public record Clock(long tickMillis, long renewalMillis, long leaseMillis, long sessionMillis) {}

  static QuorumReport of(Diagnostics diagnostics, IntFunction<String> names) {
    ClusterInfo cluster = diagnostics.cluster();
    return new QuorumReport(
        cluster.stage().name(),
        Incarnation.named(diagnostics.cause(), names),
        nameOf(cluster.quorumOwner(), names),
        nameOf(cluster.winner(), names),
        diagnostics.living(names, peer -> peer.arbiter() == Agent.YES),
        diagnostics.living(names, peer -> peer.arbiter() != Agent.YES),
        new Clock(
            cluster.heartbeat().clockPeriodMillis(),
            cluster.heartbeat().renewalInterval(diagnostics.sessionTimeout()).toMillis(),
            diagnostics.leaseLength().toMillis(),
            diagnostics.sessionTimeout().toMillis()));
  }

  private static Optional<String> nameOf(Optional<Incarnation> node, IntFunction<String> names) {
    return node.map(Incarnation::node).map(names::apply);
  }

  /** Returns the report as human-readable text. */
  public String text() {
    String regroup = stage.equals(Stage.STABLE.name()) ? "the last regroup" : "this regroup";
    return owner.map(node -> "owned by " + node).orElse("no owner")
        + winner.map(node -> "; %s won the arbitration of %s".formatted(node, regroup)).orElse("")
        + warning().map(text -> "; " + text).orElse("");
  }

  /** Returns a warning if only some nodes have an arbiter. */
  Optional<String> warning() {
    return arbiters.isEmpty() || without.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "no --arbiter on %s: restart with one, because a node without an arbiter always wins"
                .formatted(String.join(" and ", without)));
  }
}
