package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The implementation of {@link Lock}. It stores the lock's local state and a cached copy of its
 * stored record.
 */
final class DefaultLock implements Lock {
  private final DefaultLockspace lockspace;
  private final String resource;
  private final Optional<BlockingCallback> blockingCallback;
  private final CachedStoreEntry<LockRecord> record;
  private final OnDemandStoreWatch watch;
  private final CachedExclusiveLockGrant cachedGrant = new CachedExclusiveLockGrant(this);
  private volatile Optional<LockMode> granted = Optional.empty();

  /**
   * The mode that this node is guaranteed to hold, whether or not the commit in flight has been
   * applied.
   */
  private volatile Optional<LockMode> guaranteedMode = Optional.empty();

  private Optional<LockMode> notifiedMode = Optional.empty();
  private Optional<LockOperationBatch> batch = Optional.empty();
  private final List<CompletableFuture<ValueBlock>> reads = new ArrayList<>();
  private boolean contended;
  private boolean evicting;
  private boolean unlocking;
  private boolean closed;

  DefaultLock(
      DefaultLockspace lockspace, String resource, Optional<BlockingCallback> blockingCallback) {
    this.lockspace = lockspace;
    this.resource = resource;
    this.blockingCallback = blockingCallback;
    String path = lockspace.paths().resource(resource);
    record = new CachedStoreEntry<>(lockspace, path, LockRecordCodec::decode, LockRecord.NEW);
    watch = new OnDemandStoreWatch(lockspace, path, this::onRecordChanged, this::onWatchRegistered);
  }

  @Override
  public String resource() {
    return resource;
  }

  @Override
  public Optional<LockMode> granted() {
    Optional<LockMode> mode = guaranteedMode;
    if (lockspace.terminalOutcome().isPresent()) {
      // The commit that releases the lock may already have granted it to another node.
      return Optional.empty();
    }
    // Check the lease last, so that a stall before this point is detected.
    return hasLease() ? mode : Optional.empty();
  }

  boolean hasLease() {
    return lockspace.standing().hasLease();
  }

  LockOwner owner() {
    return lockspace.owner();
  }

  long millis() {
    return lockspace.millis();
  }

  /**
   * Returns the mode that was last granted. This method does not check whether the lease is valid.
   * A lock that was released but is still cached counts as released.
   */
  Optional<LockMode> mode() {
    return granted;
  }

  @Override
  public CompletableFuture<LockOutcome> convert(LockRequest request) {
    Optional<Grant> own = cachedGrant.convert(request);
    return own.isPresent()
        ? CompletableFuture.completedFuture(new LockOutcome.Granted(own.get()))
        : lockspace.batches().submit(this, request).thenApply(RunOutcome::last);
  }

  @Override
  public void convert(LockRequest request, Consumer<LockOutcome> done) {
    BackgroundTasks.onSuccess(
        convert(request),
        outcome -> lockspace.onLoop(() -> lockspace.runCallback(() -> done.accept(outcome))));
  }

  @Override
  public void cancel() {
    lockspace.onLoop(() -> batch.ifPresent(LockOperationBatch::cancel));
  }

  @Override
  public CompletableFuture<ValueBlock> read() {
    if (lockspace.isEnded()) {
      return CompletableFuture.failedFuture(closedException());
    }
    CompletableFuture<ValueBlock> value = new CompletableFuture<>();
    lockspace.onLoop(() -> {
      // A node that is leaving can no longer catch up, so it might read an outdated value.
      if (closed || lockspace.terminalOutcome().isPresent()) {
        value.completeExceptionally(closedException());
      } else {
        reads.removeIf(CompletableFuture::isDone);
        reads.add(value);
        record.invalidate();
        record.read(() -> value.complete(record.content().value()));
      }
    });
    return value;
  }

  private StoreException closedException() {
    return new StoreException(
        "lock %s of lockspace %s is closed".formatted(resource, lockspace.name()));
  }

  @Override
  public CompletableFuture<LockOutcome> unlock() {
    return unlock(Optional.empty());
  }

  @Override
  public CompletableFuture<LockOutcome> unlock(Bytes value) {
    return unlock(Optional.of(value));
  }

  private CompletableFuture<LockOutcome> unlock(Optional<Bytes> value) {
    Optional<LockOutcome> terminal = lockspace.terminalOutcome();
    if (terminal.isPresent()) {
      return CompletableFuture.completedFuture(terminal.get());
    }
    CompletableFuture<LockOutcome> done = new CompletableFuture<>();
    cachedGrant.beginBypass();
    lockspace.onLoop(() -> unlock(value, done));
    return done;
  }

