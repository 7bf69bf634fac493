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
 * The retry schedule for arrays that went offline because of their disks. The first attempt is made
 * after 1 s, and the delay then grows to 30 s. If an array goes offline again soon after it was
 * reassembled, the delay continues to grow from its previous value.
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
  private final Map<String, LastAttempt> last = new ConcurrentHashMap<>();

  /** The last attempt to reassemble an array. */
  private record LastAttempt(Duration pause, long atMillis) {}

  ReassemblyBackoff(Env env) {
    this.env = env;
  }

  /**
   * Schedules reassembly attempts for an array that has gone offline.
   *
   * @param attempt makes one attempt, and returns whether no further attempt is needed
   */
  void lost(String array, BooleanSupplier attempt) {
    LastAttempt before = last.get(array);
    boolean soon = before != null && env.millis() - before.atMillis() < RESET_AFTER_MILLIS;
    tryAfter(array, attempt, soon ? BACKOFF.after(before.pause()) : BACKOFF.first());
  }

  private void tryAfter(String array, BooleanSupplier attempt, Duration pause) {
    Future<?> _ = env.after(pause, () -> begin(array, attempt, pause));
  }

  private void begin(String array, BooleanSupplier attempt, Duration pause) {
    try {
      env.io().execute(() -> tryNow(array, attempt, pause));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      tryAfter(array, attempt, BACKOFF.after(pause));
    }
  }

  private void tryNow(String array, BooleanSupplier attempt, Duration pause) {
    boolean over = attempt.getAsBoolean();
    last.put(array, new LastAttempt(pause, env.millis()));
    if (!over) {
      tryAfter(array, attempt, BACKOFF.after(pause));
    }
  }
}
