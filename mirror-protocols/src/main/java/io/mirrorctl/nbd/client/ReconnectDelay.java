package io.mirrorctl.nbd.client;

import io.mirrorctl.core.env.Backoff;
import java.time.Duration;
import java.util.random.RandomGenerator;

/**
 * The delay before each connection attempt. The first attempt is immediate, and the delay then
 * doubles up to two seconds. Random jitter keeps many clients from reconnecting to a server at the
 * same moment.
 *
 * <p>Threading: confined to one thread.
 */
final class ReconnectDelay {
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(20), Duration.ofSeconds(2));

  /**
   * The minimum lifetime of a stable connection. A connection that ends sooner counts as a failure.
   */
  private static final Duration STABLE_CONNECTION_TIME = Duration.ofSeconds(1);

  private final RandomGenerator random;
  private Duration delay = Duration.ZERO;

  ReconnectDelay(RandomGenerator random) {
    this.random = random;
  }

  /**
   * Records that a connection has ended. A short-lived connection counts as a failure. Backing off
   * after short-lived connections keeps the client from flooding a server that drops every
   * connection immediately.
   *
   * @param receivedReply whether the server replied to any request
   */
  void onConnectionEnded(long lifetimeNanos, boolean receivedReply) {
    if (lifetimeNanos >= STABLE_CONNECTION_TIME.toNanos()) {
      delay = Duration.ZERO;
    } else {
      delay = receivedReply ? BACKOFF.first() : BACKOFF.after(delay);
    }
  }

  /** Records a failed connection attempt. */
  void onAttemptFailed() {
    delay = BACKOFF.after(delay);
  }

  /** Returns the delay before the next attempt. */
  long nextDelayNanos() {
    return Backoff.withJitter(delay, random).toNanos();
  }
}
