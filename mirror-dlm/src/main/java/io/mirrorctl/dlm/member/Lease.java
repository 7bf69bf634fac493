package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.time.InstantSource;
import org.jspecify.annotations.Nullable;

/**
 * This node's time-limited permission to perform I/O (docs/protocols/membership.md, The lease). The
 * lease expires a fixed time after the last acknowledged renewal was <em>sent</em>. The time is
 * measured on both the monotonic clock and the wall clock, and the lease expires as soon as either
 * clock reaches the deadline. A process that resumes after a long suspension therefore sees
 * immediately that its lease has expired. If the wall clock is set back to before the last renewal,
 * the age of the lease is unknown. A lease of unknown age is invalid until the next renewal.
 *
 * <p>Threading: one thread renews the lease, and any thread may check it without locking. The lease
 * gives no protection if the process pauses between checking the lease and making the I/O system
 * call. It also gives no protection if both the monotonic clock and the wall clock were stopped.
 */
public final class Lease {
  private final Ticker ticker;
  private final InstantSource wallClock;
  private volatile Duration length = Duration.ZERO;

  /**
   * The time at which the last acknowledged renewal was sent, or null if no renewal has been
   * acknowledged.
   */
  private volatile @Nullable DualClockTimestamp lastRenewal;

  private volatile boolean ended;

  Lease(Env env) {
    ticker = env.ticker();
    wallClock = env.wallClock();
  }

  /** Returns whether the lease currently permits submitting I/O. */
  public boolean isValid() {
    return remaining().isPositive();
  }

  /**
   * Returns the time left on the lease, or zero if it has expired. No other node acquires this
   * node's locks before the lease expires. A caller that relies on a lock should therefore start an
   * operation only if the operation will finish within the remaining time.
   */
  public Duration remaining() {
    DualClockTimestamp sent = lastRenewal;
    if (ended || sent == null) {
      return Duration.ZERO;
    }
    long elapsed = sent.nanosUntil(now());
    return elapsed >= length.toNanos() ? Duration.ZERO : length.minusNanos(elapsed);
  }

  /** Returns the time from a renewal until the lease expires. */
  public Duration length() {
    return length;
  }

  /** Returns the current time on both the monotonic clock and the wall clock. */
  DualClockTimestamp now() {
    return DualClockTimestamp.now(ticker, wallClock);
  }

  void setLength(Duration leaseLength) {
    length = leaseLength;
  }

  /**
   * Records an acknowledged renewal. The lease now runs from the time at which the renewal was
   * sent.
   */
  void recordRenewal(DualClockTimestamp sent) {
    lastRenewal = sent;
  }

  /** Ends the lease permanently. */
  void end() {
    ended = true;
  }
}
