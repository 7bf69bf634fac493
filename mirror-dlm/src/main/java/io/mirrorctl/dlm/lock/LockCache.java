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
 * showing EX, so no other node can acquire the lock. Another node that requests a cached lock is
 * queued, just as for any other held lock. This node then evicts the lock from the cache by
 * updating the lock record to show the mode that is actually in use. This node also evicts a cached
 * lock that it has not acquired for some time.
 */
final class LockCache {
  /**
   * The maximum number of cached locks. The number is limited because each cached lock needs a
   * ZooKeeper watch.
   */
  static final int MAX_CACHED_LOCKS = 1000;

  private final DefaultLockspace lockspace;
  private final Set<DefaultLock> cached = new LinkedHashSet<>();
  private final Set<DefaultLock> pendingEvictions = new LinkedHashSet<>();
  private Optional<Loop.Timer> timer = Optional.empty();
  private boolean enabled;
  private boolean committing;

  LockCache(DefaultLockspace lockspace) {
    this.lockspace = lockspace;
  }

  void enable() {
    enabled = true;
  }

  boolean isEnabled() {
    return enabled;
  }

  /** Returns whether the grant for the given request is eligible for caching. */
  boolean isCacheable(DefaultLock lock, LockRequest request) {
    CachedStoreEntry<LockRecord> record = lock.record();
    return enabled
        && request.mode() == LockMode.EX
        && lock.cachedGrant().wouldBeReacquired(record.content(), record.version());
  }

  /**
   * Stops all cached locks from changing their mode locally, that is, without a commit to the
   * store. Local mode changes are allowed again only after the lock records have been rechecked.
   */
  void suspendLocalGrants() {
    cached.forEach(lock -> lock.cachedGrant().close());
  }

  void stop() {
    suspendLocalGrants();
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
    enabled = false;
  }

  /**
   * Decides whether a lock can be granted from the cache or must be evicted. Called after the
   * lock's record has been reread or its request has completed.
   */
  void evaluate(DefaultLock lock) {
    if (!enabled || lock.isCommitting()) {
      return; // The commit in flight may release the lock.
    }
    CachedExclusiveLockGrant grant = lock.cachedGrant();
    LockRecord record = lock.record().content();
    if (!grant.isRecordedIn(record)) {
      forget(lock);
      return;
    }
    cached.add(lock);
    scheduleIdleCheck();
    if (record.entries().stream().anyMatch(entry -> entry.state().wantedMode().isPresent())) {
      grant.close();
      if (hasProbingWaiter(record)) {
        evict(lock);
      }
      evictIfUnused(lock);
    } else if (!canGrantLocally(lock, record)) {
      grant.close();
    } else if (grant.open(
        lockspace.grantNumber(lock.record().version()), lockspace.generation(), record.value())) {
      lock.rearmBlockingCallback();
    } else {
      grant.close();
      lockspace.cleaner().reserveGrantNumbers();
    }
  }

  /**
   * Removes a lock from the cache. Used when the lock has been closed, or when its record shows
   * that the lock is not cached.
   */
  void forget(DefaultLock lock) {
    lock.cachedGrant().close();
    cached.remove(lock);
    pendingEvictions.remove(lock);
  }

  private void evictIfUnused(DefaultLock lock) {
    if (lock.isCached()) {
      evict(lock);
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
   * Returns whether this node is allowed to change the lock's mode in memory, without a commit to
   * the store. A commit is required if the lock has a nonzero value block or if an owner has
   * attached data for others to read. Without a commit, other nodes would not see changes to the
   * value block or the attached data. Nor would they see that the lock was released, so they would
   * invalidate the value block if this node later died.
   */
  private boolean canGrantLocally(DefaultLock lock, LockRecord record) {
    boolean plain =
        record.value().content().equals(ValueBlock.ZERO.content())
            && record.entries().stream().map(Entry::note).allMatch(note -> note.size() == 0);
    return enabled
        && lockspace.canGrant()
        && plain
        && !lock.isBusy()
        && lock.cachedGrant().isReacquired()
        && lock.watch().isActive()
        && cached.size() <= MAX_CACHED_LOCKS;
  }

  private void scheduleIdleCheck() {
    if (timer.isEmpty()) {
      timer =
          Optional.of(
              lockspace
                  .loop()
                  .after(
                      CachedExclusiveLockGrant.REUSE_WINDOW,
                      () -> lockspace.runUnlessEnded(this::evictIdleLocks)));
    }
  }

  /** Releases the cached locks that have not been used for a while. */
  private void evictIdleLocks() {
    timer = Optional.empty();
    for (DefaultLock lock : List.copyOf(cached)) {
      if (!lock.cachedGrant().isRecordedIn(lock.record().content())) {
        forget(lock);
      } else if (lock.cachedGrant().isIdle()) {
        evict(lock);
      }
    }
    if (!cached.isEmpty()) {
      scheduleIdleCheck();
    }
  }

  private void evict(DefaultLock lock) {
    pendingEvictions.add(lock);
    if (!committing) {
      committing = true;
      lockspace.whenReady(this::commit);
    }
  }

  private void commit() {
    List<LockOperationBatch.Operation> operations = new ArrayList<>();
    for (DefaultLock lock : List.copyOf(pendingEvictions)) {
      if (operations.size() < LockOperationBatch.MAX_RECORDS_PER_COMMIT) {
        pendingEvictions.remove(lock);
        lock.cachedGrant().close();
        if (lockspace.canGrant()
            && !lock.isCommitting()
            && lock.cachedGrant().isRecordedIn(lock.record().content())) {
          LockMode inUse = lock.isCached() ? LockMode.NL : LockMode.EX;
          var acquire = new LockRecordOperation.Acquire(LockRequest.to(inUse));
          operations.add(
              new LockOperationBatch.Operation(lock, acquire, lockspace.batches().nextRequestId()));
        }
      }
    }
    if (operations.isEmpty()) {
      committing = false;
      return;
    }
    LockCommitPlan plan = new LockCommitPlan(lockspace, operations);
    operations.forEach(operation -> operation.lock().setEvicting(true));
    lockspace.commit(
        plan.ops(),
        "releasing cached locks",
        () -> {
          plan.onCommitted();
          operations.forEach(operation -> operation.lock().cachedGrant().onEvicted());
          finishEviction(operations);
        },
        refused -> {
          if (refused.index() == 1) {
            lockspace.refreshView();
          }
          invalidateAndFinish(operations);
        },
        () -> invalidateAndFinish(operations));
  }

  private void invalidateAndFinish(List<LockOperationBatch.Operation> operations) {
    operations.forEach(operation -> operation.lock().record().invalidate());
    finishEviction(operations);
  }

  private void finishEviction(List<LockOperationBatch.Operation> operations) {
    committing = false;
    for (LockOperationBatch.Operation operation : operations) {
      operation.lock().setEvicting(false);
      operation.lock().evaluateOrReread();
    }
    pendingEvictions.stream().findFirst().ifPresent(this::evict);
  }
}
