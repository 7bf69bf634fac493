package io.mirrorctl.net;

import java.util.concurrent.atomic.AtomicInteger;

/** A number of things of which only so many may exist. Safe from any thread. */
public final class Quota {
  private final int limit;
  private final AtomicInteger used = new AtomicInteger();

  public Quota(int limit) {
    this.limit = limit;
  }

  /** Takes one if there is one left. */
  public boolean tryTake() {
    if (used.incrementAndGet() <= limit) {
      return true;
    }
    used.decrementAndGet();
    return false;
  }

  public void give() {
    used.decrementAndGet();
  }

  public int used() {
    return used.get();
  }
}
