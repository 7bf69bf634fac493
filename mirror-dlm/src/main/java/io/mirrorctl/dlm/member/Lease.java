package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Moment;
import java.time.Duration;
import java.time.InstantSource;
import org.jspecify.annotations.Nullable;

/**
 * This node's permission to do I/O (docs/protocols/membership.md, The lease). It ends a fixed time
 * after the last answered renewal was <em>sent</em>, by the monotonic or the wall clock, whichever
 * says so first; so a process that slept finds it over before it does anything else. Setting the
 * wall clock back to before that renewal also ends the lease, until the next renewal: the lease's
 * age is unknown then.
 *
 * <p>Threading: one thread renews; any thread asks, without a lock. Not covered: a pause between
 * the question and the system call, and a machine whose clocks were both stopped.
 */
public final class Lease {
  private final Ticker ticker;
  private final InstantSource wallClock;
  private volatile Duration length = Duration.ZERO;

  /** When the last answered renewal was sent; null if none was. */
  private volatile @Nullable Moment renewed;

  private volatile boolean ended;

  Lease(Env env) {
    ticker = env.ticker();
    wallClock = env.wallClock();
  }

  /** Whether I/O may be submitted at this moment. */
  public boolean isValid() {
    return remaining().isPositive();
  }

  /**
   * Time until it ends unless it is renewed; zero when it is over. No other node gets this node's
   * locks before. So a leader that is about to begin a step asks whether this is longer than the
   * step takes.
   */
  public Duration remaining() {
    Moment sent = renewed;
    if (ended || sent == null) {
      return Duration.ZERO;
    }
    long spent = sent.nanosUntil(now());
    return spent >= length.toNanos() ? Duration.ZERO : length.minusNanos(spent);
  }

  /** From one renewal to the end. */
  public Duration length() {
    return length;
  }

  /** Both clocks, now. */
  Moment now() {
    return Moment.now(ticker, wallClock);
  }

  void fix(Duration leaseLength) {
    length = leaseLength;
  }

  /** A renewal that was sent then has been answered. */
  void renewed(Moment sent) {
    renewed = sent;
  }

  /** Over for good. */
  void end() {
    ended = true;
  }
}