  private void unlock(Optional<Bytes> value, CompletableFuture<LockOutcome> done) {
    if (batch.isPresent()) {
      CompletableFuture<RunOutcome> first = batch.get().outcome();
      batch.get().cancel();
      BackgroundTasks.onSuccess(first, _ -> unlock(value, done));
      return;
    }
    cachedGrant.endBypass();
    if (closed && !lockspace.isEnded()) {
      done.completeExceptionally(
          new IllegalStateException("lock %s was unlocked".formatted(resource)));
    } else if (value.isPresent()
        && lockspace.terminalOutcome().isEmpty()
        && granted.filter(LockGrantRules::isWriteMode).isEmpty()) {
      done.completeExceptionally(
          new IllegalArgumentException(
              "lock %s is held in mode %s, but writing the value block requires PW or EX"
                  .formatted(resource, granted.orElse(LockMode.NL))));
    } else {
      unlocking = true;
      guaranteedMode = Optional.empty();
      BackgroundTasks.onSuccess(
          lockspace
              .batches()
              .begin(
                  List.of(
                      new LockOperationBatch.Operation(
                          this,
                          new LockRecordOperation.Unlock(value),
                          lockspace.batches().nextRequestId()))),
          outcome -> done.complete(outcome.last()));
    }
  }

  CachedStoreEntry<LockRecord> record() {
    return record;
  }

  /** Reads the records of one or more locks concurrently, and then runs the continuation. */
  static void readAll(List<DefaultLock> locks, Runnable then) {
    int[] remaining = {locks.size()};
    for (DefaultLock lock : locks) {
      lock.record.read(() -> {
        if (--remaining[0] == 0) {
          then.run();
        }
      });
    }
  }

  OnDemandStoreWatch watch() {
    return watch;
  }

  /**
   * Returns the cached grant, which allows the lock to be converted locally, without the event
   * loop.
   */
  CachedExclusiveLockGrant cachedGrant() {
    return cachedGrant;
  }

  /**
   * Returns whether the lock is cached: its user has released it, but its record still shows EX.
   */
  boolean isCached() {
    return granted.filter(LockMode.NL::equals).isPresent()
        && cachedGrant.isRecordedIn(record.content());
  }

  /**
   * Returns the lock record as it would be if this node released its cached grant. The next lock
   * request uses the returned record as its starting point.
   */
  LockRecord recordWithoutCachedGrant() {
    LockRecord now = record.content();
    return isCached()
        ? LockGrantRules.apply(
                now,
                lockspace.owner(),
                lockspace.batches().nextRequestId(),
                new LockRecordOperation.Acquire(LockRequest.to(LockMode.NL)),
                lockspace.wallMillis())
            .record()
        : now;
  }

  /** Updates the cached lock record after this node has committed a change to it. */
  void onCommitted(LockRecord next) {
    LockRecord before = record.content();
    record.onCommitted(next);
    cachedGrant.onCommitted(before, next, record.version());
  }

  /**
   * Sets whether this lock is being evicted from the node's lock cache. Eviction requires a commit,
   * which lowers the mode in the lock record to the mode that is actually in use.
   */
  void setEvicting(boolean value) {
    evicting = value;
    dropWatchIfUnneeded();
  }

  boolean belongsTo(DefaultLockspace other) {
    return lockspace == other;
  }

  boolean isClosed() {
    return closed;
  }

  boolean isBusy() {
    return batch.isPresent();
  }

  /** Returns whether the lock's owner must be notified when the lock blocks other owners. */
  boolean hasBlockingCallback() {
    return blockingCallback.isPresent();
  }

  void beginBatch(LockOperationBatch newBatch) {
    batch = Optional.of(newBatch);
  }

  /**
   * Records that the given request was granted. From now on, this node considers itself to hold the
   * lock in the granted mode.
   *
   * @return the grant to report
   */
  Grant onGranted(Grant grant, long request) {
    setLocalMode(grant.mode());
    notifiedMode = Optional.empty();
    dropWatchIfUnneeded();
    return lockspace.lockCache().isEnabled()
        ? cachedGrant.onGranted(request, grant, record.version())
        : grant;
  }

  /**
   * Re-enables the callback that tells the holder when its lock blocks another owner. Called when
   * the lock has no waiters and this node starts to grant it from the cache.
   */
  void rearmBlockingCallback() {
    notifiedMode = Optional.empty();
  }

  /**
   * Records in memory that this node now holds the lock in the given mode. The stored lock record
   * does not change.
   */
  void setLocalMode(LockMode mode) {
    granted = Optional.of(mode);
    guaranteedMode = granted;
  }

