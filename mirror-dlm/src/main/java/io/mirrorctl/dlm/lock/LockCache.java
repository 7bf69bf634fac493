package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The cache of locks that this node keeps after their users have released them. The cache is used
 * only if caching was enabled ({@link Lockspace#keepLocks}). The record of a cached lock keeps
 * showing EX, so no other node can acquire the lock. If another node wants a cached lock, that node
 * queues as it would for any held lock. When another node queues, this node evicts the lock from its cache: it
 * updates the lock record to show the mode that is actually in use. This node also evicts a cached lock that it has not acquired for some time.
 */
final class LockCache {
  /**
   * The maximum number of cached locks. The number is limited because each cached lock needs a
   * ZooKeeper watch.
   */
  static final int MAX_CACHED_LOCKS = 1000;

  private final DefaultLockspace member;
  private final Set<DefaultLock> kept = new LinkedHashSet<>();
  private final Set<DefaultLock> due = new LinkedHashSet<>();
  private Optional<Loop.Timer> timer = Optional.empty();
  private boolean begun;
  private boolean committing;

  LockCache(DefaultLockspace member) {
    this.member = member;
  }

  void begin() {
    begun = true;
  }

  boolean isBegun() {
    return begun;
  }

  /** Returns whether the grant for the given request may be cached. */
  boolean mayKeep(DefaultLock lock, LockRequest request) {
    CachedStoreEntry<LockRecord> record = lock.record();
    return begun
        && request.mode() == LockMode.EX
        && lock.kept().wouldBeReacquired(record.content(), record.version());
  }

  /**
   * Stops all cached locks from changing their mode locally, that is, without a commit to the
   * store. Local mode changes are allowed again only after the lock records have been rechecked.
   */
  void close() {
    kept.forEach(lock -> lock.kept().close());
  }

  void stop() {
    close();
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
    begun = false;
  }

  /** Evaluates a lock after its record has been reread or its request has completed. */
  void evaluate(DefaultLock lock) {
    if (!begun || lock.isCommitting()) {
      return; // The commit in flight may release the lock.
    }
    CachedExclusiveLockGrant grant = lock.kept();
    LockRecord record = lock.record().content();
    if (!grant.isIn(record)) {
      forget(lock);
      return;
    }
    kept.add(lock);
    arm();
    if (record.entries().stream().anyMatch(entry -> entry.state().wantedMode().isPresent())) {
      grant.close();
      if (hasProbingWaiter(record)) {
        giveBack(lock);
      }
      giveBackIfKept(lock);
    } else if (!mayOpen(lock, record)) {
      grant.close();
    } else if (!member.sweep().allMembersUseNumbers()) {
      // A node of the first release treats a cached lock as being in use, and restarts the
      // numbering of its grants.
      grant.close();
      member.sweep().reserveNumbers();
      giveBackIfKept(lock);
    } else if (grant.open(
        member.number(lock.record().version()), member.generation(), record.value())) {
      lock.rearmBlockingCallback();
    } else {
      grant.close();
      member.sweep().reserveNumbers();
    }
  }

  /**
   * Removes a lock from the cache. Used when the lock has been closed, or when its record shows
   * that the lock is not cached.
   */
  void forget(DefaultLock lock) {
    lock.kept().close();
    kept.remove(lock);
    due.remove(lock);
  }

  private void giveBackIfKept(DefaultLock lock) {
    if (lock.isKept()) {
      giveBack(lock);
    }
  }

  /**
   * Returns whether another owner has queued a request only to find out whether the lock is in use.
   */
  private static boolean hasProbingWaiter(LockRecord record) {
    return record.entries().stream()
        .anyMatch(entry ->
            entry.state().wantedMode().isPresent()
                && LockRequestIdFlags.hasNoWaitFlag(entry.request()));
  }

  /**
   * Returns whether this node may change the lock's mode in memory, without a commit to the store.
   * A commit is required if the lock has a nonzero value block or if an owner has attached a note.
   * Without a commit, other nodes would miss changes to the value or the notes. The commit also
   * keeps the value valid if a node releases the lock and then dies.
   */
  private boolean mayOpen(DefaultLock lock, LockRecord record) {
    boolean plain =
        record.value().content().equals(ValueBlock.ZERO.content())
            && record.entries().stream().map(Entry::note).allMatch(note -> note.size() == 0);
    return begun
        && member.isWorking()
        && plain
        && !lock.isBusy()
        && lock.kept().isReacquired()
        && lock.watching().isActive()
        && kept.size() <= MAX_CACHED_LOCKS;
  }

  private void arm() {
    if (timer.isEmpty()) {
      timer =
          Optional.of(
              member
                  .loop()
                  .after(
                      CachedExclusiveLockGrant.REUSE_WINDOW,
                      () -> member.guarded(this::evictIdleLocks)));
    }
  }

  /** Releases the cached locks that have not been used for a while. */
  private void evictIdleLocks() {
    timer = Optional.empty();
    for (DefaultLock lock : List.copyOf(kept)) {
      if (!lock.kept().isIn(lock.record().content())) {
        forget(lock);
      } else if (lock.kept().isIdle()) {
        giveBack(lock);
      }
    }
    if (!kept.isEmpty()) {
      arm();
    }
  }

  private void giveBack(DefaultLock lock) {
    due.add(lock);
    if (!committing) {
      committing = true;
      member.whenReady(this::commit);
    }
  }

  private void commit() {
    List<LockOperationBatch.Work> works = new ArrayList<>();
    for (DefaultLock lock : List.copyOf(due)) {
      if (works.size() < LockOperationBatch.MAX_RECORDS_PER_COMMIT) {
        due.remove(lock);
        lock.kept().close();
        if (member.isWorking()
            && !lock.isCommitting()
            && lock.kept().isIn(lock.record().content())) {
          LockMode inUse = lock.isKept() ? LockMode.NL : LockMode.EX;
          var ask = new LockRecordOperation.Acquire(LockRequest.to(inUse));
          works.add(new LockOperationBatch.Work(lock, ask, member.runs().next()));
        }
      }
    }
    if (works.isEmpty()) {
      committing = false;
      return;
    }
    LockCommitPlan attempt = new LockCommitPlan(member, works);
    works.forEach(work -> work.lock().givesBack(true));
    member.commit(
        attempt.ops(),
        "releasing cached locks",
        () -> {
          attempt.wrote();
          works.forEach(work -> work.lock().kept().recordReturned());
          over(works);
        },
        refused -> {
          if (refused.index() == 1) {
            member.viewMoved();
          }
          doubt(works);
        },
        () -> doubt(works));
  }

  private void doubt(List<LockOperationBatch.Work> works) {
    works.forEach(work -> work.lock().record().invalidate());
    over(works);
  }

  private void over(List<LockOperationBatch.Work> works) {
    committing = false;
    for (LockOperationBatch.Work work : works) {
      work.lock().givesBack(false);
      work.lock().follow();
    }
    due.stream().findFirst().ifPresent(this::giveBack);
  }
}
