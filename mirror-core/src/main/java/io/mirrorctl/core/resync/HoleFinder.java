package io.mirrorctl.core.resync;

import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.integrity.CommonHoles;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * Finds the large holes ahead of an action that moves through an array, so that the action can pass
 * each of them in a few long steps. Where the array holds data, the members are queried only once
 * per {@link #MAX_STEP_SECTORS}.
 *
 * <p>Threading: confined to one thread.
 */
final class HoleFinder {
  /** The longest step, which bounds the memory for its checksums. */
  static final long MAX_STEP_SECTORS = (128L << 20) / SectorRange.SECTOR_BYTES;

  /** Smaller arrays gain little, and keep the finer progress and checkpoints of ordinary steps. */
  private static final long MIN_ARRAY_SECTORS = 4 * MAX_STEP_SECTORS;

  private static final long ALIGNMENT_SECTORS = (1L << 20) / SectorRange.SECTOR_BYTES;

  /** The bytes of data that have one byte of checksums, which is all the I/O that a hole needs. */
  private static final int DATA_PER_CHECKSUM_BYTE = 1024;

  private final Scrubbing scrubbing;

  /** The sector before which no large hole begins. */
  private long searchFrom;

  HoleFinder(Scrubbing scrubbing) {
    this.scrubbing = scrubbing;
  }

  /**
   * Returns whether a check or a copy takes long steps. They do not under a maximum speed, because
   * that limit applies to their progress through the array.
   */
  static boolean isAllowedBy(SyncSpeed limits) {
    return limits.maxBytesPerSecond() == 0;
  }

  /** Returns the number of bytes that the speed limits count for a range. */
  static long costBytes(SectorRange range) {
    return range.length() >= CommonHoles.MIN_SECTORS
        ? range.lengthBytes() / DATA_PER_CHECKSUM_BYTE
        : range.lengthBytes();
  }

  /** Returns the step through the hole with which the given range begins, if that hole is large. */
  Optional<SectorRange> stepAtStartOf(SectorRange wanted) throws IOException {
    long start = wanted.start();
    long limit = Math.min(wanted.end(), start + MAX_STEP_SECTORS);
    long end = limit - limit % ALIGNMENT_SECTORS;
    if (start < searchFrom
        || end - start < CommonHoles.MIN_SECTORS
        || scrubbing.sizeSectors() < MIN_ARRAY_SECTORS) {
      return Optional.empty();
    }
    List<SectorRange> holes = scrubbing.holes(new SectorRange(start, end));
    for (SectorRange hole : holes) {
      long holeEnd = hole.end() - hole.end() % ALIGNMENT_SECTORS;
      boolean isLarge = holeEnd - hole.start() >= CommonHoles.MIN_SECTORS;
      if (isLarge && hole.start() == start) {
        return Optional.of(new SectorRange(start, holeEnd));
      }
      if (isLarge || hole.end() == end) {
        searchFrom = hole.start();
        return Optional.empty();
      }
    }
    searchFrom = end;
    return Optional.empty();
  }
}
