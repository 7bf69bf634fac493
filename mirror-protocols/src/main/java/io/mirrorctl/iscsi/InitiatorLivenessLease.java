package io.mirrorctl.iscsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A lease that shows whether the initiator is still using a connection. While the lease is valid,
 * the initiator is guaranteed to still be waiting for responses to the commands that it sent over
 * the connection. During a brief network outage, the initiator might abandon the connection, resend
 * a write over another connection, and then send newer writes. The original write might still be in
 * a queue or buffer. That write must not take effect, because it could overwrite the newer data.
 *
 * <p>The initiator renews the lease by answering a ping or a request for data. Each renewal lasts
 * for {@link #DURATION}, counted from the moment when the target sent the ping or request. The
 * target sends a ping every second as long as commands arrive. It also sends a ping whenever an
 * operation is waiting for the lease. An idle connection is not pinged. The target defers a ping if
 * data is in flight, because versions of libiscsi before 1.20 drop the connection if a ping arrives
 * in the middle of a data transfer.
 *
 * <p>Threading: safe to call from any thread; {@link #isValid} takes no lock.
 */
final class InitiatorLivenessLease {
  static final Duration DURATION = Duration.ofSeconds(4);

  /**
   * The maximum time that an operation waits for a silent initiator to show that it is still
   * connected. After this time, the connection is considered unusable.
   */
  static final Duration RESPONSE_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration PING_INTERVAL = Duration.ofSeconds(1);

  private final Env env;

  /**
   * The start of the current lease period. When a message is known to have reached the initiator,
   * this field advances to the time at which that message was sent.
   */
  private volatile DualClockTimestamp renewedAt;

  private volatile boolean busy;

  @GuardedBy("this")
  private int tag;

  /** The send time of the last ping. A response to an earlier ping does not renew the lease. */
  @GuardedBy("this")
  private DualClockTimestamp pingSentAt;

  @GuardedBy("this")
  private boolean pingQueued;

  @GuardedBy("this")
  private boolean unanswered;

  /**
   * The time at which an operation began to wait for the lease, or null if no operation is waiting.
   */
  @GuardedBy("this")
  private @Nullable DualClockTimestamp waitingSince;

  @GuardedBy("this")
  private boolean ended;

  /**
   * Creates a lease just before the final login response is sent. The lease starts with that
   * response.
   */
  InitiatorLivenessLease(Env env) {
    this.env = env;
    this.renewedAt = now();
    this.pingSentAt = renewedAt;
  }

  /**
   * Returns whether the lease is valid, which means that a write is currently allowed to reach the
   * device.
   */
  boolean isValid() {
    return remainingNanos() > 0;
  }

  /**
   * Returns the number of nanoseconds for which the lease remains valid if no further ping is
   * answered. The result is zero or negative if the lease has expired.
   */
  long remainingNanos() {
    return DURATION.toNanos() - renewedAt.nanosUntil(now());
  }

  private boolean isWithin(DualClockTimestamp moment, Duration age) {
    return moment.nanosUntil(now()) < age.toNanos();
  }

  /** Records that a command has arrived. */
  void onCommand() {
    if (!busy) {
      busy = true;
    }
  }

  /**
   * Returns whether a ping should be sent now. If the result is true, the caller must call {@link
   * #beginPing} or {@link #deferPing}.
   */
  synchronized boolean tryClaimPing() {
    boolean due = waitingSince != null || (busy && !isWithin(pingSentAt, PING_INTERVAL));
    boolean inFlight = pingQueued || (unanswered && isWithin(pingSentAt, DURATION));
    if (!due || inFlight) {
      return false;
    }
    busy = false;
    pingQueued = true;
    return true;
  }

  /**
   * Records that a ping is about to be sent, and returns the ping's tag. The ping is sent after
   * everything that was already written to the connection.
   */
  synchronized int beginPing() {
    pingSentAt = now();
    pingQueued = false;
    unanswered = true;
    tag = tag + 1 & Integer.MAX_VALUE;
    return tag;
  }

  /** Records that the ping was not sent and remains due. */
  synchronized void deferPing() {
    pingQueued = false;
    busy = true;
  }

  /**
   * Records the initiator's response to a ping, and returns whether the response has made the lease
   * valid.
   */
  synchronized boolean onPingResponse(int answeredTag) {
    if (!unanswered || answeredTag != tag) {
      return false;
    }
    unanswered = false;
    return renewFrom(pingSentAt);
  }

  /**
   * Returns the current time. The caller obtains this timestamp just before sending a request, and
   * later passes the timestamp to {@link #renewFrom}.
   */
  DualClockTimestamp now() {
    return DualClockTimestamp.now(env.ticker(), env.wallClock());
  }

  /**
   * Renews the lease because the initiator has sent data that the target requested. Some initiator
   * firmware never answers pings, so the arrival of requested data counts as a ping reply.
   *
   * @param requestedAt a time before the request was sent
   * @return whether the lease is now valid
   */
  synchronized boolean renewFrom(DualClockTimestamp requestedAt) {
    if (renewedAt.nanosUntil(requestedAt) > 0) {
      renewedAt = requestedAt;
    }
    boolean valid = isValid();
    if (valid) {
      waitingSince = null;
      notifyAll();
    }
    return valid;
  }

  /** Records that an operation is waiting for the lease to become valid. */
  synchronized void requestRenewal() {
    if (waitingSince == null) {
      waitingSince = now();
    }
  }

  /** Returns whether the initiator has kept an operation waiting for too long. */
  synchronized boolean isTimedOut() {
    return waitingSince != null && !isWithin(waitingSince, RESPONSE_TIMEOUT);
  }

  /**
   * Waits until the lease is valid. Returns false if the lease has ended because the connection
   * closed.
   */
  synchronized boolean await() throws InterruptedException {
    while (!ended && !isValid()) {
      requestRenewal();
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
