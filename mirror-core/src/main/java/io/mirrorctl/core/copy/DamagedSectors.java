package io.mirrorctl.core.copy;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.block.SectorRange;
import java.util.List;

/**
 * A set of sectors that keeps only as many ranges as a message can list, and one more.
 *
 * <p>Threading: thread-safe.
 */
final class DamagedSectors {
  static final int MAX_LISTED = 16;

  private final RangeSet<Long> sectors = TreeRangeSet.create();

  synchronized void add(SectorRange range) {
    if (!isFull()) {
      sectors.add(Range.closedOpen(range.start(), range.end()));
    }
  }

  synchronized boolean isEmpty() {
    return sectors.isEmpty();
  }

  synchronized boolean isFull() {
    return sectors.asRanges().size() > MAX_LISTED;
  }

  synchronized List<SectorRange> ranges() {
    return sectors.asRanges().stream()
        .map(range -> new SectorRange(range.lowerEndpoint(), range.upperEndpoint()))
        .toList();
  }
}
