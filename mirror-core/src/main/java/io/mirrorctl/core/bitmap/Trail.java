package io.mirrorctl.core.bitmap;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * When a slot leaves traces on the members: with every pass of the sweep, and with a client's flush
 * if that costs little. A trace is written only if it records a write.
 *
 * <p>Threading: any thread.
 */
final class Trail {
  /** Flushes spend at most one part in so many of their time on traces. */
  private static final int SHARE = 20;

  private final ReentrantLock lock;
  private final DurableSlot slot;
  private final Ticker ticker;
  private final AtomicBoolean flushing = new AtomicBoolean();

  /** A write has ended since the last trace began. */
  private volatile boolean untold;

  /** By the ticker: no flush leaves a trace before. */
  private volatile long dueAt;

  Trail(ReentrantLock lock, DurableSlot slot, Ticker ticker) {
    this.lock = lock;
    this.slot = slot;
    this.ticker = ticker;
    this.dueAt = ticker.read();
  }

  /** A write has ended. */
  void wrote() {
    if (!untold) {
      untold = true;
    }
  }

  /** Whether a write has ended since the last trace began. */
  boolean isDue() {
    return untold;
  }

  /** A client's flush is done, and waits for this. */
  void flushed() {
    if (untold && ticker.read() - dueAt >= 0 && flushing.compareAndSet(false, true)) {
      try {
        boolean _ = leave();
      } catch (IOException e) {
        // the flush has done what it promises; the next sweep says what is wrong
      } finally {
        flushing.set(false);
      }
    }
  }

  /**
   * Returns when the members can be distinguished from all their states before the last completed
   * write.
   *
   * @return false if nothing was written since the last trace
   */
  boolean leave() throws IOException {
    if (!untold) {
      return false;
    }
    untold = false;
    boolean left = false;
    long begun = ticker.read();
    lock.lock();
    try {
      slot.leaveTrace();
      left = true;
    } finally {
      lock.unlock();
      if (!left) {
        untold = true;
      }
      long now = ticker.read();
      dueAt = now + SHARE * (now - begun);
    }
    return true;
  }
}
