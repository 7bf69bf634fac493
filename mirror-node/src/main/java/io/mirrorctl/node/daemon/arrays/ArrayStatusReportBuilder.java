package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.ResyncLockHolder;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.resync.SyncProgress;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.node.answer.ReportedState.OfArray;
import io.mirrorctl.node.answer.ReportedState.OfSync;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.DiskIoMethodStatus;
import io.mirrorctl.node.daemon.SyncState;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Builds the reports about a running array for {@code detail}, {@code status} and the status page.
 */
public final class ArrayStatusReportBuilder {
  private ArrayStatusReportBuilder() {}

  /**
   * Returns the current details of an array.
   *
   * @param configNotice a warning from the caller, for example that the node's configuration would
   *     not find the array's current disks after a restart
   */
  public static ArrayDetail detail(
      RunningArray array, SlotOwnerLookup slots, Optional<String> configNotice) {
    return detail(array, slots, slots.syncState(array), configNotice);
  }

  /** Returns the details of an array, using a sync state that the caller has already queried. */
  public static ArrayDetail detail(
      RunningArray array,
      SlotOwnerLookup slots,
      Optional<SyncState> sync,
      Optional<String> configNotice) {
    ArrayStatus status = array.status();
    Optional<Checksums.Status> checksums = array.mirror().checksums().status();
    return new ArrayDetail(
        array.name(),
        status.setName(),
        MdUuid.format(status.uuid()),
        "raid1",
        status.sizeSectors() * SectorRange.SECTOR_BYTES,
        state(array, status, sync),
        status.readOnly(),
        status.events(),
        status.raidDisks(),
        status.logicalBlockBytes(),
        new ArrayDetail.Bitmap(
            status.bitmapKind().name().toLowerCase(Locale.ROOT), status.bitmapChunkBytes()),
        status.members().stream().map(member -> member(array, member, checksums)).toList(),
        slots.of(array),
        sync,
        Stream.of(
                array.mirror().incomplete().clientRefusal().stream(),
                array.risks().notices().stream(),
                array.risks().memoryNotices(),
                array.notices().stream(),
                array.speedNotices(),
                array.mirror().reAdd().status().stream()
                    .filter(_ -> lacksDisks(status))
                    .map(disk -> reAddNotice(array, disk)),
                array.nameConflictNotice().stream(),
                array
                    .mirror()
                    .checksums()
                    .kind()
                    .filter(_ -> !status.readOnly())
                    .flatMap(ArrayStatusReportBuilder::checksumNotice)
                    .stream(),
                configNotice.stream(),
                DiskIoMethodStatus.ofProcess().notice().stream())
            .flatMap(notice -> notice)
            .toList(),
        checksums.map(checksumStatus ->
            new ArrayDetail.ChecksumState(
                checksumStatus.coveredBytes(),
                checksumStatus.verify().name().toLowerCase(Locale.ROOT),
                checksumStatus.unresolvedBlocks())));
  }

  /** Describes an unused disk. A missing one is not a member, so its cause appears only here. */
  private static String reAddNotice(RunningArray array, ReAddStatus disk) {
    String cause = disk.cause().description();
    boolean shown = array.hasDisk(disk.disk()) || disk.reason().contains(cause);
    return disk.disk() + ": " + (shown ? "" : cause + "; ") + disk.reason();
  }

  private static Optional<String> checksumNotice(ChecksumKind kind) {
    return switch (kind) {
      case UNDECIDED, COMBINED -> Optional.empty();
      case CRC32C ->
          Optional.of(
              "the checksums are CRC-32C, which misses some lost writes; they are converted automatically once all members are in sync and no host runs release 0.5 or earlier");
      case CONVERTING ->
          Optional.of(
              "older checksums are being converted; this continues in the background while all members are in sync");
    };
  }

  private static ArrayDetail.Member member(
      RunningArray array, ArrayStatus.MemberStatus member, Optional<Checksums.Status> checksums) {
    return new ArrayDetail.Member(
        member.state().receives() ? member.role() : -1,
        member.disk(),
        member.state().word(),
        member.readErrors(),
        member.badSectors() * SectorRange.SECTOR_BYTES,
        member.writeMostly(),
        array.account().causeOf(member),
        checksums
            .map(checksumStatus -> checksumStatus.wrongBlocks().getOrDefault(member.disk(), 0L))
            .orElse(0L));
  }

