package io.mirrorctl.it;

import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * Controls how long the clients of a test pause between requests. The pauses are short for the
 * first few hundred requests, so that a fault coincides with many requests. They then grow, to
 * leave CPU time for the work that the test is waiting for.
 */
final class RequestPacer {
  private static final int QUICK_REQUESTS = 300;

  private final Duration shortDelay;
  private final Duration longDelay;
  private int quickLeft = QUICK_REQUESTS;

  RequestPacer(Duration shortDelay, Duration longDelay) {
    this.shortDelay = shortDelay;
    this.longDelay = longDelay;
  }

  /** Ends the current pauses and shortens the next ones, in preparation for a fault. */
  synchronized void speedUp() {
    if (quickLeft <= 0) {
      notifyAll();
    }
    quickLeft = QUICK_REQUESTS;
  }

  /** Pauses the calling client. Must be called after each request. */
  synchronized void pause() throws InterruptedIOException {
    try {
      TimeUnit.NANOSECONDS.timedWait(this, (quickLeft-- > 0 ? shortDelay : longDelay).toNanos());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException();
    }
  }
}
