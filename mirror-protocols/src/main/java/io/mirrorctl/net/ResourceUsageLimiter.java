package io.mirrorctl.net;

import java.util.concurrent.atomic.AtomicInteger;

/** A thread-safe counter that limits how many units of a resource are in use. */
public final class ResourceUsageLimiter {
  private final int limit;
  private final AtomicInteger used = new AtomicInteger();

  public ResourceUsageLimiter(int limit) {
    this.limit = limit;
  }

  /** Acquires one unit if any is available. */
  public boolean tryAcquire() {
    if (used.incrementAndGet() <= limit) {
      return true;
    }
    used.decrementAndGet();
    return false;
  }

  public void release() {
    used.decrementAndGet();
  }

  public int used() {
    return used.get();
  }
}
