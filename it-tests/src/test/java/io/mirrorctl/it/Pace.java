package io.mirrorctl.it;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/**
 * How long the clients of a test rest between requests. They are quick for some hundred requests,
 * so that a fault meets many. Then they slow down, and leave the processors to what the test waits
 * for.
 */
final class Pace {
  private static final int QUICK_REQUESTS = 300;

  private final Duration quick;
  private final Duration slow;
  private final AtomicInteger quickLeft = new AtomicInteger(QUICK_REQUESTS);

  Pace(Duration quick, Duration slow) {
    this.quick = quick;
    this.slow = slow;
  }

  /** Something is about to happen: the next requests are quick. */
  void hurry() {
    quickLeft.set(QUICK_REQUESTS);
  }

  /** To be called after each request. */
  void rest() {
    LockSupport.parkNanos((quickLeft.getAndDecrement() > 0 ? quick : slow).toNanos());
  }
}
