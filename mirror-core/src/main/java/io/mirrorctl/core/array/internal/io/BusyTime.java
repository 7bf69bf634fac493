package io.mirrorctl.core.array.internal.io;

import com.google.common.base.Ticker;
import java.io.Closeable;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Measures the time during which at least one request is in flight.
 *
 * <p>Threading: any thread. Only a request that begins or ends a busy period takes a lock.
 */
public final class BusyTime {
  private final Ticker ticker;
  private final AtomicInteger inFlight = new AtomicInteger();

  // Guarded by this.
  private boolean busy;
  private long updatedAt;
  private long nanos;

  public BusyTime(Ticker ticker) {
    this.ticker = ticker;
  }

  /** Begins a request that ends when the result is closed. */
  Closeable request() {
    begin();
    return this::end;
  }

  void begin() {
    if (inFlight.getAndIncrement() == 0) {
      update();
    }
  }

  void end() {
    if (inFlight.decrementAndGet() == 0) {
      update();
    }
  }

  /** Returns the total so far, including the current busy period. */
  public synchronized long nanos() {
    update();
    return nanos;
  }

  private synchronized void update() {
    long now = ticker.read();
    if (busy) {
      nanos += now - updatedAt;
    }
    updatedAt = now;
    busy = inFlight.get() > 0;
  }
}
