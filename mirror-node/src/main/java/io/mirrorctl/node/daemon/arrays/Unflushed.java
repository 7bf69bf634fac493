package io.mirrorctl.node.daemon.arrays;

import java.util.function.Predicate;
import java.util.function.ToLongFunction;

/**
 * What has taken writes since the last flush, and whether some of them may be lost: they are when
 * something else is there at the next write or flush. Every flush has to say so that began before
 * one had.
 */
final class Unflushed<T> {
  private final Predicate<T> flushedAtItsEnd;
  private final ToLongFunction<T> ownLosses;

  /** Null if nothing has. */
  private T written;

  private long losses;
  private long told;

  /** Whose own losses were counted last, and how many it had; null if none were. */
  private T counted;

  private long ofCounted;

  /** Of all that were there, one after the other. */
  private long sum;

  /**
   * @param flushedAtItsEnd whether something that is not there any more has lost nothing
   * @param ownLosses how often something has lost writes while it was there; it reports these
   *     losses itself
   */
  Unflushed(Predicate<T> flushedAtItsEnd, ToLongFunction<T> ownLosses) {
    this.flushedAtItsEnd = flushedAtItsEnd;
    this.ownLosses = ownLosses;
  }

  synchronized void wrote(T now) {
    lookForLoss(now);
    written = now;
  }

  private void lookForLoss(T now) {
    if (written != null && !written.equals(now)) {
      if (!flushedAtItsEnd.test(written)) {
        losses++;
      }
      written = null;
    }
  }

  /** A flush begins; to be given to {@link #tellsLoss}. */
  synchronized long begin() {
    return told;
  }

  /** Whether there is something to flush here; if the flush fails, it is to be given back. */
  synchronized boolean take(T now) {
    lookForLoss(now);
    T before = written;
    written = null;
    return now.equals(before);
  }

  /** Whether the flush that began then has to fail, as writes before it may be lost. */
  synchronized boolean tellsLoss(long begun) {
    told = losses;
    return losses > begun;
  }

  /** How many losses there were in all, of whatever kind. */
  synchronized long losses(T now) {
    lookForLoss(now);
    if (!now.equals(counted)) {
      if (counted != null && flushedAtItsEnd.test(counted)) {
        count(); // else what fails at its end may be among them, and only unflushed writes matter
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

  /** As they were counted last. */
  synchronized long losses() {
    return losses + sum;
  }
}
