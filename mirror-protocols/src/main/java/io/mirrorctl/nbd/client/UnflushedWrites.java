package io.mirrorctl.nbd.client;

import java.util.concurrent.atomic.AtomicLong;

/**
 * A tracker of writes that a server has acknowledged but that no flush has made durable yet. A
 * server that goes down may lose its unflushed writes.
 *
 * <p>A write is counted when the client reads the reply to it. A flush covers all writes that were
 * counted before the flush was sent. FUA writes are durable when acknowledged and are not counted.
 *
 * <p>Threading: thread-safe. The tracker's state is exact once no request is in flight.
 */
final class UnflushedWrites {
  private final AtomicLong acknowledgedCount = new AtomicLong();
  private final AtomicLong flushedCount = new AtomicLong();

  /**
   * Records that a write without FUA was acknowledged. Must be called before the write's caller is
   * notified.
   */
  void onWriteAcknowledged() {
    acknowledgedCount.incrementAndGet();
  }

  /**
   * Returns the number of writes acknowledged so far. Call this method before sending a flush, and
   * pass the result to {@link #onFlushed} when the flush has succeeded.
   */
  long beforeFlush() {
    return acknowledgedCount.get();
  }

  /**
   * Records that a flush has succeeded. The {@code mark} argument is the value that {@link
   * #beforeFlush} returned before the flush was sent.
   */
  void onFlushed(long mark) {
    flushedCount.accumulateAndGet(mark, Math::max);
  }

  /** Returns whether any acknowledged write is not covered by a flush. */
  boolean exist() {
    return flushedCount.get() < acknowledgedCount.get();
  }

  /**
   * Stops tracking the writes acknowledged so far, because the owner has accepted their possible
   * loss.
   */
  void forget() {
    flushedCount.set(acknowledgedCount.get());
  }
}