  /**
   * Stops watching the lock record for changes, unless this lock still needs the notifications. A
   * lock with a blocking callback always needs notifications. Other locks need them while this
   * node's request is queued, or while other owners might be waiting for the lock. A holder that
   * watches the record already knows which owners are queued, so it can release the lock in one
   * commit. Watching is cheap in the write modes PW and EX, because only one holder has to be
   * notified.
   */
  private void dropWatchIfUnneeded() {
    if (blockingCallback.isEmpty()
        && !isWriting()
        && !isWaiting()
        && !cachedGrant.isRecordedIn(record.content())) {
      watch.disable();
    }
  }

  private boolean isWriting() {
    return granted.filter(LockGrantRules::isWriteMode).isPresent();
  }

  /** Returns whether other owners were waiting when the lock was last held in PW or EX. */
  boolean isContended() {
    return contended;
  }

  /**
   * Records that a commit is about to change this lock's entry in the cached record.
   *
   * @param next the mode that is held after the commit
   */
  void beforeCommit(LockMode next) {
    guaranteedMode = unlocking ? Optional.empty() : granted.map(next::strongestCommonMode);
    if (isWriting()) {
      contended = LockConflicts.strongestBlockedBy(lockspace.owner(), record.content()).isPresent();
    }
  }

  /** Records that the {@link LockOperationBatch} that was using the lock has ended. */
  void finishBatch() {
    batch = Optional.empty();
    guaranteedMode = unlocking ? Optional.empty() : granted;
    dropWatchIfUnneeded();
    if (record.isFresh()) {
      lockspace.lockCache().evaluate(this);
    }
  }

  void close() {
    closed = true;
    lockspace.lockCache().forget(this);
    granted = Optional.empty();
    guaranteedMode = Optional.empty();
    watch.disable();
    reads.forEach(value -> value.completeExceptionally(closedException()));
  }

  private void onRecordChanged() {
    record.onChanged();
    evaluateOrReread();
  }

  private void onWatchRegistered() {
    if (!isCommitting()) {
      record.invalidate();
      evaluateOrReread();
    }
  }

  /**
   * Calls {@link #evaluateRecord} if the cached lock record is up to date. If the cached record is
   * outdated and this lock needs a current one, this method rereads the record first.
   */
  void evaluateOrReread() {
    if (isCommitting() || closed) {
      return;
    }
    if (record.isFresh()) {
      evaluateRecord();
    } else if (needsFreshRecord()) {
      record.read(this::evaluateOrReread);
    }
  }

  boolean isCommitting() {
    return evicting || (batch.isPresent() && batch.get().isCommitting(this));
  }

  private boolean needsFreshRecord() {
    boolean mayBlock =
        blockingCallback.isPresent()
            && granted.isPresent()
            && granted.get() != LockMode.NL
            && notifiedMode.filter(LockMode.EX::equals).isEmpty();
    boolean mayBeWaitedFor = blockingCallback.isEmpty() && isWriting() && watch.isEnabled();
    return isWaiting() || mayBlock || mayBeWaitedFor || cachedGrant.isRecordedIn(record.content());
  }

  private boolean isWaiting() {
    return batch.isPresent() && batch.get().waitsFor(this);
  }

  /**
   * Rereads the lock record. Called when change notifications might have been missed, for example
   * after the connection to the store was lost.
   */
  void refresh() {
    record.invalidate();
    evaluateOrReread();
  }

  /**
   * Checks the cached lock record, and as needed completes a granted request, updates the lock
   * cache and runs the blocking callback. Does nothing while grants are suspended, for example
   * during recovery.
   */
  void evaluateRecord() {
    if (closed || !record.isFresh() || !lockspace.mayDeliver(record.content())) {
      return;
    }
    batch.ifPresent(current -> current.checkGranted(this));
    if (!closed) {
      lockspace.lockCache().evaluate(this);
      if (blockingCallback.isPresent()) {
        notifyBlocking();
      }
    }
  }

  private void notifyBlocking() {
    Optional<Entry> entry = record.content().entryOf(lockspace.owner());
    if (entry.isEmpty()
        || !(entry.get().state() instanceof State.Granted(LockMode mode))
        || !granted.equals(Optional.of(mode))) {
      return;
    }
    LockConflicts.strongestBlockedBy(lockspace.owner(), record.content())
        .map(LockConflicts.WaitingRequest::mode)
        .filter(wanted -> notifiedMode.isEmpty() || wanted.compareTo(notifiedMode.get()) > 0)
        .ifPresent(wanted -> {
          notifiedMode = Optional.of(wanted);
          lockspace.runCallback(() -> blockingCallback.get().blocking(wanted));
        });
  }
}
