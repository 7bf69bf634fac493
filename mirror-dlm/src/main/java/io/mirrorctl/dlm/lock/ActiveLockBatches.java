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
  private final DefaultLockspace lockspace;
  private final Set<LockOperationBatch> batches = new LinkedHashSet<>();
  private Optional<Runnable> whenIdle = Optional.empty();
  private long lastRequestId;

  ActiveLockBatches(DefaultLockspace lockspace) {
    this.lockspace = lockspace;
  }

  /**
   * Starts executing the given steps as one batch of lock operations. Any thread may call this
   * method.
   */
  CompletableFuture<RunOutcome> submit(List<Step> steps) {
    return submit(List.copyOf(steps), false);
  }

  /**
   * Starts a batch of lock operations for a single lock. When the lock is later released, this node
   * is allowed to cache it.
   */
  CompletableFuture<RunOutcome> submit(DefaultLock lock, LockRequest request) {
    return submit(List.of(new Step(lock, request)), true);
  }

  private CompletableFuture<RunOutcome> submit(List<Step> steps, boolean cacheable) {
    Optional<LockOutcome> terminal = lockspace.terminalOutcome();
    if (terminal.isPresent()) {
      // Complete the request here, because the event loop may already be closed.
      return ended(terminal.get());
    }
    CompletableFuture<RunOutcome> outcome = new CompletableFuture<>();
    eachLock(steps, CachedExclusiveLockGrant::beginBypass);
    lockspace.onLoop(() -> {
      eachLock(steps, CachedExclusiveLockGrant::endBypass);
      Optional<RuntimeException> error =
          lockspace.terminalOutcome().isEmpty() ? validationError(steps) : Optional.empty();
      if (error.isPresent()) {
        outcome.completeExceptionally(error.get());
        return;
      }
      List<LockOperationBatch.Operation> operations = new ArrayList<>();
      for (Step step : steps) {
        DefaultLock lock = (DefaultLock) step.lock();
        operations.add(
            new LockOperationBatch.Operation(
                lock,
                new LockRecordOperation.Acquire(step.request()),
                flaggedRequestId(
                    step.request(),
                    cacheable && lockspace.lockCache().isCacheable(lock, step.request()))));
      }
      BackgroundTasks.onSuccess(begin(operations), outcome::complete);
    });
    return outcome;
  }

  private static void eachLock(List<Step> steps, Consumer<CachedExclusiveLockGrant> action) {
    for (Step step : steps) {
      if (step.lock() instanceof DefaultLock lock) {
        action.accept(lock.cachedGrant());
      }
    }
  }

  private long flaggedRequestId(LockRequest request, boolean cacheable) {
    long number = nextRequestId();
    number = cacheable ? LockRequestIdFlags.withCacheableFlag(number) : number;
    return request.noQueue() ? LockRequestIdFlags.withNoWaitFlag(number) : number;
  }

  /** Returns the ID for a new request. */
  long nextRequestId() {
    return ++lastRequestId;
  }

  CompletableFuture<RunOutcome> begin(List<LockOperationBatch.Operation> operations) {
    Optional<LockOutcome> terminal = lockspace.terminalOutcome();
    if (terminal.isPresent()) {
      return ended(terminal.get());
    }
    LockOperationBatch batch = new LockOperationBatch(lockspace, operations);
    batches.add(batch);
    batch.start();
    return batch.outcome();
  }

  private static CompletableFuture<RunOutcome> ended(LockOutcome outcome) {
    return CompletableFuture.completedFuture(new RunOutcome(List.of(), outcome));
  }

  void ended(LockOperationBatch batch) {
    batches.remove(batch);
    continueIfIdle();
  }

  /**
   * Ends each batch of lock operations as soon as its current commit has completed. The {@code
   * then} callback runs after the last batch has ended.
   */
  void abandonAll(LockOutcome outcome, Runnable then) {
    List.copyOf(batches).forEach(batch -> batch.abandon(outcome));
    whenIdle = Optional.of(then);
    continueIfIdle();
  }

  private void continueIfIdle() {
    if (batches.isEmpty() && whenIdle.isPresent()) {
      Runnable next = whenIdle.get();
      whenIdle = Optional.empty();
      lockspace.loop().execute(() -> lockspace.runUnlessEnded(next));
    }
  }

  /** Ends all batches of lock operations immediately. */
  void endAll(LockOutcome outcome) {
    List.copyOf(batches).forEach(batch -> batch.end(outcome));
  }

  /** Returns the first validation error in the steps, if any. */
  private Optional<RuntimeException> validationError(List<Step> steps) {
    Map<Lock, Optional<LockMode>> held = new HashMap<>();
    for (Step step : steps) {
      Optional<LockMode> before = held.getOrDefault(step.lock(), held(step.lock()));
      Optional<RuntimeException> error = validationError(step, before);
      if (error.isPresent()) {
        return error;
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
    if (!(step.lock() instanceof DefaultLock lock) || !lock.belongsTo(lockspace)) {
      return Optional.of(
          new IllegalArgumentException(
              "lock %s does not belong to lockspace %s".formatted(resource, lockspace.name())));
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
        && before.filter(from -> LockGrantRules.writesValueBlock(from, mode)).isEmpty()) {
      return Optional.of(
          new IllegalArgumentException(
              "lock %s: a conversion from %s to %s cannot write the value block"
                  .formatted(resource, before.map(LockMode::name).orElse("none"), mode)));
    }
    return Optional.empty();
  }
}
