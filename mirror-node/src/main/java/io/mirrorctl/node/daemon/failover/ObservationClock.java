package io.mirrorctl.node.daemon.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.nbd.failover.FailoverObserver;
import java.time.Duration;

/**
 * The time for which a node has been able to observe failover records. It is counted in timer
 * ticks, and a stall of the node counts as at most two of them, because the holder may have been
 * waiting for this node.
 *
 * <p>Threading: not thread-safe.
 */
final class ObservationClock implements FailoverObserver.Clock {
  static final Duration TICK = Duration.ofSeconds(1);

  private final Ticker ticker;
  private long countedNanos;
  private long lastTickNanos;
  private long settledAtNanos;
  private boolean connected = true;

  ObservationClock(Ticker ticker) {
    this.ticker = ticker;
    this.lastTickNanos = ticker.read();
  }

  /** Must be called at intervals of {@link #TICK}. */
  void tick() {
    long now = ticker.read();
    countedNanos = nanosAt(now);
    lastTickNanos = now;
  }

  void onSession(SessionEvent event) {
    connected = event == SessionEvent.RECONNECTED;
    settledAtNanos = nanos() + Timeouts.FAILOVER_SETTLING.toNanos();
  }

  boolean isConnected() {
    return connected;
  }

  @Override
  public long nanos() {
    return nanosAt(ticker.read());
  }

  private long nanosAt(long now) {
    return countedNanos + Math.min(now - lastTickNanos, 2 * TICK.toNanos());
  }

  @Override
  public boolean isSettled() {
    return connected && nanos() >= settledAtNanos;
  }
}
