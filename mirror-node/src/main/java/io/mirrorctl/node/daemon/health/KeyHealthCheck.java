package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.daemon.ProblemCode;
import java.util.List;

/** A check that reports dropped hosts whose key still works, and an unfinished replacement. */
final class KeyHealthCheck {
  private static final String NEW_KEY = "mirrorctl setup --new-key";

  private KeyHealthCheck() {}

  static List<HealthFinding> findProblems(KeyRecord keys) {
    return keys.nextHosts().isEmpty()
        ? keys.exposingHosts().stream().map(KeyHealthCheck::exposedBy).toList()
        : List.of(unfinished(keys));
  }

  private static HealthFinding exposedBy(String host) {
    return new HealthFinding(
            ProblemCode.KEY_EXPOSED,
            "",
            host,
            "Host %s has left the cluster, and may still have its key".formatted(host))
        .advice(
            "If you have erased that host, run mirrorctl setup --erased %s. Otherwise, replace the key:"
                .formatted(ShellQuoter.quote(host)))
        .command(NEW_KEY);
  }

  private static HealthFinding unfinished(KeyRecord keys) {
    String hosts = String.join(", ", keys.nextHosts());
    var finding =
        new HealthFinding(
            ProblemCode.KEY_EXPOSED, "", "", "The replacement of the cluster's key is unfinished");
    return keys.commonStep() % KeyRecord.PASSES == 0
        ? finding.advice(
            "Copy the cluster file from %s to %s, and run mirrorctl setup --join FILE there, one host at a time."
                .formatted(keys.hostsAhead().getFirst(), hosts))
        : finding
            .advice("Make the next pass on %s, one host at a time:".formatted(hosts))
            .command(NEW_KEY)
            .host(keys.nextHosts().getFirst());
  }
}
