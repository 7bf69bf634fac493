package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.time.InstantSource;
import org.jspecify.annotations.Nullable;

/**
 * This node's time-limited permission to perform I/O (docs/protocols/membership.md, The lease). The
 * lease expires a fixed time after the last acknowledged renewal was <em>sent</em>. The age of the
 * lease is measured on both the monotonic clock and the wall clock, and the earlier expiry applies.
 * A process that was suspended therefore finds its lease expired before it does anything else. If
 * the wall clock is set back past the last renewal, the age of the lease is unknown. A lease of
 * unknown age is invalid until the next renewal.
 *
 * <p>Threading: one thread renews the lease, and any thread may check it without locking. The lease
 * gives no protection if the process pauses between checking the lease and making the system call.
 * The lease also gives no protection if both of the machine's clocks were stopped.
 */
public final class Lease {
  private final Ticker ticker;
  private final InstantSource wallClock;
  private volatile Duration length = Duration.ZERO;

  /** The time at which the last acknowledged renewal was sent, or null if there was none. */
  private volatile @Nullable DualClockTimestamp renewed;

  private volatile boolean ended;

  Lease(Env env) {
    ticker = env.ticker();
    wallClock = env.wallClock();
  }

  /** Returns whether I/O may be submitted now. */
  public boolean isValid() {
    return remaining().isPositive();
  }

  /**
   * Returns the time until the lease expires unless it is renewed, or zero if it has expired. No
   * other node acquires this node's locks before the lease expires. Before starting an operation
   * that relies on a lock, a caller should therefore check that the remaining time exceeds the
   * duration of the operation.
   */
  public Duration remaining() {
    DualClockTimestamp sent = renewed;
    if (ended || sent == null) {
      return Duration.ZERO;
    }
    long spent = sent.nanosUntil(now());
    return spent >= length.toNanos() ? Duration.ZERO : length.minusNanos(spent);
  }

  /** Returns the time from a renewal until the lease expires. */
  public Duration length() {
    return length;
  }

  /** Returns the current time of both clocks. */
  DualClockTimestamp now() {
    return DualClockTimestamp.now(ticker, wallClock);
  }

  void setLength(Duration leaseLength) {
    length = leaseLength;
  }

  /** Records that a renewal that was sent at the given time has been acknowledged. */
  void renewed(DualClockTimestamp sent) {
    renewed = sent;
  }

  /** Ends the lease permanently. */
  void end() {
    ended = true;
  }
}
