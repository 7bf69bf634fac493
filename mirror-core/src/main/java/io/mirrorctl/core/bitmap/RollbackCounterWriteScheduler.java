package io.mirrorctl.core.bitmap;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A scheduler that decides when a bitmap slot's rollback detection counter (the trace) is written
 * to the members. The counter is written on every periodic sweep of the bitmap. The counter is also
 * written when a client flushes, as long as these extra writes add only a small fraction to the
 * total flush time. In both cases, the write is skipped if no data has been written since the
 * counter's last update.
 *
 * <p>Threading: thread-safe.
 */
final class RollbackCounterWriteScheduler {
  /**
   * The factor that limits how often a flush updates the rollback detection counter. If a counter
   * update takes time T, flushes do not update the counter again until T multiplied by this factor
   * has elapsed.
   */
  private static final int INTERVAL_FACTOR = 20;

  private final ReentrantLock lock;
  private final PersistedBitmapSlot slot;
  private final Ticker ticker;
  private final AtomicBoolean flushing = new AtomicBoolean();

  /**
   * Whether the rollback detection counter needs an update. The flag is set when a data write
   * completes, and cleared when an update begins.
   */
  private volatile boolean writtenSinceTrace;

  /**
   * The earliest time, as read from the ticker, at which a flush is allowed to update the rollback
   * detection counter again.
   */
  private volatile long dueAt;

  RollbackCounterWriteScheduler(ReentrantLock lock, PersistedBitmapSlot slot, Ticker ticker) {
    this.lock = lock;
    this.slot = slot;
    this.ticker = ticker;
    this.dueAt = ticker.read();
  }

  /** Records that a write has ended. */
  void onWriteCompleted() {
    if (!writtenSinceTrace) {
      writtenSinceTrace = true;
    }
  }

  /**
   * Returns whether the rollback detection counter needs an update. An update is needed if a data
   * write has completed since the last update started.
   */
  boolean isDue() {
    return writtenSinceTrace;
  }

  /**
   * Updates the rollback detection counter after a client's flush, if an update is due. The
   * client's flush is not complete until this method returns.
   */
  void onFlushCompleted() {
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
   * Advances the rollback detection counter, and returns when the new value is durable. After this
   * call, any snapshot that lacks the last completed write also has an outdated counter. The
   * outdated counter reveals a member that is restored from such a snapshot.
   *
   * @return false if no data was written since the counter was last updated
   */
  boolean writeTraces() throws IOException {
    if (!writtenSinceTrace) {
      return false;
    }
    writtenSinceTrace = false;
    boolean written = false;
    long startNanos = ticker.read();
    lock.lock();
    try {
      slot.writeTraces();
      written = true;
    } finally {
      lock.unlock();
      if (!written) {
        writtenSinceTrace = true;
      }
      long now = ticker.read();
      dueAt = now + INTERVAL_FACTOR * (now - startNanos);
    }
    return true;
  }
}
