package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotCopying;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.util.List;
import java.util.Map;
import java.util.Optional;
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
    HealthFinding finding =
        new HealthFinding(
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
                    : "Without an intact copy, a snapshot may be unreadable");
    Optional<SnapshotCopying> repair =
        overview.copying().stream().filter(work -> work.volume().equals(volume)).findFirst();
    repair.ifPresent(
        work -> finding.detail("They are repaired automatically. At present, " + work.state()));
    if (!hasSpares) {
      finding.detail(
          "If the repair fails, mirrorctl export VOLUME@NAME FILE lists the lost sectors, and mirrorctl delete VOLUME@NAME --force removes a snapshot that you no longer need");
    }
    return hasVolume
        ? finding
            .advice("The volume can share the damaged blocks, so check it:")
            .command("mirrorctl check %s --mend", volume)
        : finding
            .advice("To see the extent of the damage, run:")
            .command("mirrorctl check %s", names.getFirst());
  }
}
