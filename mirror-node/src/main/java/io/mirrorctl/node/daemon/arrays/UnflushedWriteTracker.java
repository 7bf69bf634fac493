package io.mirrorctl.node.daemon.arrays;

import java.util.function.Predicate;
import java.util.function.ToLongFunction;

/**
 * A tracker for the device that has received writes since the last flush, and for the possible loss
 * of those writes. They may be lost if a different device is in its place at the next write or
 * flush. Every flush that began before a loss was first reported must report that loss.
 */
final class UnflushedWriteTracker<T> {
  private final Predicate<T> flushedAtItsEnd;
  private final ToLongFunction<T> ownLosses;

  /** The device that has unflushed writes, or null if there is none. */
  private T written;

  private long losses;
  private long reported;

  /**
   * The device whose own losses were counted last, or null if there is none. The next field holds
   * its count.
   */
  private T counted;

  private long ofCounted;

  /** The total of the own losses of all successive devices. */
  private long sum;

  /**
   * Creates a tracker.
   *
   * @param flushedAtItsEnd whether a device that has been replaced lost no writes
   * @param ownLosses how often a device lost writes while it was in use; the device reports these
   *     losses itself
   */
  UnflushedWriteTracker(Predicate<T> flushedAtItsEnd, ToLongFunction<T> ownLosses) {
    this.flushedAtItsEnd = flushedAtItsEnd;
    this.ownLosses = ownLosses;
  }

  synchronized void wrote(T now) {
    detectLoss(now);
    written = now;
  }

  private void detectLoss(T now) {
    if (written != null && !written.equals(now)) {
      if (!flushedAtItsEnd.test(written)) {
        losses++;
      }
      written = null;
    }
  }

  /** Starts a flush, and returns the value to pass to {@link #reportsLoss}. */
  synchronized long begin() {
    return reported;
  }

  /**
   * Returns whether the given device has writes to flush, and clears that state. If the flush
   * fails, the caller must record the writes again.
   */
  synchronized boolean take(T now) {
    detectLoss(now);
    T before = written;
    written = null;
    return now.equals(before);
  }

  /**
   * Returns whether the flush that began with the given value must fail, because earlier writes may
   * be lost.
   */
  synchronized boolean reportsLoss(long begun) {
    reported = losses;
    return losses > begun;
  }

  /** Returns the total number of losses of all kinds. */
  synchronized long losses(T now) {
    detectLoss(now);
    if (!now.equals(counted)) {
      if (counted != null && flushedAtItsEnd.test(counted)) {
        // Otherwise the count could include failures at the device's shutdown, and only unflushed
        // writes matter.
        count();
      }
      counted = now;
      ofCounted = 0;
    }
    count();
    return losses();
  }

  private void count() {
    long own = ownLosses.applyAsLong(counted);
    sum += Math.max(0, own - ofCounted);
    ofCounted = Math.max(ofCounted, own);
  }

  /** Returns the total number of losses as last counted. */
  synchronized long losses() {
    return losses + sum;
  }
}
