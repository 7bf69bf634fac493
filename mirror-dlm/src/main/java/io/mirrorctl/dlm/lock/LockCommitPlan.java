package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The plan for one commit of a {@link LockOperationBatch}, computed from the lock records as this
 * node currently knows them.
 */
final class LockCommitPlan {
  private final DefaultLockspace lockspace;
  private final Map<DefaultLock, LockRecord> changed = new LinkedHashMap<>();
  private final Map<DefaultLock, LockOperationBatch.Operation> lastOperation =
      new LinkedHashMap<>();
  private final List<Grant> grants = new ArrayList<>();

  /**
   * The lock whose request will be refused, if any. The commit verifies that this lock's record is
   * unchanged, so that the request is never refused because of an outdated copy of the record.
   */
  private Optional<DefaultLock> refusedLock = Optional.empty();

  private LockGrantRules.Outcome lastOutcome = LockGrantRules.Outcome.GRANTED;
  private Bytes noteBefore = Bytes.EMPTY;

  LockCommitPlan(DefaultLockspace lockspace, List<LockOperationBatch.Operation> operations) {
    this.lockspace = lockspace;
    for (LockOperationBatch.Operation operation : operations) {
      if (lastOutcome != LockGrantRules.Outcome.GRANTED) {
        break;
      }
      add(operation);
    }
    long generation = lockspace.generation();
    changed.replaceAll((_, record) -> record.withGeneration(generation));
  }

  private void add(LockOperationBatch.Operation operation) {
    DefaultLock lock = operation.lock();
    LockRecord before =
        changed.containsKey(lock) ? changed.get(lock) : lock.recordWithoutCachedGrant();
    LockGrantRules.Result result = apply(before, operation, operation.op());
    if (result.outcome() == LockGrantRules.Outcome.BUSY && mayBeOnlyCached(before)) {
      noteBefore = before.entryOf(lockspace.owner()).map(Entry::note).orElse(Bytes.EMPTY);
      result =
          apply(before, operation, ((LockRecordOperation.Acquire) operation.op()).withQueuing());
    }
    lastOutcome = result.outcome();
    if (!result.record().equals(before)) {
      changed.put(lock, result.record());
      lastOperation.put(lock, operation);
    }
    switch (lastOutcome) {
      case GRANTED ->
          grants.add(
              grant(
                  result.record(),
                  EntryVersionArithmetic.next(lock.record().version()),
                  lockspace));
      case BUSY, DEADLOCK -> refusedLock = Optional.of(lock);
      default -> {}
    }
  }

  private LockGrantRules.Result apply(
      LockRecord before, LockOperationBatch.Operation operation, LockRecordOperation op) {
    return LockGrantRules.apply(
        before, lockspace.owner(), operation.id(), op, lockspace.wallMillis());
  }

  /**
   * Returns whether the lock might be merely cached by its holder, rather than in use. The result
   * is false if any request is waiting for the lock.
   */
  private boolean mayBeOnlyCached(LockRecord record) {
    return LockRequestIdFlags.mayBeCached(record, lockspace.owner())
        && record.entries().stream().allMatch(e -> e.state() instanceof LockRecord.State.Granted);
  }

  /**
   * Builds this member's {@link Grant} from the lock record, including the value block and any data
   * that the other owners have attached.
   */
  static Grant grant(LockRecord record, int version, DefaultLockspace lockspace) {
    LockOwner owner = lockspace.owner();
    LockMode mode = record.entryOf(owner).orElseThrow().state().heldMode().orElseThrow();
    Map<Integer, Bytes> notes = new HashMap<>();
    for (Entry entry : record.entries()) {
      if (!entry.owner().equals(owner) && entry.note().size() > 0) {
        notes.put(entry.owner().slot(), entry.note());
      }
    }
    return new Grant(
        mode, record.value(), lockspace.generation(), lockspace.grantNumber(version), notes);
  }

  List<Grant> grants() {
    return grants;
  }

