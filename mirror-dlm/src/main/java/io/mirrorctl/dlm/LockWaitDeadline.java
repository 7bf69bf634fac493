package io.mirrorctl.dlm;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** The end of a caller's timeout, on the monotonic clock. */
record LockWaitDeadline(Env env, long startNanos, long timeoutNanos) {
  /**
   * The extra time that a caller waits for ZooKeeper's reply after the caller's own timeout has
   * expired.
   */
  static final Duration GRACE = Duration.ofSeconds(2);

  static LockWaitDeadline after(Duration timeout, Env env) {
    checkArgument(!timeout.isNegative(), "the timeout must not be negative, but is %s", timeout);
    return new LockWaitDeadline(
        env,
        env.ticker().read(),
        Math.min(TimeUnit.NANOSECONDS.convert(timeout), Long.MAX_VALUE / 2));
  }

  LockWaitDeadline withGrace() {
    return new LockWaitDeadline(env, startNanos, timeoutNanos + GRACE.toNanos());
  }

  LockWaitDeadline atLeast(Duration minimum) {
    return new LockWaitDeadline(env, startNanos, Math.max(timeoutNanos, minimum.toNanos()));
  }

  boolean hasPassed() {
    return remainingNanos() <= 0;
  }

  private long remainingNanos() {
    return timeoutNanos - (env.ticker().read() - startNanos);
  }

  /** Returns whether the future completed in time, normally or exceptionally. */
  boolean await(Future<?> future) throws InterruptedException {
    return future.isDone()
        || Await.completesWithin(future, Duration.ofNanos(remainingNanos()).plusMillis(1));
  }

  /** Waits for the future or the deadline, and preserves the thread's interrupt status. */
  void awaitUninterruptibly(Future<?> future) {
    try {
      Uninterruptibles.getUninterruptibly(future, remainingNanos(), TimeUnit.NANOSECONDS);
    } catch (ExecutionException | TimeoutException _) {
      // The caller waits only for cleanup, which continues in the background.
    }
  }

  TimeoutException timeoutException(String name, LockMode mode, String reason) {
    return new TimeoutException(
        "lock %s was not granted in mode %s within %d ms: %s"
            .formatted(name, mode, TimeUnit.NANOSECONDS.toMillis(timeoutNanos), reason));
  }
}
