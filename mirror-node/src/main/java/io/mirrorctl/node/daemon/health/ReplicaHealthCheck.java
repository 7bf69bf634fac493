package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ReplicaStatus;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** The health check of both sides of replications. */
final class ReplicaHealthCheck {

  private ReplicaHealthCheck() {}

  static List<HealthFinding> of(PoolOverview overview) {
    // After a failback has been set up, a site has both roles, which observe the same conflict.
    Map<HealthFinding.Key, HealthFinding> findings = new LinkedHashMap<>();
    for (ReplicaStatus one : overview.replicas()) {
      Stream.concat(ofState(one).stream(), one.lackOfSpace().map(lack -> space(one, lack)).stream())
          .forEach(finding -> findings.putIfAbsent(finding.key(), finding));
    }
    return List.copyOf(findings.values());
  }

  private static Optional<HealthFinding> ofState(ReplicaStatus one) {
    return switch (one.state()) {
      case ReplicaStatus.LATE -> Optional.of(late(one));
      case ReplicaStatus.BOTH_PROMOTED -> Optional.of(bothPromoted(one.volume()));
      case ReplicaStatus.LOST -> Optional.of(lost(one.volume()));
      default -> Optional.empty();
    };
  }

  private static HealthFinding late(ReplicaStatus one) {
    boolean isSource = one.role().equals(ReplicaStatus.SOURCE);
    String since =
        one.time()
            .map(time -> "no data that is newer than " + time)
            .orElse("not finished its first transfer");
    return new HealthFinding(
            ProblemCode.REPLICA_LATE,
            "",
            one.volume(),
            (isSource ? "The replica of %s has %s" : "The replica %s has %s")
                .formatted(one.volume(), since))
        .cause(one.cause().orElse(""))
        .advice(
            isSource && one.cause().isEmpty()
                ? "At the replica's site, mirrorctl status shows the cause."
                : "The transfers continue when the cause is resolved.")
        .fallback("To end the replication, run:", "mirrorctl replicate %s --forget", one.volume());
  }

  private static HealthFinding bothPromoted(String volume) {
    return new HealthFinding(
            ProblemCode.BOTH_PROMOTED,
            "",
            volume,
            "%s can be used at this site and at the other one, so its data diverges"
                .formatted(volume))
        .advice(
            "Decide which site continues, and run mirrorctl demote %s at the other one, which keeps its data."
                .formatted(volume))
        .fallback(
            "If both should continue separately, run at each site:",
            "mirrorctl replicate %s --forget",
            volume);
  }

  private static HealthFinding lost(String volume) {
    return new HealthFinding(
            ProblemCode.REPLICA_LOST,
            "",
            volume,
            "The record of the replica %s was lost, so it receives no snapshots".formatted(volume))
        .advice(
            "Set it up again with a new grant and --force. It then continues from its snapshots.")
        .fallback(
            "If you no longer want the replica, run:", "mirrorctl replicate %s --forget", volume);
  }

  private static HealthFinding space(ReplicaStatus one, String lack) {
    return new HealthFinding(
            ProblemCode.REPLICA_SPACE,
            "",
            one.volume(),
            "The replica %s could not be promoted".formatted(one.volume()))
        .cause(lack);
  }

  static HealthFinding outdatedGrant(String client, String volume) {
    return new HealthFinding(
            ProblemCode.CLIENT_OUTDATED,
            "",
            client,
            "The grant of %s does not trust the cluster's new key".formatted(volume))
        .detail("Its replica cannot connect to a node that presents a certificate of that key.")
        .advice(
            "If the volume no longer exists, run mirrorctl client revoke %s. Otherwise, pass a new grant to the replica:"
                .formatted(client))
        .command("mirrorctl replicate %s --grant", volume);
  }
}
