package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.VolumeLayout;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * One page of the ranges in which two finished images of a pool may differ. A block is unchanged
 * only if both images have a hole there, or share its storage. The space beyond the end of an image
 * counts as a hole.
 *
 * @param ranges ascending ranges of whole blocks
 * @param end the offset at which the next page begins, or {@link #END} on the last page
 */
public record ImageChanges(List<SectorRange> ranges, long end) {
  /** The end of the last page. */
  public static final long END = Long.MAX_VALUE;

  private static final int MAX_RANGES = 16_384;

  /** The number of extents after which a page ends, which bounds the time of a request. */
  private static final int MAX_STEPS = 32_768;

  public ImageChanges {
    ranges = List.copyOf(ranges);
    checkArgument(end == END || end % BLOCK_BYTES == 0, "a page cannot end at byte %s", end);
    long previous = 0;
    for (SectorRange range : ranges) {
      checkArgument(
          range.start() >= previous
              && !range.isEmpty()
              && range.end() <= end / SectorRange.SECTOR_BYTES
              && (range.startBytes() | range.lengthBytes()) % BLOCK_BYTES == 0,
          "the changed range %s is out of order, or does not consist of whole blocks",
          range);
      previous = range.end();
    }
  }

  /** Implements {@link PoolImages#changes} with the extent maps of a pool's files. */
  public static ImageChanges find(PoolStorage storage, SnapshotId a, SnapshotId b, long offset)
      throws PoolException {
    if (offset < 0 || offset > VolumeLayout.MAX_BYTES || offset % BLOCK_BYTES != 0) {
      throw new PoolException(
          PoolException.Reason.INVALID, "no block of an image begins at byte " + offset);
    }
    var first = new ExtentCursor(storage, a.imageFileName(), new AtomicLong());
    var second = new ExtentCursor(storage, b.imageFileName(), new AtomicLong());
    List<SectorRange> ranges = new ArrayList<>();
    long at = offset;
    for (int step = 0;
        at % BLOCK_BYTES != 0 || (step < MAX_STEPS && ranges.size() < MAX_RANGES);
        step++) {
      MappedExtent one = first.from(at);
      MappedExtent other = second.from(at);
      long start = Math.min(startOf(one), startOf(other));
      if (start == END) {
        return new ImageChanges(ranges, END);
      }
      at = Math.min(boundaryAfter(start, one), boundaryAfter(start, other));
      if (one == null
          || other == null
          || one.offset() != other.offset()
          || !one.coincidesWith(other)) {
        // The blocks of the file system can be smaller than those of a manifest.
        at = Math.ceilDiv(at, BLOCK_BYTES) * BLOCK_BYTES;
        append(ranges, start - start % BLOCK_BYTES, at);
      }
    }
    return new ImageChanges(ranges, at);
  }

  private static long startOf(@Nullable MappedExtent extent) {
    return extent == null ? END : extent.offset();
  }

  private static long boundaryAfter(long offset, @Nullable MappedExtent extent) {
    return extent != null && extent.offset() == offset ? extent.end() : startOf(extent);
  }

  private static void append(List<SectorRange> ranges, long start, long end) {
    SectorRange range = SectorRange.coveringBytes(start, end - start);
    boolean isAdjacent = !ranges.isEmpty() && ranges.getLast().end() == range.start();
    ranges.add(isAdjacent ? new SectorRange(ranges.removeLast().start(), range.end()) : range);
  }
}
