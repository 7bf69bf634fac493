package io.mirrorctl.core.bitmap;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A scheduler that decides when a bitmap slot writes a trace (the counter that detects a rollback)
 * to the members. A trace is written on every sweep of the bitmap. A trace is also written when a
 * client flushes, if the cost is low. In both cases, a trace is written only if data has been
 * written since the previous trace.
 *
 * <p>Threading: thread-safe.
 */
final class RollbackCounterWriteScheduler {
  /**
   * Limits the cost of writing traces (counters that detect a rollback). Flushes spend at most
   * about 1/SHARE of their time on traces.
   */
  private static final int SHARE = 20;

  private final ReentrantLock lock;
  private final PersistedBitmapSlot slot;
  private final Ticker ticker;
  private final AtomicBoolean flushing = new AtomicBoolean();

  /**
   * Whether a data write has completed since the last trace update started. The trace is the
   * counter that detects a rollback.
   */
  private volatile boolean writtenSinceTrace;

  /**
   * The earliest ticker time at which a flush may write a trace (the counter that detects a
   * rollback).
   */
  private volatile long dueAt;

  RollbackCounterWriteScheduler(ReentrantLock lock, PersistedBitmapSlot slot, Ticker ticker) {
    this.lock = lock;
    this.slot = slot;
    this.ticker = ticker;
    this.dueAt = ticker.read();
  }

  /** Records that a write has ended. */
  void wrote() {
    if (!writtenSinceTrace) {
      writtenSinceTrace = true;
    }
  }

  /**
   * Returns whether a data write has completed since the last trace update started. The trace is
   * the counter that detects a rollback.
   */
  boolean isDue() {
    return writtenSinceTrace;
  }

  /**
   * Writes a trace (the counter that detects a rollback) after a client's flush, if a trace is due.
   * The flush completes when this method returns.
   */
  void flushed() {
    if (writtenSinceTrace && ticker.read() - dueAt >= 0 && flushing.compareAndSet(false, true)) {
      try {
        boolean _ = writeTraces();
      } catch (IOException e) {
        // The flush itself has succeeded. The next sweep will report the error.
      } finally {
        flushing.set(false);
      }
    }
  }

  /**
   * Writes new traces (counters that detect a rollback), and returns when they are durable. The new
   * traces distinguish the current members from any snapshot that predates the last completed
   * write.
   *
   * @return false if no data was written since the last trace
   */
  boolean writeTraces() throws IOException {
    if (!writtenSinceTrace) {
      return false;
    }
    writtenSinceTrace = false;
    boolean left = false;
    long begun = ticker.read();
    lock.lock();
    try {
      slot.writeTraces();
      left = true;
    } finally {
      lock.unlock();
      if (!left) {
        writtenSinceTrace = true;
      }
      long now = ticker.read();
      dueAt = now + SHARE * (now - begun);
    }
    return true;
  }
}
