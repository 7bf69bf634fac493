package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.MappedExtent;
import java.util.Arrays;
import java.util.BitSet;
import java.util.stream.LongStream;

/**
 * The blocks that members share with each other, and with no image. Clones have such blocks after
 * their snapshot has been deleted. In doubt, a block is left out.
 */
final class CommonBlocks {
  /** Limits the memory to about 50 MiB. Further extents are ignored. */
  private static final int MAX_EXTENTS = 1 << 20;

  /** The sorted addresses of ranges that do not overlap. */
  private final long[] starts;

  private final long[] ends;
  private final BitSet excluded = new BitSet();
  private long bytes;

  /** Collects the shared extents of all members. */
  static final class Builder {
    private final LongStream.Builder starts = LongStream.builder();
    private final LongStream.Builder ends = LongStream.builder();
    private int count;

    void add(MappedExtent extent) {
      if (count < MAX_EXTENTS) {
        count++;
        starts.add(extent.address());
        ends.add(extent.address() + extent.length());
      }
    }

    CommonBlocks build() {
      return new CommonBlocks(starts.build().toArray(), ends.build().toArray());
    }
  }

  private CommonBlocks(long[] allStarts, long[] allEnds) {
    Arrays.sort(allStarts);
    Arrays.sort(allEnds);
    int count = 0;
    long covered = 0;
    // Two extents cover an address if i + 1 have started there, and fewer than i have ended.
    for (int i = 1; i < allStarts.length; i++) {
      long start = Math.max(covered, allStarts[i]);
      if (start < allEnds[i - 1]) {
        covered = allEnds[i - 1];
        allStarts[count] = start;
        allEnds[count++] = covered;
        bytes += covered - start;
      }
    }
    starts = Arrays.copyOf(allStarts, count);
    ends = Arrays.copyOf(allEnds, count);
  }

  /** Drops every range that overlaps the extent of an image. */
  void exclude(MappedExtent extent) {
    exclude(extent.address(), extent.address() + extent.length());
  }

  private void exclude(long start, long end) {
    int found = Arrays.binarySearch(ends, start);
    for (int i = found >= 0 ? found + 1 : -found - 1;
        start < end && i < starts.length && starts[i] < end;
        i++) {
      if (!excluded.get(i)) {
        excluded.set(i);
        bytes -= ends[i] - starts[i];
      }
    }
  }

  /**
   * Drops every range that an earlier result lacks, so that its images need not be mapped again.
   */
  void retain(CommonBlocks earlier) {
    long gap = 0;
    for (int i = 0; i < earlier.starts.length; i++) {
      if (!earlier.excluded.get(i)) {
        exclude(gap, earlier.starts[i]);
        gap = earlier.ends[i];
      }
    }
    exclude(gap, Long.MAX_VALUE);
  }

  long bytes() {
    return bytes;
  }
}
