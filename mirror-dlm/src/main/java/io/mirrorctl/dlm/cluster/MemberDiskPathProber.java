package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.Future;

/**
 * Tests, with a timeout, whether this node can reach member disks. If a request to a member hangs,
 * the prober stops waiting for it. No further request is sent to that member until the hung request
 * returns.
 *
 * <p>Threading: safe to call from any thread.
 */
final class MemberDiskPathProber {

  /**
   * The backoff between the attempts of one probe. The maximum delay is so long that a probe
   * normally times out before reaching it.
   */
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(100), Duration.ofHours(1));

  private final Duration timeout;
  private final Env env;
  private final ConcurrentMap<Integer, CompletableFuture<Reachability>> inFlight =
      new ConcurrentHashMap<>();

  MemberDiskPathProber(Duration timeout, Env env) {
    this.timeout = timeout;
    this.env = env;
  }

  /** Probes a member. The future completes within the time limit. */
  CompletableFuture<Reachability> probe(ArrayControl array, int number) {
    CompletableFuture<Reachability> answer =
        inFlight.computeIfAbsent(number, _ -> startProbe(array, number)).copy();
    Future<?> timeoutTask = env.after(timeout, () -> answer.complete(new Reachability.TimedOut()));
    return answer.whenComplete((_, _) -> timeoutTask.cancel(false));
  }

  private CompletableFuture<Reachability> startProbe(ArrayControl array, int number) {
    var result = new CompletableFuture<Reachability>();
    long deadline = env.millis() + timeout.toMillis();
    env.io()
        .execute(() -> {
          Reachability found;
          try {
            found = tryUntil(deadline, array, number);
          } catch (RuntimeException | Error e) {
            found = new Reachability.Failed("bug: " + e);
          }
          inFlight.remove(number, result);
          result.complete(found);
        });
    return result;
  }

  private Reachability tryUntil(long deadline, ArrayControl array, int number) {
    Duration delay = BACKOFF.first();
    while (true) {
      try {
        array.probe(number);
        return new Reachability.Reached(delay.equals(BACKOFF.first()));
      } catch (IOException e) {
        boolean failedForAll = !array.receiving().contains(number);
        if (failedForAll || env.millis() + delay.toMillis() >= deadline || !sleep(delay)) {
          return new Reachability.Failed(e.getMessage());
        }
        delay = BACKOFF.after(delay);
      }
    }
  }

  private boolean sleep(Duration delay) {
    try {
      env.sleep(delay);
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return false;
    }
  }

  /** The result of probing whether this node can reach a member. */
  sealed interface Reachability {
    /**
     * The member was reached.
     *
     * @param onFirstAttempt whether the first attempt succeeded
     */
    record Reached(boolean onFirstAttempt) implements Reachability {}

    /** The probe failed repeatedly, because of a fault in the member or in the path to it. */
    record Failed(String cause) implements Reachability {}

    /** There was no response within the time limit. The last request may still be in flight. */
    record TimedOut() implements Reachability {}
  }
}
