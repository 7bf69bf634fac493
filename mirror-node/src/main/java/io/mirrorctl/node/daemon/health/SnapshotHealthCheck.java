package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * The health check of snapshots. One lost pool affects many of them, so they share one finding. A
 * pool that is merely unavailable has a finding of its own.
 */
final class SnapshotHealthCheck {
  private SnapshotHealthCheck() {}

  static Optional<HealthFinding> of(PoolOverview overview) {
    List<SnapshotDetail> degraded =
        overview.snapshots().stream()
            .filter(SnapshotDetail::finished)
            .filter(snapshot -> snapshot.copies().stream().anyMatch(SnapshotDetail.Copy::missing))
            .toList();
    List<String> names = degraded.stream().map(SnapshotDetail::name).toList();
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
    var finding = new HealthFinding(ProblemCode.SNAPSHOT_DEGRADED, "", "snapshots", message);
    Optional<SnapshotDetail> lasting =
        degraded.stream().filter(one -> !willExpire(one, overview)).findFirst();
    if (lasting.isEmpty()) {
      return Optional.of(
          finding
              .severity(Severity.INFO)
              .automatic("Their schedules replace them with new snapshots over time")
              .advice(
                  "Lost copies are not rebuilt. To protect one of these snapshots, save it with mirrorctl export VOLUME@NAME FILE."));
    }
    return Optional.of(
        finding
            .advice(
                "Lost copies are not rebuilt. If a snapshot is still needed, first save it with mirrorctl export VOLUME@NAME FILE, or with mirrorctl create CLONE --from VOLUME@NAME. Then delete it:")
            .command("mirrorctl delete %s --force", lasting.get().name()));
  }

  /** Returns whether a snapshot is still useful, and a schedule will delete it in due course. */
  private static boolean willExpire(SnapshotDetail snapshot, PoolOverview overview) {
    return snapshot.scheduled()
        && !snapshot.state().equals(SnapshotDetail.LOST)
        && overview
            .scheduleOf(snapshot.volume())
            .filter(one -> !one.state().equals(SnapshotSchedule.OFF))
            .isPresent();
  }

  /** Reports the volumes that have snapshots, and whose next one would not fit. */
  static Optional<HealthFinding> ofSpace(PoolOverview overview) {
    Set<String> volumes = new TreeSet<>();
    Set<String> pools = new TreeSet<>();
    for (PoolOverview.Volume volume : overview.volumes()) {
      List<SnapshotDetail> snapshots =
          overview.snapshotsOf(volume.name()).stream().filter(SnapshotDetail::finished).toList();
      for (PoolOverview.Member member : volume.members()) {
        if (!snapshots.isEmpty() && lacksSpace(overview, member, snapshots)) {
          volumes.add(volume.name());
          pools.add(member.pool());
        }
      }
    }
    if (volumes.isEmpty()) {
      return Optional.empty();
    }
    return Optional.of(
        new HealthFinding(
                ProblemCode.SNAPSHOT_SPACE,
                "",
                "snapshots",
                "The next snapshot of %s will probably be refused for lack of space in %s"
                    .formatted(
                        PoolOverview.abbreviate(List.copyOf(volumes)),
                        PoolOverview.abbreviate(List.copyOf(pools))))
            .advice(
                "Delete old snapshots, enlarge the pools, or run mirrorctl setup --overcommit N on their hosts.")
            .fallback("To see what each snapshot adds, run:", "mirrorctl snapshot --list"));
  }

  private static boolean lacksSpace(
      PoolOverview overview, PoolOverview.Member member, List<SnapshotDetail> snapshots) {
    // The volume is expected to change at least as much as it did between its last two snapshots.
    long usual =
        snapshots.stream()
            .flatMap(snapshot -> snapshot.copies().stream())
            .filter(copy -> copy.pool().equals(member.pool()))
            .flatMapToLong(copy -> copy.addedBytes().stream())
            .skip(1)
            .reduce(0, (_, later) -> later);
    long next = Math.max(usual, member.snapshotBytes().orElse(0));
    return overview.pools().stream()
        .filter(pool -> pool.name().equals(member.pool()))
        .flatMap(pool -> pool.space().stream())
        .anyMatch(space -> next > space.promiseLimitBytes() - space.promisedBytes());
  }
}
