package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.member.SectorSize.Source;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import java.time.Instant;
import java.time.temporal.ChronoField;
import java.util.Comparator;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/** Determines an array's {@link SectorSize} from its disks during assembly. */
final class SectorSizeDetection {
  private SectorSizeDetection() {}

  /**
   * Returns the sector size that the in-sync members record. Linux md's own superblock field takes
   * precedence over the mirrorctl extension.
   */
  static Optional<SectorSize> recorded(AssemblyPlan plan) {
    int block = inSync(plan).mapToInt(Superblock::logicalBlockSize).reduce(0, Math::max);
    if (block != 0) {
      return Optional.of(new SectorSize(block, Source.MD_FIELD));
    }
    return inSync(plan)
        .sorted(Comparator.comparingLong(Superblock::events).reversed())
        .flatMap(superblock -> SuperblockExtension.of(superblock).stream())
        .filter(extension -> extension.sectorBytes() != 0)
        .findFirst()
        .map(extension ->
            new SectorSize(
                extension.sectorBytes(),
                extension.sectorSizeUncertain() ? Source.UNCERTAIN : Source.EXTENSION));
  }

  /**
   * Infers the sector size of an array that does not record one. The result is the sector size that
   * clients have seen so far.
   *
   * <p>Linux gives an array the largest sector size of its members. Earlier releases of mirrorctl
   * used the members' largest sector size for clustered arrays, and 512 bytes for all other arrays.
   * Linux and mdadm store timestamps in whole seconds, so a superblock timestamp with microseconds
   * must come from an earlier mirrorctl release. If both Linux and an earlier mirrorctl release
   * have used the array, the sector size stays at 512 bytes.
   *
   * @param trace the latest trace (rollback detection counter) in the array's bitmap
   */
  static SectorSize infer(AssemblyPlan plan, BitmapKind kind, RollbackDetectionCounter trace) {
    Superblock freshest = plan.freshest();
    boolean createdByUs = hasMicroseconds(freshest.ctimeInstant());
    boolean updatedByUs =
        inSync(plan).anyMatch(superblock -> hasMicroseconds(superblock.utimeInstant()));
    // A trace that is newer than the superblocks comes from a start that never served a client.
    boolean servedBefore =
        trace.isKnown()
            && TimeUnit.MICROSECONDS.toSeconds(trace.number())
                <= freshest.utimeInstant().getEpochSecond();
    boolean mayHaveServed = freshest.events() > 0 && (createdByUs || updatedByUs || servedBefore);
    boolean clustered = kind == BitmapKind.CLUSTERED;
    if (!clustered && mayHaveServed && createdByUs && updatedByUs) {
      return new SectorSize(SECTOR_BYTES, Source.EXTENSION);
    }
    boolean degraded = inSync(plan).count() < freshest.raidDisks();
    // A faulty disk that has been replaced no longer counts, except in a cluster.
    int memberBytes =
        plan.placements().stream()
            .filter(placement ->
                degraded || clustered || !(placement.state() instanceof MemberState.Faulty))
            .mapToInt(placement -> placement.candidate().device().blockSizes().minimum())
            .reduce(SECTOR_BYTES, Math::max);
    if (memberBytes == SECTOR_BYTES) {
      // A missing member may have larger sectors.
      return new SectorSize(SECTOR_BYTES, degraded ? Source.UNCERTAIN : Source.EXTENSION);
    }
    return clustered || !mayHaveServed
        ? new SectorSize(memberBytes, Source.EXTENSION)
        : new SectorSize(SECTOR_BYTES, Source.UNCERTAIN);
  }

  private static boolean hasMicroseconds(Instant time) {
    return time.get(ChronoField.MICRO_OF_SECOND) != 0;
  }

  private static Stream<Superblock> inSync(AssemblyPlan plan) {
    return plan.placements().stream()
        .filter(AssemblyPlan.Placement::isInSync)
        .map(placement -> placement.candidate().superblock());
  }
}
