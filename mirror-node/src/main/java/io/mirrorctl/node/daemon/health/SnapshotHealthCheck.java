package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.util.List;
import java.util.Optional;

/**
 * The health check of snapshots. One lost pool affects many of them, so they share one finding. A
 * pool that is merely unavailable has a finding of its own.
 */
final class SnapshotHealthCheck {
  private SnapshotHealthCheck() {}

  static Optional<HealthFinding> of(PoolOverview overview) {
    List<String> names =
        overview.snapshots().stream()
            .filter(SnapshotDetail::finished)
            .filter(snapshot -> snapshot.copies().stream().anyMatch(SnapshotDetail.Copy::missing))
            .map(SnapshotDetail::name)
            .toList();
    if (names.isEmpty()) {
      return Optional.empty();
    }
    long lost =
        overview.snapshots().stream()
            .filter(snapshot -> snapshot.state().equals(SnapshotDetail.LOST))
            .count();
    String message =
        "%s lost a copy: %s%s"
            .formatted(
                names.size() == 1 ? "1 snapshot has" : names.size() + " snapshots have",
                PoolOverview.abbreviate(names),
                lost == 0 ? "" : ". No copy is left of %d of them".formatted(lost));
    return Optional.of(
        new HealthFinding(ProblemCode.SNAPSHOT_DEGRADED, "", "snapshots", message)
            .advice(
                "Lost copies are not rebuilt. If a snapshot is still needed, first save it with mirrorctl export VOLUME@NAME FILE, or with mirrorctl create CLONE --from VOLUME@NAME. Then delete it:")
            .command("mirrorctl delete %s --force", names.getFirst()));
  }
}
