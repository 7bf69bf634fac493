package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.BackgroundTasks;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The lock requests that a lockspace member has in progress. Each request is a {@link
 * LockOperationBatch}, a sequence of lock operations.
 */
final class ActiveLockBatches {
  private final DefaultLockspace member;
  private final Set<LockOperationBatch> runs = new LinkedHashSet<>();
  private Optional<Runnable> whenIdle = Optional.empty();
  private long requests;

  ActiveLockBatches(DefaultLockspace member) {
    this.member = member;
  }

  /**
   * Starts executing the given steps as one batch of lock operations. Any thread may call this
   * method.
   */
  CompletableFuture<RunOutcome> ask(List<Step> steps) {
    return ask(List.copyOf(steps), false);
  }

  /**
   * Starts a batch of lock operations for a single lock. When the lock is later released, this node
   * may cache it.
   */
  CompletableFuture<RunOutcome> ask(DefaultLock lock, LockRequest request) {
    return ask(List.of(new Step(lock, request)), true);
  }

  private CompletableFuture<RunOutcome> ask(List<Step> steps, boolean mayKeep) {
    Optional<LockOutcome> over = member.over();
    if (over.isPresent()) {
      // Complete the request here, because the event loop may already be closed.
      return ended(over.get());
    }
    CompletableFuture<RunOutcome> outcome = new CompletableFuture<>();
    eachLock(steps, CachedExclusiveLockGrant::leave);
    member.onLoop(() -> {
      eachLock(steps, CachedExclusiveLockGrant::arrived);
      Optional<RuntimeException> wrong =
          member.over().isEmpty() ? validationError(steps) : Optional.empty();
      if (wrong.isPresent()) {
        outcome.completeExceptionally(wrong.get());
        return;
      }
      List<LockOperationBatch.Work> works = new ArrayList<>();
      for (Step step : steps) {
        DefaultLock lock = (DefaultLock) step.lock();
        works.add(
            new LockOperationBatch.Work(
                lock,
                new LockRecordOperation.Acquire(step.request()),
                number(
                    step.request(), mayKeep && member.keptLocks().mayKeep(lock, step.request()))));
      }
      BackgroundTasks.onSuccess(begin(works), outcome::complete);
    });
    return outcome;
  }

  private static void eachLock(List<Step> steps, Consumer<CachedExclusiveLockGrant> action) {
    for (Step step : steps) {
      if (step.lock() instanceof DefaultLock lock) {
        action.accept(lock.kept());
      }
    }
  }

  private long number(LockRequest request, boolean mayKeep) {
    long number = next();
    number = mayKeep ? LockRequestIdFlags.mayBeKept(number) : number;
    return request.noQueue() ? LockRequestIdFlags.doesNotWait(number) : number;
  }

  /** Returns the ID for a new request. */
  long next() {
    return ++requests;
  }

  CompletableFuture<RunOutcome> begin(List<LockOperationBatch.Work> works) {
    Optional<LockOutcome> over = member.over();
    if (over.isPresent()) {
      return ended(over.get());
    }
    LockOperationBatch run = new LockOperationBatch(member, works);
    runs.add(run);
    run.start();
    return run.outcome();
  }

  private static CompletableFuture<RunOutcome> ended(LockOutcome with) {
    return CompletableFuture.completedFuture(new RunOutcome(List.of(), with));
  }

  void ended(LockOperationBatch run) {
    runs.remove(run);
    continueIfIdle();
  }

  /**
   * Ends each batch of lock operations as soon as its current commit has completed. The {@code
   * then} callback runs after the last batch has ended.
   */
  void abandon(LockOutcome with, Runnable then) {
    List.copyOf(runs).forEach(run -> run.abandon(with));
    whenIdle = Optional.of(then);
    continueIfIdle();
  }

  private void continueIfIdle() {
    if (runs.isEmpty() && whenIdle.isPresent()) {
      Runnable next = whenIdle.get();
      whenIdle = Optional.empty();
      member.loop().execute(() -> member.guarded(next));
    }
  }

  /** Ends all batches of lock operations immediately. */
  void end(LockOutcome with) {
    List.copyOf(runs).forEach(run -> run.end(with));
  }

  /** Returns the first validation error in the steps, if any. */
  private Optional<RuntimeException> validationError(List<Step> steps) {
    Map<Lock, Optional<LockMode>> held = new HashMap<>();
    for (Step step : steps) {
      Optional<LockMode> before = held.getOrDefault(step.lock(), held(step.lock()));
      Optional<RuntimeException> wrong = validationError(step, before);
      if (wrong.isPresent()) {
        return wrong;
      }
      held.put(step.lock(), Optional.of(step.request().mode()));
    }
    return steps.isEmpty()
        ? Optional.of(
            new IllegalArgumentException("a batch of lock operations must have at least one step"))
        : Optional.empty();
  }

  private static Optional<LockMode> held(Lock lock) {
    return lock instanceof DefaultLock ours ? ours.mode() : lock.granted();
  }

  private Optional<RuntimeException> validationError(Step step, Optional<LockMode> before) {
    String resource = step.lock().resource();
    if (!(step.lock() instanceof DefaultLock lock) || !lock.isOf(member)) {
      return Optional.of(
          new IllegalArgumentException(
              "lock %s does not belong to lockspace %s".formatted(resource, member.name())));
    }
    if (lock.isClosed()) {
      return Optional.of(new IllegalStateException("lock %s was unlocked".formatted(resource)));
    }
    if (lock.isBusy()) {
      return Optional.of(
          new IllegalStateException("lock %s has a request in progress".formatted(resource)));
    }
    LockMode mode = step.request().mode();
    if (step.request().value().isPresent()
        && before.filter(from -> LockGrantRules.writes(from, mode)).isEmpty()) {
      return Optional.of(
          new IllegalArgumentException(
              "lock %s: a conversion from %s to %s cannot write the value block"
                  .formatted(resource, before.map(LockMode::name).orElse("none"), mode)));
    }
    return Optional.empty();
  }
}
