package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * A batch of lock operations that is retried until all operations are granted or one fails. The
 * batch computes its commit from the cached lock records. The commit is recomputed whenever a
 * record, the view or the connection changes.
 */
final class LockOperationBatch {
  /**
   * The maximum number of consecutive immediate retries of a rejected commit. Further retries wait
   * for a random delay, so that the nodes do not retry in lockstep.
   */
  private static final int MAX_IMMEDIATE_RETRIES = 8;

  private static final int MAX_BACKOFF_MILLIS = 16;

  /** How long to wait for another node to report whether it is using a lock or only caching it. */
  private static final Duration PROBE_TIMEOUT = Duration.ofMillis(500);

  /** The number of full lock records that fit into one commit. */
  static final int MAX_RECORDS_PER_COMMIT = 32;

  /**
   * One operation on one lock.
   *
   * @param id an ID that increases with every operation of this member
   */
  record Operation(DefaultLock lock, LockRecordOperation op, long id) {}

  private final DefaultLockspace lockspace;
  private final List<Operation> operations;
  private final Set<DefaultLock> locks = new LinkedHashSet<>();
  private final List<Grant> grants = new ArrayList<>();
  private final CompletableFuture<RunOutcome> outcome = new CompletableFuture<>();
  private Optional<LockCommitPlan> committing = Optional.empty();
  private Optional<LockCommitPlan> unresolved = Optional.empty();
  private OptionalLong cancelRequestId = OptionalLong.empty();
  private LockOutcome cancelOutcome = new LockOutcome.Cancelled();
  private Optional<LockOutcome> abandonOutcome = Optional.empty();

  /** The data that this node had attached to the lock before it queued the request. */
  private Bytes noteBefore = Bytes.EMPTY;

  private int next;
  private int refusals;
  private boolean queued;
  private boolean ended;

  LockOperationBatch(DefaultLockspace lockspace, List<Operation> operations) {
    this.lockspace = lockspace;
    this.operations = operations;
    operations.forEach(operation -> locks.add(operation.lock()));
    locks.forEach(lock -> lock.beginBatch(this));
  }

  CompletableFuture<RunOutcome> outcome() {
    return outcome;
  }

  boolean isCommitting(DefaultLock lock) {
    return committing.isPresent() && committing.get().changes(lock);
  }

  boolean isCommitting() {
    return committing.isPresent();
  }

  /** Returns whether the lock's request is queued, as far as this node knows. */
  boolean waitsFor(DefaultLock lock) {
    return queued && operations.get(next).lock() == lock;
  }

  void start() {
    lockspace.whenReady(this::plan);
  }

  void cancel() {
    cancelOutcome = new LockOutcome.Cancelled();
    withdraw();
  }

  private void withdraw() {
    if (ended || cancelRequestId.isPresent() || isUnlock()) {
      return;
    }
    cancelRequestId = OptionalLong.of(lockspace.batches().nextRequestId());
    if (queued && committing.isEmpty()) {
      start();
    } else if (committing.isEmpty() && unresolved.isEmpty()) {
      end(cancelOutcome);
    }
  }

  /**
   * Withdraws a request that was queued only to find out whether the lock is in use. The batch then
   * ends with {@link LockOutcome.Busy}.
   */
  private void withdrawIfBusy(long requestId) {
    if (queued
        && cancelRequestId.isEmpty()
        && operations.get(next).id() == requestId
        && LockRequestIdFlags.hasNoWaitFlag(requestId)) {
      cancelOutcome = new LockOutcome.Busy();
      withdraw();
    }
  }

  private boolean isUnlock() {
    return operations.getFirst().op() instanceof LockRecordOperation.Unlock;
  }

  /** Ends the batch. If a commit is in flight, the batch ends after that commit has completed. */
  void abandon(LockOutcome finalOutcome) {
    abandonOutcome = Optional.of(finalOutcome);
    if (committing.isEmpty()) {
      end(finalOutcome);
    }
  }

  private void plan() {
    if (ended || committing.isPresent()) {
      return;
    }
    List<DefaultLock> unread =
        nextOperations().stream()
            .map(Operation::lock)
            .distinct()
            .filter(lock -> !lock.record().isFresh())
            .toList();
    if (!unread.isEmpty()) {
      DefaultLock.readAll(unread, () -> lockspace.whenReady(this::plan));
      return;
    }
    if (unresolved.isPresent()) {
      LockCommitPlan lost = unresolved.get();
      unresolved = Optional.empty();
      if (lost.wasApplied()) {
        applyOutcome(lost);
        return;
      }
    }
    if (cancelRequestId.isPresent() && !queued) {
      end(cancelOutcome);
      return;
    }
    LockCommitPlan attempt =
        new LockCommitPlan(lockspace, queued ? List.of(cancellation()) : nextOperations());
    if (attempt.isEmpty()) {
      applyOutcome(attempt);
    } else {
      commit(attempt);
    }
  }

  private List<Operation> nextOperations() {
    return operations.subList(next, Math.min(operations.size(), next + MAX_RECORDS_PER_COMMIT));
  }

  private Operation cancellation() {
    Operation queuedOperation = operations.get(next);
    LockRecordOperation op =
        LockRequestIdFlags.hasNoWaitFlag(queuedOperation.id())
            ? new LockRecordOperation.Withdraw(noteBefore)
            : new LockRecordOperation.Cancel();
    return new Operation(queuedOperation.lock(), op, cancelRequestId.orElseThrow());
  }

