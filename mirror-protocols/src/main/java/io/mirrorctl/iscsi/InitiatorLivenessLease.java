package io.mirrorctl.iscsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A lease that guarantees that an initiator is still waiting for the commands that it sent over a
 * connection. After a temporary network outage, the initiator may have abandoned the connection,
 * resent a write over another connection, and then sent newer writes. The old write, which may
 * still be in a queue or buffer, must then not take effect.
 *
 * <p>The initiator renews the lease by answering a ping or a data request. The lease expires {@link
 * #LENGTH} after the target sent the last ping or request that was answered. Pings are sent every
 * second while commands arrive, and whenever an operation is waiting for the lease. An idle
 * connection is not pinged. A ping is deferred while data is in flight, because libiscsi before
 * 1.20 drops the connection if a ping arrives in the middle of a data transfer.
 *
 * <p>Threading: safe to call from any thread; {@link #isValid} takes no lock.
 */
final class InitiatorLivenessLease {
  static final Duration LENGTH = Duration.ofSeconds(4);

  /**
   * The time after which the connection is considered unusable if an operation is waiting and the
   * initiator has not responded.
   */
  static final Duration SILENCE = Duration.ofSeconds(10);

  private static final Duration PERIOD = Duration.ofSeconds(1);

  private final Env env;

  /** The send time of the last message that the initiator has certainly seen. */
  private volatile DualClockTimestamp seen;

  private volatile boolean busy;

  @GuardedBy("this")
  private int tag;

  /** The send time of the last ping. A response to an earlier ping does not renew the lease. */
  @GuardedBy("this")
  private DualClockTimestamp sent;

  @GuardedBy("this")
  private boolean unsent;

  @GuardedBy("this")
  private boolean unanswered;

  /**
   * The time since which an operation has been waiting for the lease, or null if none is waiting.
   */
  @GuardedBy("this")
  private @Nullable DualClockTimestamp wanted;

  @GuardedBy("this")
  private boolean ended;

  /** Creates a lease that starts with the final login response, which is about to be sent. */
  InitiatorLivenessLease(Env env) {
    this.env = env;
    this.seen = now();
    this.sent = seen;
  }

  /** Returns whether a write may reach the device at this moment. */
  boolean isValid() {
    return left() > 0;
  }

  /**
   * Returns the number of nanoseconds for which the lease remains valid if no further ping is
   * answered. The result is zero or negative if the lease has expired.
   */
  long left() {
    return LENGTH.toNanos() - seen.nanosUntil(now());
  }

  private boolean isWithin(DualClockTimestamp moment, Duration age) {
    return moment.nanosUntil(now()) < age.toNanos();
  }

  /** Records that a command has arrived. */
  void used() {
    if (!busy) {
      busy = true;
    }
  }

  /**
   * Returns whether a ping should be sent now. If so, the caller must call {@link #sending} or
   * {@link #deferPing}.
   */
  synchronized boolean wantsPing() {
    boolean due = wanted != null || (busy && !isWithin(sent, PERIOD));
    boolean underWay = unsent || (unanswered && isWithin(sent, LENGTH));
    if (!due || underWay) {
      return false;
    }
    busy = false;
    unsent = true;
    return true;
  }

  /** Records that the ping is about to be sent, after all earlier output, and returns its tag. */
  synchronized int sending() {
    sent = now();
    unsent = false;
    unanswered = true;
    tag = tag + 1 & Integer.MAX_VALUE;
    return tag;
  }

  /** Records that the ping was not sent and remains due. */
  synchronized void deferPing() {
    unsent = false;
    busy = true;
  }

  /**
   * Records the initiator's response to a ping, and returns whether the response has made the lease
   * valid.
   */
  synchronized boolean answered(int answeredTag) {
    if (!unanswered || answeredTag != tag) {
      return false;
    }
    unanswered = false;
    return seenSince(sent);
  }

  /**
   * Returns the current time, to be passed to {@link #seenSince} for a request that is about to be
   * sent.
   */
  DualClockTimestamp now() {
    return DualClockTimestamp.now(env.ticker(), env.wallClock());
  }

  /**
   * Renews the lease because the initiator has sent requested data. Requested data counts as an
   * answered ping, because some initiator firmware never answers pings.
   *
   * @param asked a time before the request was sent
   * @return whether the lease is now valid
   */
  synchronized boolean seenSince(DualClockTimestamp asked) {
    if (seen.nanosUntil(asked) > 0) {
      seen = asked;
    }
    boolean valid = isValid();
    if (valid) {
      wanted = null;
      notifyAll();
    }
    return valid;
  }

  /** Records that an operation is waiting for the lease to become valid. */
  synchronized void want() {
    if (wanted == null) {
      wanted = now();
    }
  }

  /** Returns whether the initiator has kept an operation waiting for too long. */
  synchronized boolean isTimedOut() {
    return wanted != null && !isWithin(wanted, SILENCE);
  }

  /**
   * Waits until the lease is valid. Returns false if the lease has ended because the connection
   * closed.
   */
  synchronized boolean await() throws InterruptedException {
    while (!ended && !isValid()) {
      want();
      wait();
    }
    return !ended;
  }

  /** Ends the lease because the connection is closed. */
  synchronized void end() {
    ended = true;
    notifyAll();
  }
}