  /**
   * Returns the state of the array as one word, choosing the worst state that applies.
   *
   * @param sync the sync operation that is running on this node or on another node
   */
  public static String state(RunningArray array, ArrayStatus status, Optional<SyncState> sync) {
    List<MemberState> states =
        status.members().stream().map(ArrayStatus.MemberStatus::state).toList();
    if (states.stream().noneMatch(MemberState.InSync.class::isInstance)) {
      return OfArray.FAILED.word();
    }
    if (states.stream().anyMatch(MemberState.Recovering.class::isInstance)) {
      return OfArray.RECOVERING.word();
    }
    if (status.degraded()) {
      return OfArray.DEGRADED.word();
    }
    if (status.neededChunks() > 0
        || sync.filter(one -> OfSync.RESYNC.matches(one.work())).isPresent()) {
      return OfArray.RESYNCING.word();
    }
    // Commands and scripts act on the states above, so an incomplete rollback must not hide them.
    if (array.mirror().incomplete().isSet()) {
      return OfArray.INCOMPLETE.word();
    }
    if (array.mirror().incomplete().isDemoted()) {
      return OfArray.DEMOTED.word();
    }
    return status.dirtyChunks() > 0 || array.account().isDirtyElsewhere()
        ? OfArray.ACTIVE.word()
        : OfArray.CLEAN.word();
  }

  /** Returns a one-line summary of an array. */
  public static ArraySummary summary(
      RunningArray array, List<ArrayDetail.Slot> slots, Optional<SyncState> sync) {
    ArrayStatus status = array.status();
    StringBuilder map = new StringBuilder("_".repeat(status.raidDisks()));
    for (ArrayStatus.MemberStatus member : status.members()) {
      if (member.state() instanceof MemberState.InSync) {
        map.setCharAt(member.role(), 'U');
      }
    }
    return new ArraySummary(
        array.name(),
        Optional.of(status.setName()),
        state(array, status, sync),
        status.readOnly(),
        status.sizeSectors() * SectorRange.SECTOR_BYTES,
        status.raidDisks(),
        (int) map.chars().filter(c -> c == 'U').count(),
        map.toString(),
        slots,
        sync,
        array.nameConflictNotice());
  }

  /** Returns the sync state for a copy or check that another node performs. */
  static SyncState remoteSync(ArrayStatus status, ResyncLockHolder.Work work, String node) {
    String action =
        switch (work) {
          case COPY -> isRebuilding(status) ? OfSync.RECOVERY.word() : OfSync.RESYNC.word();
          case CHECK -> OfSync.CHECK.word();
          case FILL -> OfSync.CHECKSUMS.word();
        };
    return new SyncState(action, 0, 0, -1, false, 0).by(node);
  }

  /**
   * Returns the sync state of this node. If checksum computation is paused and other sync work is
   * waiting, the result describes the waiting work.
   */
  public static Optional<SyncState> sync(ArrayStatus status, SyncThread sync) {
    boolean settled = sync.isSettled();
    return sync.progress()
        .map(ArrayStatusReportBuilder::progress)
        .filter(state -> settled || !(computesChecksums(state) && state.paused()))
        .or(() ->
            sync.isPaused() && !sync.isIdle()
                ? Optional.of(
                    new SyncState(
                        settled ? OfSync.CHECKSUMS.word() : pendingAction(status),
                        0,
                        0,
                        -1,
                        true,
                        0))
                : Optional.empty());
  }

  static SyncState progress(SyncProgress progress) {
    return new SyncState(
        progress.action(),
        Math.floor(progress.percent() * 10) / 10,
        progress.bytesPerSecond(),
        progress.etaSeconds(),
        progress.paused(),
        progress.mismatchSectors() * 512);
  }

  private static String pendingAction(ArrayStatus status) {
    return isRebuilding(status)
        ? OfSync.RECOVERY.word()
        : status.neededChunks() > 0 ? OfSync.RESYNC.word() : OfSync.CHECK.word();
  }

  static boolean isRebuilding(ArrayStatus status) {
    return status.members().stream().anyMatch(m -> m.state() instanceof MemberState.Recovering);
  }

  public static boolean computesChecksums(SyncState sync) {
    return OfSync.CHECKSUMS.matches(sync.work());
  }

  /**
   * Returns whether the array is degraded and has too few working disks, including spares, to fill
   * all of its roles.
   */
  private static boolean lacksDisks(ArrayStatus status) {
    return status.degraded()
        && status.members().stream()
                .filter(member -> !(member.state() instanceof MemberState.Faulty))
                .count()
            < status.raidDisks();
  }
}
