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
 * When arrays that were given up for their disks are tried again: after 1 s, then after pauses that
 * grow to 30 s. One that is lost again soon after its return goes on where it was.
 *
 * <p>Threading: any thread; attempts are made on threads of the environment.
 */
final class ReassemblyBackoff {
  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(30));

  /** An array that has been back for so long starts again with the first pause. */
  private static final long STEADY_MILLIS = 60_000;

  private final Env env;
  private final Map<String, Last> last = new ConcurrentHashMap<>();

  /** The last attempt to return. */
  private record Last(Duration pause, long atMillis) {}

  ReassemblyBackoff(Env env) {
    this.env = env;
  }

  /**
   * The array was given up.
   *
   * @param attempt makes one, and says whether no other is needed
   */
  void lost(String array, BooleanSupplier attempt) {
    Last before = last.get(array);
    boolean soon = before != null && env.millis() - before.atMillis() < STEADY_MILLIS;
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
    last.put(array, new Last(pause, env.millis()));
    if (!over) {
      tryAfter(array, attempt, BACKOFF.after(pause));
    }
  }
}
