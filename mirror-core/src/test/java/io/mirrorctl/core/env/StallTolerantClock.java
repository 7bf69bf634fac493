package io.mirrorctl.core.env;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.time.Instant;
import java.time.InstantSource;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * A clock for code with short leases or timeouts. It stops while the process is stalled, so that a
 * machine that pauses for several seconds does not make them expire.
 */
public final class StallTolerantClock extends Ticker implements InstantSource {
  private static final long STEP_MILLIS = 10;

  /** The maximum time that a single step adds to the clock. */
  private static final long MAX_STEP_NANOS = TimeUnit.MILLISECONDS.toNanos(10 * STEP_MILLIS);

  private static final StallTolerantClock INSTANCE = new StallTolerantClock();

  static {
    Future<?> _ =
        Env.system()
            .timer()
            .scheduleWithFixedDelay(
                INSTANCE::read, STEP_MILLIS, STEP_MILLIS, TimeUnit.MILLISECONDS);
  }

  private final Instant start = Instant.now();
  private final long startNanos = System.nanoTime();

  @GuardedBy("this")
  private long last = startNanos;

  @GuardedBy("this")
  private long nanos = startNanos;

  private StallTolerantClock() {}

  /** Returns an environment with real threads and randomness, and with this clock. */
  public static Env env() {
    Env system = Env.system();
    return new Env(INSTANCE, INSTANCE, system.random(), system.io(), system.timer());
  }

  @Override
  public synchronized long read() {
    long now = System.nanoTime();
    nanos += Math.min(now - last, MAX_STEP_NANOS);
    last = now;
    return nanos;
  }

  @Override
  public Instant instant() {
    return start.plusNanos(read() - startNanos);
  }
}
