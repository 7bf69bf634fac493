package io.mirrorctl.node.daemon.arrays;

import java.util.function.Predicate;
import java.util.function.ToLongFunction;

/**
 * A tracker that detects when unflushed writes may have been lost because their device was
 * replaced. The tracker remembers which device has received writes since the last flush. If the
 * next write or flush goes to a different device, the earlier writes may be lost. When one flush
 * reports a loss, every other flush that is already in progress must also report the loss.
 */
final class UnflushedWriteTracker<T> {
  private final Predicate<T> flushedAtItsEnd;
  private final ToLongFunction<T> ownLosses;

  /** The device that has unflushed writes, or null if there is none. */
  private T written;

  private long losses;
  private long reported;

  /**
   * The device that was last asked how often it has lost writes, or null if there is none. Its response is stored in {@link #ofCounted}.
   */
  private T counted;

  private long ofCounted;

  /**
   * The total number of times that writes were lost on the current device and on the devices that
   * it replaced.
   */
  private long sum;

  /**
   * Creates a tracker.
   *
   * @param flushedAtItsEnd tests whether a replaced device was flushed when it stopped. A flushed
   *     device has lost no writes
   * @param ownLosses returns how often a device lost writes during its use. The device itself
   *     reports these losses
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
   * Returns whether the given device has unflushed writes, and marks them as flushed. If the flush
   * fails, the caller must record the writes again.
   */
  synchronized boolean take(T now) {
    detectLoss(now);
    T before = written;
    written = null;
    return now.equals(before);
  }

  /**
   * Returns whether a flush must fail because earlier writes may be lost. The argument is the value
   * that {@link #begin} returned for the flush.
   */
  synchronized boolean reportsLoss(long begun) {
    reported = losses;
    return losses > begun;
  }

  /**
   * Returns how often writes may have been lost, either within a device or because a device was
   * replaced.
   */
  synchronized long losses(T now) {
    detectLoss(now);
    if (!now.equals(counted)) {
      if (counted != null && flushedAtItsEnd.test(counted)) {
        // Read the final count only from a device that stopped cleanly. Otherwise the count could
        // include failures during shutdown, which matter only if there were unflushed writes.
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

  /** Returns the number of write losses detected so far, without querying the device again. */
  synchronized long losses() {
    return losses + sum;
  }
}