  /** Returns the outcome of the last operation that was attempted. */
  LockGrantRules.Outcome lastOutcome() {
    return lastOutcome;
  }

  /**
   * Returns the data that this node had attached to the lock before its request. If the request
   * only tested whether the lock is in use, this data is restored when the request is withdrawn.
   */
  Bytes noteBefore() {
    return noteBefore;
  }

  Iterable<DefaultLock> locks() {
    return changed.keySet();
  }

  boolean changes(DefaultLock lock) {
    return changed.containsKey(lock);
  }

  /**
   * Returns whether there is nothing to commit, because the lock records already reflect the result
   * of the operations.
   */
  boolean isEmpty() {
    return changed.isEmpty() && refusedLock.isEmpty();
  }

  /**
   * Sets up the change notifications (watches) that the locks will need after the commit. The
   * watches are requested before the commit, so that no change is missed.
   */
  void prepareWatches() {
    changed.forEach((lock, record) -> {
      LockRecord.State state =
          record
              .entryOf(lockspace.owner())
              .<LockRecord.State>map(Entry::state)
              .orElse(new LockRecord.State.Granted(LockMode.NL));
      boolean queues = state.wantedMode().isPresent();
      boolean mayBlock =
          lock.hasBlockingCallback() && !state.equals(new LockRecord.State.Granted(LockMode.NL));
      boolean mayBeWaitedFor =
          lock.isContended() && state.heldMode().filter(LockGrantRules::isWriteMode).isPresent();
      boolean cacheable =
          record.entryOf(lockspace.owner()).filter(LockRequestIdFlags::mayBeCached).isPresent();
      LockMode held = state.heldMode().orElse(LockMode.NL);
      // A queued request may be granted before this node is notified.
      lock.beforeCommit(state.wantedMode().map(held::strongestCommonMode).orElse(held));
      if (queues || mayBlock || mayBeWaitedFor || cacheable) {
        lock.watch().enable();
      }
    });
  }

  /**
   * Returns the commit's operations: a check of this node's membership, a check of the view, and
   * then the operations on the lock records.
   */
  List<StoreOp> ops() {
    List<StoreOp> ops = new ArrayList<>();
    ops.add(lockspace.standing().check());
    ops.add(lockspace.viewCheck());
    changed.forEach((lock, record) -> ops.add(writeOp(lock.record(), record)));
    refusedLock
        .filter(lock -> !changes(lock))
        .ifPresent(
            lock -> ops.add(new StoreOp.Check(lock.record().path(), lock.record().version())));
    return ops;
  }

  static StoreOp writeOp(CachedStoreEntry<LockRecord> tracked, LockRecord record) {
    return tracked.writeOp(LockRecordCodec.encode(record));
  }

  /** Records that the commit has succeeded. */
  void onCommitted() {
    changed.forEach((lock, record) -> {
      lock.onCommitted(record);
      lockspace.cleaner().onRecordWritten(lock.resource(), record, lock.record().version());
    });
  }

  /**
   * Returns whether this commit was applied. Called when the response to the commit was lost. The
   * outcome is determined by reading the lock records again. Checking one record is enough, because
   * the commit is atomic and this owner cannot have made a later commit. A commit that only checks
   * versions leaves no evidence in the records, so this method returns false for it, and the commit
   * is repeated.
   */
  boolean wasApplied() {
    if (lastOperation.isEmpty()) {
      return false;
    }
    Map.Entry<DefaultLock, LockOperationBatch.Operation> first =
        lastOperation.entrySet().iterator().next();
    Optional<Entry> entry = first.getKey().record().content().entryOf(lockspace.owner());
    return switch (first.getValue().op()) {
      case LockRecordOperation.Unlock _ -> entry.isEmpty();
      case LockRecordOperation.Cancel _, LockRecordOperation.Withdraw _ ->
          entry.isEmpty() || entry.get().request() == first.getValue().id();
      case LockRecordOperation.Acquire _ ->
          entry.isPresent() && entry.get().request() == first.getValue().id();
    };
  }
}
