package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;

/**
 * Reports the damaged copies of snapshots. The snapshots of a volume share their blocks, and
 * therefore also one finding.
 */
final class SnapshotDamageHealthCheck {
  private SnapshotDamageHealthCheck() {}

  static List<HealthFinding> of(PoolOverview overview) {
    Map<String, List<SnapshotDetail>> byVolume =
        overview.snapshots().stream()
            .filter(SnapshotDetail::finished)
            .filter(snapshot -> snapshot.copies().stream().anyMatch(SnapshotDetail.Copy::damaged))
            .collect(
                Collectors.groupingBy(SnapshotDetail::volume, TreeMap::new, Collectors.toList()));
    return byVolume.values().stream().map(damaged -> finding(damaged, overview)).toList();
  }

  private static HealthFinding finding(List<SnapshotDetail> damaged, PoolOverview overview) {
    String volume = damaged.getFirst().volume();
    List<String> names = damaged.stream().map(SnapshotDetail::name).toList();
    List<String> pools =
        damaged.stream()
            .flatMap(snapshot -> snapshot.copies().stream())
            .filter(SnapshotDetail.Copy::damaged)
            .map(SnapshotDetail.Copy::pool)
            .distinct()
            .sorted()
            .toList();
    boolean hasSpares =
        damaged.stream()
            .allMatch(snapshot ->
                snapshot.copies().stream().anyMatch(copy -> copy.present() && !copy.damaged()));
    boolean hasVolume = overview.volume(volume).isPresent();
    return new HealthFinding(
            ProblemCode.SNAPSHOT_DAMAGED,
            "",
            volume,
            "%s %s damaged in %s"
                .formatted(
                    PoolOverview.abbreviate(names),
                    names.size() == 1 ? "is" : "are",
                    PoolOverview.abbreviate(pools)))
        .detail(
            hasSpares
                ? "Readers take the affected blocks from another copy"
                : "Without an intact copy, a snapshot may be unreadable")
        .advice(
            (hasVolume
                    ? "Run mirrorctl check %s --mend, because the volume can share the damaged blocks. "
                        .formatted(volume)
                    : "Run mirrorctl check %s to see the extent of the damage. "
                        .formatted(names.getFirst()))
                + "Copies of snapshots are not repaired, but mirrorctl export VOLUME@NAME FILE saves one that is still readable. When a damaged snapshot is no longer needed, delete it:")
        .command("mirrorctl delete %s --force", names.getFirst());
  }
}
