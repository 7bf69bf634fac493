package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.io.IOException;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;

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

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private final Duration timeout;
  private final Env env;
  private final ConcurrentMap<Integer, CompletableFuture<Reachability>> inFlight =
      new ConcurrentHashMap<>();

  /** The members whose probe in flight has had a failed attempt. An error is not a response. */
  private final Set<Integer> failing = ConcurrentHashMap.newKeySet();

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

  /**
   * Probes a member, and distinguishes a slow disk from an unreachable one. After the time limit,
   * the member counts as reached as soon as it responds to any request. The probe times out only if
   * the member is silent or {@code isLost} returns true, and at the latest after {@link
   * Timeouts#SILENT_DISK}.
   */
  CompletableFuture<Reachability> probeAllowingSlowDisk(
      ArrayControl array, int number, BooleanSupplier isLost) {
    CompletableFuture<Reachability> answer =
        inFlight.computeIfAbsent(number, _ -> startProbe(array, number)).copy();
    long deadline = env.millis() + Timeouts.SILENT_DISK.toMillis();
    pollUntilDone(
        answer,
        timeout,
        () -> {
          if (array.isSilent(number) || isLost.getAsBoolean() || env.millis() >= deadline) {
            answer.complete(new Reachability.TimedOut());
          } else if (!array.isUnresponsive(number) && !failing.contains(number)) {
            answer.complete(new Reachability.Reached(false));
          }
        });
    return answer;
  }

  private void pollUntilDone(CompletableFuture<?> answer, Duration delay, Runnable check) {
    Future<?> poll =
        env.after(
            delay,
            () -> {
              check.run();
              if (!answer.isDone()) {
                pollUntilDone(answer, POLL_INTERVAL, check);
              }
            });
    BackgroundTasks.onCompletion(answer, (_, _) -> poll.cancel(false));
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
          failing.remove(number);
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
        failing.add(number);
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
