package io.mirrorctl.volume.replacement;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.env.Backoff;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The failed attempts to replace one file. They delay the next attempt and direct it to another
 * pool, so that a defective pool causes no endless series of rebuilds.
 *
 * @param pools the pools of the attempts, with the most recent one last
 * @param lastMillis the time of the last failure
 * @param delay the time between that failure and the next attempt
 */
record FailedAttempts(List<UUID> pools, long lastMillis, Duration delay) {
  static final FailedAttempts NONE = new FailedAttempts(List.of(), 0, Duration.ZERO);

  private static final Duration FIRST_DELAY = Duration.ofSeconds(2);
  private static final Duration MIN_LIMIT = Duration.ofSeconds(15);

  /** Adds a failure, and doubles the delay up to the given limit. */
  FailedAttempts plus(UUID pool, long now, Duration limit) {
    return new FailedAttempts(
        Stream.concat(pools.stream().filter(other -> !other.equals(pool)), Stream.of(pool))
            .toList(),
        now,
        new Backoff(FIRST_DELAY, Comparators.max(MIN_LIMIT, limit)).after(delay));
  }

  boolean allowsNext(long now) {
    return pools.isEmpty() || now - lastMillis >= delay.toMillis();
  }
}
