package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Moment;
import io.mirrorctl.net.ProtocolViolation;
import java.util.concurrent.TimeUnit;

/**
 * When this head has sent which ping. From that follows whether the other one is there, and how old
 * at most is what came from it.
 *
 * <p>Threading: safe from any thread.
 */
final class PingTimes {
  private static final long EVERY = TimeUnit.MILLISECONDS.toNanos(500);

  /** So long after the last ping that was answered was sent, the link counts as down. */
  private static final long SILENCE = TimeUnit.SECONDS.toNanos(2);

  /** More than may be on their way: an older one has no answer in time. */
  private static final int KEPT = 16;

  @GuardedBy("this")
  private final Moment[] sent = new Moment[KEPT];

  @GuardedBy("this")
  private long last;

  @GuardedBy("this")
  private long answered;

  /**
   * @param hello before this head said hello, which counts as ping 0 and as answered
   */
  PingTimes(Moment hello) {
    sent[0] = hello;
  }

  /** Whether it is time for another one. */
  synchronized boolean isDue(Moment now) {
    return now.nanos() - sentAt(last).nanos() >= EVERY;
  }

  /**
   * Counts a ping that is about to be sent.
   *
   * @return its number
   */
  synchronized long next(Moment now) {
    last++;
    sent[(int) (last % KEPT)] = now;
    return last;
  }

  /** An answer has come. */
  synchronized void answered(long number) throws ProtocolViolation {
    if (number <= answered || number > last) {
      throw new ProtocolViolation("an answer to ping %d, which nobody waits for".formatted(number));
    }
    answered = number;
  }

  /** Whether the other head has been silent for too long. */
  synchronized boolean isSilent(Moment now) {
    return last - answered >= KEPT || now.nanos() - sentAt(answered).nanos() > SILENCE;
  }

  /**
   * How long ago something happened at most that the other head did after it had heard this ping.
   *
   * @return {@link Long#MAX_VALUE} if nothing can be said
   */
  synchronized long nanosSince(long number, Moment now) {
    return number < 0 || number > last || last - number >= KEPT
        ? Long.MAX_VALUE
        : sentAt(number).nanosUntil(now);
  }

  @GuardedBy("this")
  private Moment sentAt(long number) {
    return sent[(int) (number % KEPT)];
  }
}
