package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The procedure that releases all locks of a member that is leaving the lockspace, in batches. */
final class LockspaceLeaveProcedure {
  private static final int BATCH = 32;

  private final DefaultLockspace member;
  private final List<DefaultLock> locks;
  private final Runnable done;

  LockspaceLeaveProcedure(DefaultLockspace member, List<DefaultLock> locks, Runnable done) {
    this.member = member;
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
      member.whenReady(() -> read(from, locks.subList(from, Math.min(locks.size(), from + BATCH))));
    }
  }

  private void read(int from, List<DefaultLock> batch) {
    batch.forEach(lock -> lock.record().invalidate());
    DefaultLock.readAll(batch, () -> member.whenReady(() -> commit(from, batch)));
  }

  private void commit(int from, List<DefaultLock> batch) {
    List<StoreOp> ops = new ArrayList<>();
    Map<DefaultLock, LockRecord> left = new LinkedHashMap<>();
    ops.add(member.standing().check());
    ops.add(member.viewCheck());
    for (DefaultLock lock : batch) {
      LockRecord record = lock.record().content();
      LockRecord without =
          LockGrantRules.apply(
                  record,
                  member.owner(),
                  member.runs().next(),
                  new LockRecordOperation.Unlock(Optional.empty()),
                  member.wallMillis())
              .record();
      if (!without.equals(record)) {
        ops.add(LockCommitPlan.write(lock.record(), without.at(member.generation())));
        left.put(lock, without.at(member.generation()));
      }
    }
    if (ops.size() == 2) {
      unlock(from + BATCH);
      return;
    }
    member.commit(
        ops,
        "leaving lockspace " + member.name(),
        () -> {
          left.forEach((lock, record) ->
              member
                  .sweep()
                  .wrote(
                      lock.resource(),
                      record,
                      EntryVersionArithmetic.next(lock.record().version())));
          unlock(from + BATCH);
        },
        refused -> {
          if (refused.index() == 1) {
            member.viewMoved();
          }
          unlock(from);
        },
        () -> unlock(from));
  }
}
