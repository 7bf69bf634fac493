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
 * A batch of lock operations that is retried until all are granted or one fails. It computes its commit from the cached lock records, and recomputes it whenever a record, the view or the connection changes.
 */
final class LockOperationBatch {
  /**
   * The maximum number of times in a row that a rejected commit is retried immediately. Further
   * retries wait for a random delay, so that the nodes do not retry in lockstep.
   */
  private static final int MAX_IMMEDIATE_RETRIES = 8;

  private static final int MAX_BACKOFF_MILLIS = 16;

  /**
   * How long this node waits for another node to report whether a possibly cached lock is in use.
   */
  private static final Duration PROBE_TIMEOUT = Duration.ofMillis(500);

  /** The number of full lock records that fit into one commit. */
  static final int MAX_RECORDS_PER_COMMIT = 32;

  /**
   * One operation on one lock.
   *
   * @param id an ID that increases with every operation of this member
   */
  record Work(DefaultLock lock, LockRecordOperation op, long id) {}

  private final DefaultLockspace member;
  private final List<Work> works;
  private final Set<DefaultLock> locks = new LinkedHashSet<>();
  private final List<Grant> grants = new ArrayList<>();
  private final CompletableFuture<RunOutcome> outcome = new CompletableFuture<>();
  private Optional<LockCommitPlan> committing = Optional.empty();
  private Optional<LockCommitPlan> unresolved = Optional.empty();
  private OptionalLong cancel = OptionalLong.empty();
  private LockOutcome whyCancelled = new LockOutcome.Cancelled();
  private Optional<LockOutcome> abandoned = Optional.empty();

  /**
   * This node's note (the data attached for other lock owners) as it was before the request was
   * queued.
   */
  private Bytes noteBefore = Bytes.EMPTY;

  private int next;
  private int refusals;
  private boolean queued;
  private boolean ended;

  LockOperationBatch(DefaultLockspace member, List<Work> works) {
    this.member = member;
    this.works = works;
    works.forEach(work -> locks.add(work.lock()));
    locks.forEach(lock -> lock.begin(this));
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
    return queued && works.get(next).lock() == lock;
  }

  void start() {
    member.whenReady(this::plan);
  }

  void cancel() {
    whyCancelled = new LockOutcome.Cancelled();
    withdraw();
  }

  private void withdraw() {
    if (ended || cancel.isPresent() || isUnlock()) {
      return;
    }
    cancel = OptionalLong.of(member.runs().next());
    if (queued && committing.isEmpty()) {
      start();
    } else if (committing.isEmpty() && unresolved.isEmpty()) {
      end(whyCancelled);
    }
  }

  /**
   * Withdraws a request that was queued only to find out whether the lock is in use. The batch then
   * ends with {@link LockOutcome.Busy}.
   */
  private void withdrawIfBusy(long asked) {
    if (queued
        && cancel.isEmpty()
        && works.get(next).id() == asked
        && LockRequestIdFlags.hasNoWaitFlag(asked)) {
      whyCancelled = new LockOutcome.Busy();
      withdraw();
    }
  }

  private boolean isUnlock() {
    return works.getFirst().op() instanceof LockRecordOperation.Unlock;
  }

  /** Ends the batch. If a commit is in flight, the batch ends after that commit has completed. */
  void abandon(LockOutcome with) {
    abandoned = Optional.of(with);
    if (committing.isEmpty()) {
      end(with);
    }
  }

  private void plan() {
    if (ended || committing.isPresent()) {
      return;
    }
    List<DefaultLock> unread =
        nextWorks().stream()
            .map(Work::lock)
            .distinct()
            .filter(lock -> !lock.record().isFresh())
            .toList();
    if (!unread.isEmpty()) {
      DefaultLock.readAll(unread, () -> member.whenReady(this::plan));
      return;
    }
    if (unresolved.isPresent()) {
      LockCommitPlan lost = unresolved.get();
      unresolved = Optional.empty();
      if (lost.wasApplied()) {
        settle(lost);
        return;
      }
    }
    if (cancel.isPresent() && !queued) {
      end(whyCancelled);
      return;
    }
    LockCommitPlan attempt =
        new LockCommitPlan(member, queued ? List.of(cancellation()) : nextWorks());
    if (attempt.isDone()) {
      settle(attempt);
    } else {
      commit(attempt);
    }
  }

  private List<Work> nextWorks() {
    return works.subList(next, Math.min(works.size(), next + MAX_RECORDS_PER_COMMIT));
  }

  private Work cancellation() {
    Work queues = works.get(next);
    LockRecordOperation op =
        LockRequestIdFlags.hasNoWaitFlag(queues.id())
            ? new LockRecordOperation.Withdraw(noteBefore)
            : new LockRecordOperation.Cancel();
    return new Work(queues.lock(), op, cancel.orElseThrow());
  }

