package io.mirrorctl.node.daemon.health;

import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.daemon.ProblemCode;
import java.util.Optional;

/** A check that reports the host that has the turn of {@code mirrorctl upgrade}. */
final class UpgradeHealthCheck {
  private UpgradeHealthCheck() {}

  static Optional<HealthFinding> findProblem(TurnState turn) {
    String host = turn.holderName();
    if (turn.isFree()) {
      return Optional.empty();
    }
    if (turn.isRunning()) {
      return Optional.of(
          new HealthFinding(
              ProblemCode.UPGRADE_RUNNING, "", host, "Host %s is being upgraded".formatted(host)));
    }
    return Optional.of(
        new HealthFinding(
                ProblemCode.UPGRADE_INTERRUPTED,
                "",
                host,
                "The upgrade of %s was interrupted".formatted(host))
            .planned(true)
            .advice(
                "If the host will not return, run mirrorctl upgrade --release %s. Otherwise, repeat the upgrade:"
                    .formatted(ShellQuoter.quote(host)))
            .command("mirrorctl upgrade")
            .host(host));
  }
}
