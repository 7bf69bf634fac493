package io.mirrorctl.attach.worker;

import com.google.common.collect.Comparators;
import java.time.Duration;

/** The delays between attempts: none at first, then doubling from 50 ms up to a limit. */
public final class RetryDelays {
  private static final Duration FIRST = Duration.ofMillis(50);

  private final Duration limit;
  private Duration next = Duration.ZERO;

  public RetryDelays(Duration limit) {
    this.limit = limit;
  }

  public Duration next() {
    Duration delay = next;
    next = Comparators.min(limit, delay.isZero() ? FIRST : delay.multipliedBy(2));
    return delay;
  }

  public void reset() {
    next = Duration.ZERO;
  }
}
