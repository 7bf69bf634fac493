package io.mirrorctl.core.pool;

import java.time.Duration;
import java.util.function.LongSupplier;
import java.util.random.RandomGenerator;

/**
 * Limits the time between the check that a file is needless and its removal; see {@link
 * Pool#removeIf}. A <em>ticket</em> is a reading of this timer, whose origin is random, so that no
 * ticket outlasts a restart of the pool's server.
 *
 * <p>Threading: any thread.
 */
public final class RemovalTimer {
  public static final Duration LIMIT = Duration.ofSeconds(5);

  private final LongSupplier millis;
  private final long origin;

  public RemovalTimer(LongSupplier millis, RandomGenerator random) {
    this.millis = millis;
    this.origin = millis.getAsLong() - random.nextLong(Long.MAX_VALUE / 2);
  }

  public long ticket() {
    return millis.getAsLong() - origin;
  }

  /** Throws unless this timer has issued the ticket within the {@link #LIMIT}. */
  public void check(long ticket, String file) throws PoolException {
    long age = ticket() - ticket;
    if (age < 0 || age > LIMIT.toMillis()) {
      throw new PoolException(
          PoolException.Reason.EXPIRED,
          "%s was not removed, because the check of the other copies is more than %d s old"
              .formatted(file, LIMIT.toSeconds()));
    }
  }
}
