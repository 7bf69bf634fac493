package io.mirrorctl.it;

import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * Controls how long the clients of a test pause between requests. The pauses are short for the
 * first few hundred requests, so that a fault coincides with many requests. They then grow, to
 * leave CPU time for the work that the test is waiting for.
 */
final class SyncRateLimiter {
  private static final int QUICK_REQUESTS = 300;

  private final Duration quick;
  private final Duration slow;
  private int quickLeft = QUICK_REQUESTS;

  SyncRateLimiter(Duration quick, Duration slow) {
    this.quick = quick;
    this.slow = slow;
  }

  /** Ends the current pauses and shortens the next ones, in preparation for a fault. */
  synchronized void hurry() {
    if (quickLeft <= 0) {
      notifyAll();
    }
    quickLeft = QUICK_REQUESTS;
  }

  /** Pauses the calling client. Must be called after each request. */
  synchronized void rest() throws InterruptedIOException {
    try {
      TimeUnit.NANOSECONDS.timedWait(this, (quickLeft-- > 0 ? quick : slow).toNanos());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException();
    }
  }
}
