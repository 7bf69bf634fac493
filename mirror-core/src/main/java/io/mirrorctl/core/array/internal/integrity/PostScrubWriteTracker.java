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
 * if this node has overwritten the sector since the check. A node checks a range only while it
 * holds a resync window for that range. The window suspends other nodes' writes to the range. Any
 * write that is made after the window has been released is therefore newer than the check.
 *
 * <p>Threading: any thread; no method blocks.
 */
final class PostScrubWriteTracker {
  /**
   * The time for which writes are remembered, measured in intervals between bitmap sweeps. A damage
   * report can take two intervals to arrive: one passes before the checking node saves the report,
   * and another passes before the other nodes read it.
   */
  private static final int RETAINED_INTERVALS = 4;

  /**
   * The maximum number of written ranges that are tracked between two bitmap sweeps (the periodic
   * passes that clear idle bits). Writes beyond this limit are not tracked. The worst consequence
   * is that a sector stays listed as damaged after it has been overwritten.
   */
  private static final int MAX_RANGES = 4096;

  /**
   * The activity between two consecutive bitmap sweeps. The record holds the ranges that other
   * nodes finished checking in this interval, and the parts of those ranges that this node wrote
   * after the check.
   */
  private record Interval(RangeSet<Long> examined, RangeSet<Long> written) {
    Interval() {
      this(TreeRangeSet.create(), TreeRangeSet.create());
    }
  }

  /**
   * The most recent intervals between bitmap sweeps, newest first. Each entry holds the ranges that
   * were checked and the ranges that were written.
   */
  private final Deque<Interval> intervals = new ArrayDeque<>(List.of(new Interval()));

  private volatile boolean isWatching;

  /**
   * Records that another node has finished checking or copying the ranges in {@code before}, and is
   * now working on those in {@code after}.
   */
  synchronized void onWindowsChanged(List<SectorRange> before, List<SectorRange> after) {
    for (SectorRange range : before) {
      intervals.getFirst().examined.add(toRange(range));
      isWatching = true;
    }
    after.forEach(this::onCheckStarted);
  }

  /**
   * Forgets the writes recorded so far for a range that another node is now checking. The check
   * will see the data of those writes, so the writes cannot make the check's results obsolete.
   */
  synchronized void onCheckStarted(SectorRange range) {
    for (Interval interval : intervals) {
      interval.examined.remove(toRange(range));
      interval.written.remove(toRange(range));
    }
  }

  void recordWrite(SectorRange range) {
    if (!isWatching) {
      return;
    }
    synchronized (this) {
      for (Interval interval : intervals) {
        if (interval.written.asRanges().size() < MAX_RANGES) {
          interval.written.addAll(interval.examined.subRangeSet(toRange(range)));
        }
      }
    }
  }

  /**
   * Returns the ranges that this node has overwritten since another node checked them. Only ranges
   * that overlap {@code listed} are included.
   */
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
    if (intervals.size() > RETAINED_INTERVALS) {
      intervals.removeLast();
    }
    isWatching = intervals.stream().anyMatch(interval -> !interval.examined.isEmpty());
  }

  private static Range<Long> toRange(SectorRange range) {
    return Range.closedOpen(range.start(), range.end());
  }
}