  private void commit(LockCommitPlan attempt) {
    attempt.wantWatches();
    committing = Optional.of(attempt);
    member.onResult(
        member.store().commit(attempt.ops()),
        result -> {
          committing = Optional.empty();
          switch (result) {
            case CommitResult.Committed _ -> {
              attempt.wrote();
              refusals = 0;
              settle(attempt);
            }
            case CommitResult.Refused refused -> refused(refused);
          }
        },
        () -> {
          committing = Optional.empty();
          unresolved = Optional.of(attempt);
          locks.forEach(lock -> lock.record().invalidate());
          retry();
        });
  }

  private void refused(CommitResult.Refused refused) {
    switch (refused.index()) {
      case 0 -> {
        member.membershipRevoked(
            "a request for lock %s was refused".formatted(works.get(next).lock().resource()));
        return;
      }
      case 1 -> member.viewMoved();
      default -> {
        refusals++;
        locks.forEach(lock -> lock.record().invalidate());
      }
    }
    retry();
  }

  private void retry() {
    if (abandoned.isPresent()) {
      end(abandoned.get());
    } else if (refusals > MAX_IMMEDIATE_RETRIES) {
      int millis = member.random().nextInt(MAX_BACKOFF_MILLIS);
      member.loop().after(Duration.ofMillis(millis), () -> member.guarded(this::start));
    } else {
      start();
    }
  }

  private void settle(LockCommitPlan attempt) {
    queued =
        switch (attempt.last()) {
          case QUEUED -> true;
          case NOT_QUEUED -> queued;
          default -> false;
        };
    granted(attempt.grants());
    switch (attempt.last()) {
      case GRANTED -> {
        if (next == works.size()) {
          end(new LockOutcome.Granted(grants.getLast()));
        } else {
          start();
        }
      }
      case BUSY -> end(new LockOutcome.Busy());
      case DEADLOCK -> end(new LockOutcome.Deadlock());
      case CANCELLED -> end(whyCancelled);
      case RELEASED -> end(new LockOutcome.Released());
      case QUEUED -> {
        noteBefore = attempt.noteBefore();
        long asked = works.get(next).id();
        if (LockRequestIdFlags.hasNoWaitFlag(asked)) {
          var _ =
              member.loop().after(PROBE_TIMEOUT, () -> member.guarded(() -> withdrawIfBusy(asked)));
        }
      }
      case NOT_QUEUED -> {}
    }
    if (abandoned.isPresent()) {
      end(abandoned.get());
    } else if (queued && cancel.isPresent() && attempt.last() == LockGrantRules.Outcome.QUEUED) {
      start();
    }
    attempt.locks().forEach(DefaultLock::follow);
    if (queued) {
      works.get(next).lock().follow();
    }
  }

  /**
   * Records new grants. If one of the granted locks is already waiting for its next mode, this node
   * keeps watching that lock's record.
   */
  private void granted(List<Grant> now) {
    int first = next;
    next += now.size();
    for (int i = 0; i < now.size(); i++) {
      Work work = works.get(first + i);
      grants.add(work.lock().holds(now.get(i), work.id()));
    }
  }

  /** Checks whether a lock's request was granted, after its record has been reread. */
  void checkGranted(DefaultLock lock) {
    if (ended || committing.isPresent() || unresolved.isPresent() || !waitsFor(lock)) {
      return;
    }
    Optional<Entry> entry = lock.record().content().of(member.owner());
    if (entry.isEmpty() || entry.get().request() != works.get(next).id()) {
      member.membershipRevoked(
          "the request of %s for lock %s has disappeared from its record"
              .formatted(member.owner(), lock.resource()));
    } else if (entry.get().state() instanceof State.Granted) {
      queued = false;
      if (whyCancelled instanceof LockOutcome.Busy) {
        cancel = OptionalLong.empty();
      }
      granted(
          List.of(LockCommitPlan.grant(lock.record().content(), lock.record().version(), member)));
      if (next == works.size()) {
        end(new LockOutcome.Granted(grants.getLast()));
      } else if (cancel.isPresent()) {
        end(new LockOutcome.Cancelled());
      } else {
        start();
      }
    } else if (!LockRequestIdFlags.mayBeUnused(lock.record().content(), member.owner())) {
      withdrawIfBusy(works.get(next).id());
    }
  }

  void end(LockOutcome last) {
    if (ended) {
      return;
    }
    ended = true;
    queued = false;
    locks.forEach(DefaultLock::finish);
    member.runs().ended(this);
    if (last instanceof LockOutcome.Released) {
      locks.forEach(member::forget);
    }
    outcome.complete(new RunOutcome(grants, last));
    locks.forEach(DefaultLock::follow);
  }
}
