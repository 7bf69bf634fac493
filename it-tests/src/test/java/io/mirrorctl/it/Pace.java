package io.mirrorctl.it;

import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * How long the clients of a test rest between requests. They are quick for some hundred requests,
 * so that a fault meets many. Then they slow down, and leave the processors to what the test waits
 * for.
 */
final class Pace {
  private static final int QUICK_REQUESTS = 300;

  private final Duration quick;
  private final Duration slow;
  private int quickLeft = QUICK_REQUESTS;

  Pace(Duration quick, Duration slow) {
    this.quick = quick;
    this.slow = slow;
  }

  /** Something is about to happen: rests end, and the next ones are short. */
  synchronized void hurry() {
    if (quickLeft <= 0) {
      notifyAll();
    }
    quickLeft = QUICK_REQUESTS;
  }

  /** To be called after each request. */
  synchronized void rest() throws InterruptedIOException {
    try {
      TimeUnit.NANOSECONDS.timedWait(this, (quickLeft-- > 0 ? quick : slow).toNanos());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException();
    }
  }
}
