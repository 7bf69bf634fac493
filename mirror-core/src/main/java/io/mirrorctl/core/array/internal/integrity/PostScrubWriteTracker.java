package io.mirrorctl.core.array.internal.integrity;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/**
 * A record of this node's writes to sectors that another node has recently checked for damage. The
 * other node's damage reports arrive several seconds after its check. A damage report is obsolete
 * if this node has overwritten the sector since the check. A node checks for damage only inside its
 * resync window. A write therefore makes a damage report obsolete if it happens after the checking
 * node's window has ended.
 *
 * <p>Threading: any thread; no method blocks.
 */
final class PostScrubWriteTracker {
  /**
   * The number of sweep intervals for which writes are remembered. A node needs at most one sweep
   * to save a damage report, and other nodes need at most one more to read it.
   */
  private static final int SWEEPS = 4;

  /**
   * The maximum number of written ranges that are tracked in one sweep interval. Writes beyond the
   * limit are not tracked; at worst, an obsolete scrub finding then stays listed.
   */
  private static final int MAX_RANGES = 4096;

  /**
   * The record of one interval between bitmap sweeps. The record holds the resync windows that
   * ended during the interval, and any later writes inside those windows.
   */
  private record Interval(RangeSet<Long> examined, RangeSet<Long> written) {
    Interval() {
      this(TreeRangeSet.create(), TreeRangeSet.create());
    }
  }

  /** The recent sweep intervals, newest first. */
  private final Deque<Interval> intervals = new ArrayDeque<>(List.of(new Interval()));

  private volatile boolean isWatching;

  /** Records that another node has replaced its resync windows. */
  synchronized void windowsChanged(List<SectorRange> before, List<SectorRange> after) {
    for (SectorRange range : before) {
      intervals.getFirst().examined.add(of(range));
      isWatching = true;
    }
    after.forEach(this::examining);
  }

  /**
   * Forgets the earlier writes to a range that is being checked. The earlier writes no longer
   * matter, because the findings of the check are more recent.
   */
  synchronized void examining(SectorRange range) {
    for (Interval interval : intervals) {
      interval.examined.remove(of(range));
      interval.written.remove(of(range));
    }
  }

  void written(SectorRange range) {
    if (!isWatching) {
      return;
    }
    synchronized (this) {
      for (Interval interval : intervals) {
        if (interval.written.asRanges().size() < MAX_RANGES) {
          interval.written.addAll(interval.examined.subRangeSet(of(range)));
        }
      }
    }
  }

  /** Returns the listed sectors that this node has rewritten. */
  synchronized List<SectorRange> rewrittenAmong(RangeSet<Long> listed) {
    return intervals.stream()
        .flatMap(interval -> interval.written.asRanges().stream())
        .filter(listed::intersects)
        .map(range -> new SectorRange(range.lowerEndpoint(), range.upperEndpoint()))
        .toList();
  }

  /** Starts the next sweep interval. */
  synchronized void tick() {
    intervals.addFirst(new Interval());
    if (intervals.size() > SWEEPS) {
      intervals.removeLast();
    }
    isWatching = intervals.stream().anyMatch(interval -> !interval.examined.isEmpty());
  }

  private static Range<Long> of(SectorRange range) {
    return Range.closedOpen(range.start(), range.end());
  }
}
