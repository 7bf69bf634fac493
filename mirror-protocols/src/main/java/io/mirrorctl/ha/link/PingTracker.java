package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.net.ProtocolViolation;
import java.util.concurrent.TimeUnit;

/**
 * A record of the times at which this head sent its pings. These times show whether the other head
 * answers promptly. The send times also let this head determine the maximum age of a message from
 * the other head.
 *
 * <p>Threading: safe to call from any thread.
 */
final class PingTracker {
  private static final long INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(500);

  /**
   * The time after which the link is considered down. It is measured from the moment when the most
   * recently answered ping was sent.
   */
  private static final long TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(2);

  /**
   * The number of recent pings whose send times are kept. The link times out before the number of
   * unanswered pings can exceed this limit.
   */
  private static final int HISTORY_SIZE = 16;

  @GuardedBy("this")
  private final DualClockTimestamp[] sent = new DualClockTimestamp[HISTORY_SIZE];

  @GuardedBy("this")
  private long lastSent;

  @GuardedBy("this")
  private long lastAnswered;

  /**
   * Creates the tracker.
   *
   * @param hello a timestamp taken before this head sent its hello message; the hello counts as
   *     ping 0, which is treated as answered
   */
  PingTracker(DualClockTimestamp hello) {
    sent[0] = hello;
  }

  /** Returns whether the next ping is due. */
  synchronized boolean isDue(DualClockTimestamp now) {
    return now.nanos() - sentAt(lastSent).nanos() >= INTERVAL_NANOS;
  }

  /**
   * Records a ping that is about to be sent.
   *
   * @return the number of the ping
   */
  synchronized long recordPing(DualClockTimestamp now) {
    lastSent++;
    sent[(int) (lastSent % HISTORY_SIZE)] = now;
    return lastSent;
  }

  /** Records the response to a ping. */
  synchronized void onPong(long number) throws ProtocolViolation {
    if (number <= lastAnswered || number > lastSent) {
      throw new ProtocolViolation("received an unexpected answer to ping %d".formatted(number));
    }
    lastAnswered = number;
  }

  /** Returns whether the other head has been silent for too long. */
  synchronized boolean isTimedOut(DualClockTimestamp now) {
    return lastSent - lastAnswered >= HISTORY_SIZE
        || now.nanos() - sentAt(lastAnswered).nanos() > TIMEOUT_NANOS;
  }

  /**
   * Returns an upper bound on the time since the other head received the given ping. If the other
   * head sent a message after receiving that ping, the message cannot be older than this bound.
   *
   * @return the age in nanoseconds, or {@link Long#MAX_VALUE} if it is unknown
   */
  synchronized long nanosSince(long number, DualClockTimestamp now) {
    return number < 0 || number > lastSent || lastSent - number >= HISTORY_SIZE
        ? Long.MAX_VALUE
        : sentAt(number).nanosUntil(now);
  }

  @GuardedBy("this")
  private DualClockTimestamp sentAt(long number) {
    return sent[(int) (number % HISTORY_SIZE)];
  }
}
