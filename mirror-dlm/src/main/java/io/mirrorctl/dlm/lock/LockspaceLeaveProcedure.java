package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The procedure that releases all locks of a member that is leaving the lockspace. The locks are
 * released in batches.
 */
final class LockspaceLeaveProcedure {
  private static final int BATCH_SIZE = 32;

  private final DefaultLockspace lockspace;
  private final List<DefaultLock> locks;
  private final Runnable done;

  LockspaceLeaveProcedure(DefaultLockspace lockspace, List<DefaultLock> locks, Runnable done) {
    this.lockspace = lockspace;
    this.locks = locks.stream().filter(lock -> lock.record().wasRead()).toList();
    this.done = done;
  }

  void start() {
    unlock(0);
  }

  private void unlock(int from) {
    if (from >= locks.size()) {
      done.run();
    } else {
      lockspace.whenReady(
          () -> read(from, locks.subList(from, Math.min(locks.size(), from + BATCH_SIZE))));
    }
  }

  private void read(int from, List<DefaultLock> batch) {
    batch.forEach(lock -> lock.record().invalidate());
    DefaultLock.readAll(batch, () -> lockspace.whenReady(() -> commit(from, batch)));
  }

  private void commit(int from, List<DefaultLock> batch) {
    List<StoreOp> ops = new ArrayList<>();
    Map<DefaultLock, LockRecord> updated = new LinkedHashMap<>();
    ops.add(lockspace.standing().check());
    ops.add(lockspace.viewCheck());
    for (DefaultLock lock : batch) {
      LockRecord record = lock.record().content();
      LockRecord unlocked =
          LockGrantRules.apply(
                  record,
                  lockspace.owner(),
                  lockspace.batches().nextRequestId(),
                  new LockRecordOperation.Unlock(Optional.empty()),
                  lockspace.wallMillis())
              .record();
      if (!unlocked.equals(record)) {
        ops.add(
            LockCommitPlan.writeOp(lock.record(), unlocked.withGeneration(lockspace.generation())));
        updated.put(lock, unlocked.withGeneration(lockspace.generation()));
      }
    }
    if (ops.size() == 2) {
      unlock(from + BATCH_SIZE);
      return;
    }
    lockspace.commit(
        ops,
        "leaving lockspace " + lockspace.name(),
        () -> {
          updated.forEach((lock, record) ->
              lockspace
                  .cleaner()
                  .onRecordWritten(
                      lock.resource(),
                      record,
                      EntryVersionArithmetic.next(lock.record().version())));
          unlock(from + BATCH_SIZE);
        },
        refused -> {
          if (refused.index() == 1) {
            lockspace.refreshView();
          }
          unlock(from);
        },
        () -> unlock(from));
  }
}
