package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.BooleanSupplier;

/**
 * The retry schedule for arrays that went offline because their disks became unavailable. The first
 * attempt is made after 1 s, and the delay then grows to 30 s. If an array goes offline again soon
 * after it was reassembled, the delay continues to grow from its previous value.
 *
 * <p>Threading: safe to call from any thread. The attempts run on threads that {@code Env}
 * provides.
 */
final class ReassemblyBackoff {
  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(30));

  /**
   * How long a reassembled array must stay online before its retry delay is reset to the initial
   * value.
   */
  private static final long RESET_AFTER_MILLIS = 60_000;

  private final Env env;
  private final Map<String, LastAttempt> lastAttempts = new ConcurrentHashMap<>();

  /** The last attempt to reassemble an array. */
  private record LastAttempt(Duration delay, long atMillis) {}

  ReassemblyBackoff(Env env) {
    this.env = env;
  }

  /**
   * Schedules reassembly attempts for an array that has gone offline.
   *
   * @param attempt makes one attempt, and returns whether no further attempt is needed
   */
  void scheduleRetries(String array, BooleanSupplier attempt) {
    LastAttempt before = lastAttempts.get(array);
    boolean failedAgainSoon =
        before != null && env.millis() - before.atMillis() < RESET_AFTER_MILLIS;
    scheduleAttempt(
        array, attempt, failedAgainSoon ? BACKOFF.after(before.delay()) : BACKOFF.first());
  }

  private void scheduleAttempt(String array, BooleanSupplier attempt, Duration delay) {
    Future<?> _ = env.after(delay, () -> submitAttempt(array, attempt, delay));
  }

  private void submitAttempt(String array, BooleanSupplier attempt, Duration delay) {
    try {
      env.io().execute(() -> runAttempt(array, attempt, delay));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      scheduleAttempt(array, attempt, BACKOFF.after(delay));
    }
  }

  private void runAttempt(String array, BooleanSupplier attempt, Duration delay) {
    boolean done = attempt.getAsBoolean();
    lastAttempts.put(array, new LastAttempt(delay, env.millis()));
    if (!done) {
      scheduleAttempt(array, attempt, BACKOFF.after(delay));
    }
  }
}
