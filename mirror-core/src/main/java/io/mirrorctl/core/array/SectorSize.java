package io.mirrorctl.core.array;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.Trace;
import java.time.Instant;
import java.time.temporal.ChronoField;
import java.util.Comparator;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * The logical sector size that an array presents to its clients.
 *
 * <p>Partition tables and file systems depend on this size, so it is recorded once and changes only
 * at the operator's request. It can differ from the {@link LargestSector} of the current members.
 *
 * @param bytes 512, 1024, 2048 or 4096
 * @param source how the superblocks record the size
 */
record SectorSize(int bytes, Source source) {

  /** How the superblocks record a sector size. */
  enum Source {
    /** It is in md's {@code logical_block_size}, which Linux rejects before version 6.19. */
    MD_FIELD,
    /** It is in the {@link SuperblockExtension}, which Linux ignores. */
    EXTENSION,
    /** It is in the extension, and was inferred from an ambiguous history. */
    UNCERTAIN
  }

  /** Returns md's logical block size, or the default if that is 0. */
  static SectorSize of(int logicalBlockSize, int defaultBytes) {
    return logicalBlockSize != 0
        ? new SectorSize(logicalBlockSize, Source.MD_FIELD)
        : new SectorSize(defaultBytes, Source.EXTENSION);
  }

  /** Returns the size that the in-sync members record. md's own field takes precedence. */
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
   * Infers the size that clients have seen so far, for an array that records none.
   *
   * <p>Linux presents the largest sector size of the members. Earlier releases did the same for
   * clustered arrays, but presented 512 bytes for all others. Their timestamps identify them,
   * because Linux and mdadm store whole seconds. If both have used the array, it keeps 512 bytes.
   *
   * @param trace the latest trace in the array's bitmap
   */
  static SectorSize infer(AssemblyPlan plan, BitmapKind kind, Trace trace) {
    Superblock freshest = plan.freshest();
    boolean createdByUs = hasMicroseconds(freshest.ctimeInstant());
    boolean updatedByUs = inSync(plan).anyMatch(own -> hasMicroseconds(own.utimeInstant()));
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
        plan.placed().stream()
            .filter(
                place -> degraded || clustered || !(place.state() instanceof MemberState.Faulty))
            .mapToInt(place -> place.candidate().device().blockSizes().minimum())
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
    return plan.placed().stream()
        .filter(AssemblyPlan.Placed::isInSync)
        .map(place -> place.candidate().superblock());
  }

  /** Returns the value of md's {@code logical_block_size} field. */
  int logicalBlockSize() {
    return source == Source.MD_FIELD ? bytes : 0;
  }

  /**
   * Returns the extension that records this size. It does not repeat md's field, because the copy
   * would be stale after an earlier release has cleared that field.
   */
  SuperblockExtension extension(boolean expectsChecksums) {
    return new SuperblockExtension(
        source == Source.MD_FIELD ? 0 : bytes, source == Source.UNCERTAIN, expectsChecksums);
  }

  /**
   * Returns a warning if a member has larger sectors that clients see now or may have seen before.
   */
  Optional<String> warning(String array, int memberBytes, boolean shared) {
    if (memberBytes <= bytes) {
      return Optional.empty();
    }
    if (shared) {
      return Optional.of(
          "the array records %1$d-byte sectors, but the cluster serves the %2$d-byte sectors of its disks; assemble it from disks with %1$d-byte sectors, or, if its partitions and file systems work, record the new size with the --sector-size option of grow"
              .formatted(bytes, memberBytes));
    }
    return source == Source.UNCERTAIN
        ? Optional.of(
            "the array keeps its %1$d-byte sectors, but Linux may have used it with the larger sectors of its disks; if its partitions and file systems work, confirm the size with mirrorctl grow %2$s --sector-size 512; otherwise specify the sector size of the disks, usually 4096"
                .formatted(bytes, array))
        : Optional.empty();
  }
}
