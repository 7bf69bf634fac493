package io.mirrorctl.nbd.client;

import io.mirrorctl.core.env.Backoff;
import java.time.Duration;
import java.util.random.RandomGenerator;

/**
 * How long to wait before each attempt to connect: not at all at first, then twice as long each
 * time up to two seconds, spread out so that many clients do not come back to a server in step.
 *
 * <p>Threading: one thread.
 */
final class ReconnectDelay {
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(20), Duration.ofSeconds(2));

  /** A connection that lasted so long is no sign of trouble by its end. */
  private static final Duration LONG = Duration.ofSeconds(1);

  private final RandomGenerator random;
  private Duration delay = Duration.ZERO;

  ReconnectDelay(RandomGenerator random) {
    this.random = random;
  }

  /**
   * A connection has ended. A server that drops each one at once is not run over.
   *
   * @param ofUse whether the server answered anything
   */
  void ended(long afterNanos, boolean ofUse) {
    if (afterNanos >= LONG.toNanos()) {
      delay = Duration.ZERO;
    } else {
      delay = ofUse ? BACKOFF.first() : BACKOFF.after(delay);
    }
  }

  /** An attempt has failed. */
  void failed() {
    delay = BACKOFF.after(delay);
  }

  /** The pause before the next attempt. */
  long pauseNanos() {
    return Backoff.withJitter(delay, random).toNanos();
  }
}
