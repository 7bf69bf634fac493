package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.callback.CallbackExecutor;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * An application's request for one or more locks. If the future is cancelled or times out, the
 * request is cancelled, and any mode that was granted in the meantime is released.
 */
final class WithdrawableLockRequest<T> {
  private final Loop loop;
  private final List<Step> steps;
  private final Supplier<CompletableFuture<T>> request;
  private final List<CallbackDispatchingLock> locks = new ArrayList<>();
  private final Map<Lock, LockMode> previousModes = new HashMap<>();
  private final CompletableFuture<T> outcome = new CompletableFuture<>();

  WithdrawableLockRequest(Loop loop, List<Step> steps, Supplier<CompletableFuture<T>> request) {
    this.loop = loop;
    this.steps = List.copyOf(steps);
    this.request = request;
    for (Step step : steps) {
      if (step.lock() instanceof CallbackDispatchingLock lock && !locks.contains(lock)) {
        locks.add(lock);
      }
    }
  }

  CompletableFuture<T> submit(CallbackExecutor callbacks) {
    CompletableFuture<Void> started = forAll(CallbackDispatchingLock::ready).thenRun(this::start);
    locks.forEach(lock -> lock.deferUntil(started));
    return callbacks.relay(
        started.thenCompose(_ -> outcome),
        () -> {
          CompletableFuture<Void> withdrawn = started.thenComposeAsync(_ -> withdraw(), loop);
          locks.forEach(lock -> lock.deferUntil(withdrawn));
        });
  }

  private void start() {
    locks.forEach(lock -> previousModes.put(lock, modeOf(lock)));
    BackgroundTasks.onCompletion(
        request.get(),
        (result, failure) -> {
          if (failure == null) {
            outcome.complete(result);
          } else {
            outcome.completeExceptionally(failure);
          }
        });
  }

  /**
   * Cancels the request and restores the previous lock modes. This method runs on the event loop,
   * so the cancellation cannot affect a different request.
   */
  private CompletableFuture<Void> withdraw() {
    if (!outcome.isDone() && !steps.stream().allMatch(this::isRelease)) {
      locks.getFirst().internal().cancel();
    }
    return outcome.thenCompose(_ -> forAll(this::restore));
  }

  /**
   * Returns whether the step releases or downgrades a lock. A request that consists only of such
   * steps is never cancelled, because cancelling it would leave the locks held in their old modes.
   */
  private boolean isRelease(Step step) {
    LockMode held = previousModes.get(step.lock());
    return held != step.request().mode() && held.includes(step.request().mode());
  }

  private CompletableFuture<?> restore(CallbackDispatchingLock lock) {
    LockMode held = modeOf(lock);
    LockMode retained = held.strongestCommonMode(previousModes.get(lock));
    return retained == held
        ? CompletableFuture.completedFuture(null)
        : lock.internal().convert(retained);
  }

  private static LockMode modeOf(CallbackDispatchingLock lock) {
    return lock.internal().mode().orElse(LockMode.NL);
  }

  private CompletableFuture<Void> forAll(
      Function<CallbackDispatchingLock, CompletableFuture<?>> action) {
    return CompletableFuture.allOf(locks.stream().map(action).toArray(CompletableFuture[]::new));
  }
}