  private void commit(LockCommitPlan attempt) {
    attempt.prepareWatches();
    committing = Optional.of(attempt);
    lockspace.onResult(
        lockspace.store().commit(attempt.ops()),
        result -> {
          committing = Optional.empty();
          switch (result) {
            case CommitResult.Committed _ -> {
              attempt.onCommitted();
              refusals = 0;
              applyOutcome(attempt);
            }
            case CommitResult.Refused refused -> onRefused(refused);
          }
        },
        () -> {
          committing = Optional.empty();
          unresolved = Optional.of(attempt);
          locks.forEach(lock -> lock.record().invalidate());
          retry();
        });
  }

  private void onRefused(CommitResult.Refused refused) {
    switch (refused.index()) {
      case 0 -> {
        lockspace.onMembershipRevoked(
            "a request for lock %s was refused".formatted(operations.get(next).lock().resource()));
        return;
      }
      case 1 -> lockspace.refreshView();
      default -> {
        refusals++;
        locks.forEach(lock -> lock.record().invalidate());
      }
    }
    retry();
  }

  private void retry() {
    if (abandonOutcome.isPresent()) {
      end(abandonOutcome.get());
    } else if (refusals > MAX_IMMEDIATE_RETRIES) {
      int millis = lockspace.random().nextInt(MAX_BACKOFF_MILLIS);
      lockspace
          .loop()
          .after(Duration.ofMillis(millis), () -> lockspace.runUnlessEnded(this::start));
    } else {
      start();
    }
  }

  private void applyOutcome(LockCommitPlan attempt) {
    queued =
        switch (attempt.lastOutcome()) {
          case QUEUED -> true;
          case NOT_QUEUED -> queued;
          default -> false;
        };
    recordGrants(attempt.grants());
    switch (attempt.lastOutcome()) {
      case GRANTED -> {
        if (next == operations.size()) {
          end(new LockOutcome.Granted(grants.getLast()));
        } else {
          start();
        }
      }
      case BUSY -> end(new LockOutcome.Busy());
      case DEADLOCK -> end(new LockOutcome.Deadlock());
      case CANCELLED -> end(cancelOutcome);
      case RELEASED -> end(new LockOutcome.Released());
      case QUEUED -> {
        noteBefore = attempt.noteBefore();
        long requestId = operations.get(next).id();
        if (LockRequestIdFlags.hasNoWaitFlag(requestId)) {
          var _ =
              lockspace
                  .loop()
                  .after(
                      PROBE_TIMEOUT,
                      () -> lockspace.runUnlessEnded(() -> withdrawIfBusy(requestId)));
        }
      }
      case NOT_QUEUED -> {}
    }
    if (abandonOutcome.isPresent()) {
      end(abandonOutcome.get());
    } else if (queued
        && cancelRequestId.isPresent()
        && attempt.lastOutcome() == LockGrantRules.Outcome.QUEUED) {
      start();
    }
    attempt.locks().forEach(DefaultLock::evaluateOrReread);
    if (queued) {
      operations.get(next).lock().evaluateOrReread();
    }
  }

  /**
   * Records new grants. If the next request for a granted lock is already queued, this node keeps
   * watching the lock record.
   */
  private void recordGrants(List<Grant> newGrants) {
    int first = next;
    next += newGrants.size();
    for (int i = 0; i < newGrants.size(); i++) {
      Operation operation = operations.get(first + i);
      grants.add(operation.lock().onGranted(newGrants.get(i), operation.id()));
    }
  }

  /** Checks whether a lock's request was granted, after its record has been reread. */
  void checkGranted(DefaultLock lock) {
    if (ended || committing.isPresent() || unresolved.isPresent() || !waitsFor(lock)) {
      return;
    }
    Optional<Entry> entry = lock.record().content().entryOf(lockspace.owner());
    if (entry.isEmpty() || entry.get().request() != operations.get(next).id()) {
      lockspace.onMembershipRevoked(
          "the request of %s for lock %s has disappeared from its record"
              .formatted(lockspace.owner(), lock.resource()));
    } else if (entry.get().state() instanceof State.Granted) {
      queued = false;
      if (cancelOutcome instanceof LockOutcome.Busy) {
        cancelRequestId = OptionalLong.empty();
      }
      recordGrants(
          List.of(
              LockCommitPlan.grant(lock.record().content(), lock.record().version(), lockspace)));
      if (next == operations.size()) {
        end(new LockOutcome.Granted(grants.getLast()));
      } else if (cancelRequestId.isPresent()) {
        end(new LockOutcome.Cancelled());
      } else {
        start();
      }
    } else if (!LockRequestIdFlags.mayBeCached(lock.record().content(), lockspace.owner())) {
      withdrawIfBusy(operations.get(next).id());
    }
  }

  void end(LockOutcome last) {
    if (ended) {
      return;
    }
    ended = true;
    queued = false;
    locks.forEach(DefaultLock::finishBatch);
    lockspace.batches().ended(this);
    if (last instanceof LockOutcome.Released) {
      locks.forEach(lockspace::forget);
    }
    outcome.complete(new RunOutcome(grants, last));
    locks.forEach(DefaultLock::evaluateOrReread);
  }
}
