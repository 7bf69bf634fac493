package io.mirrorctl.node.simulation;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.time.Duration;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Checks that, once the faults have ended, every volume regains its copies without a command, and
 * no needless file remains in an available pool.
 *
 * @param caused the exceptions that the test has caused. Each excuses only the volumes or files for
 *     which the node reports it, so a node cannot excuse itself
 */
record VolumeLivenessChecker(SimulatedVolumes world, List<Exemption> caused) {
  /**
   * The cases in which only an operator can decide, with the words that begin them in the manual.
   */
  enum Exemption {
    REPLACEMENT_OFF(
        "no node runs it for writing, or `replace-after` is `off`", WaitKind.OPERATOR_NEEDED),
    EXCLUDED_MEMBER("you failed or removed the member", WaitKind.OPERATOR_NEEDED),
    UNRELIABLE_SOURCE("the remaining copy has had read errors", WaitKind.OPERATOR_NEEDED),
    NO_ROOM("its data does not fit", WaitKind.NO_ELIGIBLE_POOL),
    NO_SUITABLE_POOL("no pool is", WaitKind.NO_ELIGIBLE_POOL),
    NOT_REPLACED("is unclaimed, or has left its volume", StrayKind.UNCLAIMED, StrayKind.KEPT),
    UNKNOWN_CONTENTS("was used without the volume", StrayKind.KEPT),
    BETTER_COPY("may hold a better copy", StrayKind.KEPT);

    final String wording;
    private final ImmutableSet<Enum<?>> reports;

    Exemption(String wording, Enum<?>... reports) {
      this.wording = wording;
      this.reports = ImmutableSet.copyOf(reports);
    }
  }

  /** Waits until the invariant holds, and the node reports each of the given exceptions. */
  static void awaitRecovery(SimulatedVolumes world, Exemption... caused) {
    var checker = new VolumeLivenessChecker(world, List.of(caused));
    world.await("every volume has its copies, and no needless file remains", checker::holds);
  }

  private boolean holds() {
    world.run(Duration.ofMillis(400));
    VolumeReport report = world.report();
    Set<Enum<?>> reported = new HashSet<>();
    Set<MemberFileName> needed = new HashSet<>();
    for (VolumeReport.Volume volume : report.volumes()) {
      List<WaitKind> waits = volume.waits().stream().map(VolumeReport.Wait::kind).toList();
      if (waits.stream().noneMatch(this::isExcused) && !isRedundant(volume.record())) {
        return false;
      }
      reported.addAll(waits);
      volume.record().memberFiles().forEach(file -> needed.add(file.fileName()));
    }
    for (VolumeReport.StrayFile stray : report.strayFiles()) {
      if (isExcused(stray.kind())) {
        reported.add(stray.kind());
        needed.add(stray.file().fileName());
      }
    }
    return needed.containsAll(availableFiles())
        && caused.stream().noneMatch(one -> Collections.disjoint(one.reports, reported));
  }

  private boolean isExcused(Enum<?> report) {
    return caused.stream().anyMatch(one -> one.reports.contains(report));
  }

  private boolean isRedundant(VolumeRecord volume) {
    return volume.state() == State.READY
        && volume.owner() == VolumeRecord.NO_OWNER
        && volume.files().size() == 2
        && volume.memberFiles().stream()
            .map(VolumeFile::fileName)
            .allMatch(availableFiles()::contains)
        && world.nodes().stream()
            .allMatch(node ->
                world
                    .status(node, volume.name())
                    .filter(status ->
                        status.uuid().equals(volume.uuid())
                            && !status.degraded()
                            && status.members().size() == 2)
                    .isPresent());
  }

  private List<MemberFileName> availableFiles() {
    return world.pools().stream()
        .filter(SimulatedPool::isAvailable)
        .flatMap(pool -> pool.disk().files().keySet().stream())
        .toList();
  }
}
