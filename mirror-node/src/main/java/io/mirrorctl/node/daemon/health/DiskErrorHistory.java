package io.mirrorctl.node.daemon.health;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.function.LongSupplier;

/**
 * Decides from a disk's error counters whether the disk has recently been unreliable. A disk that
 * is pulled fails reads before its absence is noticed, and those errors say nothing about its
 * medium.
 *
 * <p>Threading: one thread at a time.
 */
final class DiskErrorHistory {
  /** How long an error counts. */
  static final Duration WINDOW = Duration.ofHours(1);

  /** The longest time from a read error to the detection of the outage that has caused it. */
  private static final Duration DETECTION_TIME = Duration.ofMinutes(1);

  private final LongSupplier clockMillis;

  /** The times of the read errors that an outage may still explain, the oldest first. */
  private final Deque<Long> undecided = new ArrayDeque<>();

  private long unreliableUntilMillis = Long.MIN_VALUE;
  private long readErrors;
  private long corruptBlocks;

  DiskErrorHistory(LongSupplier clockMillis) {
    this.clockMillis = clockMillis;
  }

  /** Records the current counters, and whether the whole disk or its pool is absent. */
  void update(long totalReadErrors, long totalCorruptBlocks, boolean away) {
    long now = clockMillis.getAsLong();
    while (!undecided.isEmpty() && now - undecided.getFirst() > DETECTION_TIME.toMillis()) {
      count(undecided.removeFirst());
    }
    if (totalCorruptBlocks > corruptBlocks) {
      count(now);
    }
    if (away) {
      undecided.clear();
    } else if (totalReadErrors > readErrors) {
      undecided.add(now);
    }
    readErrors = totalReadErrors;
    corruptBlocks = totalCorruptBlocks;
  }

  private void count(long errorMillis) {
    unreliableUntilMillis = Math.max(unreliableUntilMillis, errorMillis + WINDOW.toMillis());
  }

  boolean hasRecentErrors() {
    return !undecided.isEmpty() || clockMillis.getAsLong() < unreliableUntilMillis;
  }
}
