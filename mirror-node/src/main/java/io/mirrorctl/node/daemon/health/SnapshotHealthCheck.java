package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.SnapshotCopying;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * The health check of snapshots. One lost pool affects many of them, so those of a volume share one
 * finding. A pool that is merely unavailable has a finding of its own.
 */
final class SnapshotHealthCheck {
  private SnapshotHealthCheck() {}

  static List<HealthFinding> of(PoolOverview overview) {
    List<HealthFinding> findings = new ArrayList<>();
    lost(overview).ifPresent(findings::add);
    for (SnapshotCopying work : overview.copying()) {
      boolean isRepair =
          overview.snapshotsOf(work.volume()).stream()
              .anyMatch(one -> one.copies().stream().anyMatch(SnapshotDetail.Copy::damaged));
      if (!work.lacking().isEmpty() || (!work.leaving().isEmpty() && !isRepair)) {
        findings.add(unfinished(work));
      }
    }
    return findings;
  }

  private static Optional<HealthFinding> lost(PoolOverview overview) {
    List<String> names =
        overview.snapshots().stream()
            .filter(snapshot -> snapshot.state().equals(SnapshotDetail.LOST))
            .map(SnapshotDetail::name)
            .toList();
    if (names.isEmpty()) {
      return Optional.empty();
    }
    String message = "No copy is left of " + PoolOverview.abbreviate(names);
    return Optional.of(
        new HealthFinding(ProblemCode.SNAPSHOT_DEGRADED, "", "lost snapshots", message)
            .advice(
                "If the disk of a removed pool still works, add it with mirrorctl setup --pool DISK. Otherwise, delete what remains of each:")
            .command("mirrorctl delete %s --force", names.getFirst()));
  }

  private static HealthFinding unfinished(SnapshotCopying work) {
    List<String> names = work.lacking();
    String message =
        names.isEmpty()
            ? "The snapshots of %s are leaving %s"
                .formatted(work.volume(), PoolOverview.abbreviate(work.leaving()))
            : "%s a copy: %s"
                .formatted(
                    names.size() == 1 ? "1 snapshot lacks" : names.size() + " snapshots lack",
                    PoolOverview.abbreviate(names));
    var finding =
        new HealthFinding(ProblemCode.SNAPSHOT_DEGRADED, "", work.volume(), message)
            .detail("At present, " + work.state());
    return work.blocked()
        ? finding.advice("The copying continues when that is resolved.")
        : finding.severity(Severity.INFO).automatic("Snapshots are copied automatically");
  }

  /** Reports the volumes that have snapshots or a schedule, and whose next one would not fit. */
  static Optional<HealthFinding> ofSpace(PoolOverview overview) {
    Set<String> volumes = new TreeSet<>();
    Set<String> pools = new TreeSet<>();
    for (PoolOverview.Volume volume : overview.volumes()) {
      List<SnapshotDetail> snapshots =
          overview.snapshotsOf(volume.name()).stream().filter(SnapshotDetail::finished).toList();
      boolean expectsSnapshot =
          !snapshots.isEmpty()
              || overview.scheduleOf(volume.name()).flatMap(SnapshotSchedule::due).isPresent();
      for (PoolOverview.Member member : volume.members()) {
        if (expectsSnapshot && lacksSpace(overview, member, snapshots)) {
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
