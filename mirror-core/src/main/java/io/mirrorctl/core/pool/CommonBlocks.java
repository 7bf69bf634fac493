package io.mirrorctl.core.pool;

import java.util.Arrays;
import io.mirrorctl.core.block.MappedExtent;
import java.util.BitSet;
import java.util.stream.LongStream;

/**
 * The blocks that members share with each other, and with no image. Clones have such blocks after
 * their snapshot has been deleted. The result can be too small, but is never too large.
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
    int found = Arrays.binarySearch(ends, extent.address());
    int first = found >= 0 ? found + 1 : -found - 1;
    for (int i = first; i < starts.length && starts[i] < extent.address() + extent.length(); i++) {
      if (!excluded.get(i)) {
        excluded.set(i);
        bytes -= ends[i] - starts[i];
      }
    }
  }

  long bytes() {
    return bytes;
  }
}
