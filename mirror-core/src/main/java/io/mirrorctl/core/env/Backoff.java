package io.mirrorctl.core.env;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Comparators;
import java.time.Duration;
import java.util.random.RandomGenerator;

/**
 * The delays between the attempts of a retry loop. Each delay is twice the previous one, up to a
 * limit.
 *
 * <p>This class only computes delays. The caller stores the current delay and does the waiting
 * itself, for example on a timer, a condition or a future.
 *
 * @param first the shortest delay
 * @param max the longest delay
 */
public record Backoff(Duration first, Duration max) {
  public Backoff {
    checkArgument(first.isPositive(), "the first delay must be positive: %s", first);
    checkArgument(first.compareTo(max) <= 0, "the first delay %s exceeds the limit %s", first, max);
  }

  /**
   * Returns the delay that follows the given delay. A loop can start with {@link Duration#ZERO} to
   * make its first retry immediate. If the given delay is zero, the result is {@link #first}.
   */
  public Duration after(Duration previous) {
    return Comparators.min(max, Comparators.max(first, previous.multipliedBy(2)));
  }

  /**
   * Returns a random duration between 50% and 100% of the given delay, in whole milliseconds. The
   * jitter keeps many clients from retrying at the same moment.
   */
  public static Duration withJitter(Duration delay, RandomGenerator random) {
    long half = delay.toMillis() / 2;
    return delay.isZero() ? delay : Duration.ofMillis(half + random.nextLong(half + 1));
  }
}
