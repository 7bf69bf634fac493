package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;

/**
 * A half-open range of 512-byte sectors.
 *
 * @param start the first sector
 * @param end the first sector past the range; equal to start if the range is empty
 */
@Api
public record SectorRange(long start, long end) {

  /**
   * The size of a sector in bytes. This is the fixed unit of md metadata, regardless of a disk's
   * own sector size.
   */
  public static final int SECTOR_BYTES = 512;

  public SectorRange {
    checkArgument(start >= 0 && start <= end, "bad range %s..%s", start, end);
  }

  /** Returns the range of {@code length} sectors that begins at {@code start}. */
  public static SectorRange ofLength(long start, long length) {
    return new SectorRange(start, start + length);
  }

  /** Returns the smallest range that contains the given bytes. */
  public static SectorRange coveringBytes(long offset, long length) {
    return new SectorRange(offset / SECTOR_BYTES, Math.ceilDiv(offset + length, SECTOR_BYTES));
  }

  /** Returns the number of sectors in the range. */
  public long length() {
    return end - start;
  }

  /** Returns the range's byte offset from the start of the device. */
  public long startBytes() {
    return start * SECTOR_BYTES;
  }

  /** Returns the number of bytes in the range. */
  public long lengthBytes() {
    return length() * SECTOR_BYTES;
  }

  public boolean isEmpty() {
    return start == end;
  }

  /** Returns whether the two ranges have a sector in common. */
  public boolean overlaps(SectorRange other) {
    return start < other.end && other.start < end;
  }

  /** Returns whether this range contains every sector of the other range. */
  public boolean contains(SectorRange other) {
    return start <= other.start && other.end <= end;
  }

  /**
   * Returns the sectors that are in both ranges. If the ranges do not overlap, the result is an
   * empty range at the higher of the two start sectors.
   */
  public SectorRange intersection(SectorRange other) {
    long from = Math.max(start, other.start);
    return new SectorRange(from, Math.max(from, Math.min(end, other.end)));
  }

  /**
   * Returns the range as {@code start..last}, with both ends inclusive, as mdadm users write it.
   */
  @Override
  public String toString() {
    return isEmpty() ? "empty at " + start : start + ".." + (end - 1);
  }
}
