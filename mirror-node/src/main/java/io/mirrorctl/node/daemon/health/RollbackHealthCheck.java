package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.volume.state.RollbackAdvice;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * Describes an array whose rollback has not finished. The incomplete flag alone decides whether the
 * problem exists, because the record that names the snapshots may have been lost.
 */
final class RollbackHealthCheck {
  private static final String ROLL_BACK = "mirrorctl rollback %s --force";
  private static final String ACCEPT = "mirrorctl rollback %s --accept-incomplete --force";

  private RollbackHealthCheck() {}

  /** Returns the finding of a flagged array. */
  static HealthFinding of(String name, UUID array, NodeVolumes.Report report) {
    Optional<RollbackAdvice> advice =
        report.rollbacks().stream().filter(one -> one.array().equals(array)).findFirst();
    if (advice.filter(RollbackAdvice::running).isPresent()) {
      return running(name).severity(Severity.INFO);
    }
    // A node reads the advice only after it has seen the flag, which must not raise an alarm.
    if (advice.isEmpty() && isOwned(array, report)) {
      return running(name).planned(true);
    }
    Set<String> usable =
        report.snapshots().stream()
            .filter(
                snapshot -> snapshot.finished() && !snapshot.state().equals(SnapshotDetail.LOST))
            .map(SnapshotDetail::name)
            .collect(Collectors.toSet());
    return interrupted(
        name,
        advice.map(RollbackAdvice::target).filter(usable::contains),
        advice.flatMap(RollbackAdvice::undo).filter(usable::contains));
  }

  private static boolean isOwned(UUID array, NodeVolumes.Report report) {
    return report.volumes().volumes().stream()
        .map(VolumeReport.Volume::record)
        .anyMatch(record -> record.uuid().equals(array) && record.owner() != VolumeRecord.NO_OWNER);
  }

  private static HealthFinding running(String name) {
    return new HealthFinding(
            ProblemCode.ROLLBACK_INCOMPLETE, name, name, name + " is being rolled back")
        .automatic("It accepts clients again when the rollback has finished");
  }

  private static HealthFinding interrupted(
      String name, Optional<String> target, Optional<String> undo) {
    HealthFinding finding =
        new HealthFinding(
                ProblemCode.ROLLBACK_INCOMPLETE,
                name,
                name,
                name + " refuses all clients, because its rollback was interrupted")
            .detail("Its data may be a mixture of two states");
    if (target.isPresent()) {
      String alternative =
          undo.map(snapshot ->
                  "To undo the rollback, run %s. "
                      .formatted(ROLL_BACK.formatted(ShellQuoter.quote(snapshot))))
              .orElse("");
      return finding
          .advice(alternative + "To finish the rollback, run:")
          .command(ROLL_BACK, target.get());
    }
    if (undo.isPresent()) {
      return finding
          .advice("The snapshot that it was restoring no longer exists. To undo the rollback, run:")
          .command(ROLL_BACK, undo.get());
    }
    return finding
        .advice(
            "Choose a snapshot from mirrorctl snapshot --list, and run %s."
                .formatted(ROLL_BACK.formatted(name + "@NAME")))
        .fallback("If no snapshot is usable, accept the mixture with:", ACCEPT, name);
  }
}
