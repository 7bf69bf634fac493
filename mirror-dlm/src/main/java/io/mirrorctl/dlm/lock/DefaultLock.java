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
 * The implementation of {@link Lock}, which holds this node's state of a lock and its cached copy
 * of the resource's record.
 */
final class DefaultLock implements Lock {
  private final DefaultLockspace member;
  private final String resource;
  private final Optional<BlockingCallback> blocking;
  private final CachedStoreEntry<LockRecord> record;
  private final OnDemandStoreWatch watching;
  private final CachedExclusiveLockGrant kept = new CachedExclusiveLockGrant(this);
  private volatile Optional<LockMode> granted = Optional.empty();

  /**
   * The mode that this node is guaranteed to hold, whether or not the commit in flight has been
   * applied.
   */
  private volatile Optional<LockMode> guaranteedMode = Optional.empty();

  private Optional<LockMode> notifiedMode = Optional.empty();
  private Optional<LockOperationBatch> run = Optional.empty();
  private final List<CompletableFuture<ValueBlock>> reads = new ArrayList<>();
  private boolean contended;
  private boolean givesBack;
  private boolean unlocking;
  private boolean closed;

  DefaultLock(DefaultLockspace member, String resource, Optional<BlockingCallback> blocking) {
    this.member = member;
    this.resource = resource;
    this.blocking = blocking;
    String path = member.paths().resource(resource);
    record = new CachedStoreEntry<>(member, path, LockRecordCodec::decode, LockRecord.NEW);
    watching = new OnDemandStoreWatch(member, path, this::changed, this::watchIsInPlace);
  }

  @Override
  public String resource() {
    return resource;
  }

  @Override
  public Optional<LockMode> granted() {
    Optional<LockMode> mode = guaranteedMode;
    if (member.over().isPresent()) {
      // The commit that releases the lock may already have granted it to another node.
      return Optional.empty();
    }
    // Check the lease last, so that a stall before this point is detected.
    return hasLease() ? mode : Optional.empty();
  }

  boolean hasLease() {
    return member.standing().hasLease();
  }

  LockOwner owner() {
    return member.owner();
  }

  long millis() {
    return member.millis();
  }

  /**
   * Returns the mode that was last granted. The result ignores the lease and any mode that the node
   * has cached.
   */
  Optional<LockMode> mode() {
    return granted;
  }

  @Override
  public CompletableFuture<LockOutcome> convert(LockRequest request) {
    Optional<Grant> own = kept.convert(request);
    return own.isPresent()
        ? CompletableFuture.completedFuture(new LockOutcome.Granted(own.get()))
        : member.runs().ask(this, request).thenApply(RunOutcome::last);
  }

  @Override
  public void convert(LockRequest request, Consumer<LockOutcome> done) {
    BackgroundTasks.onSuccess(
        convert(request),
        outcome -> member.onLoop(() -> member.runCallback(() -> done.accept(outcome))));
  }

  @Override
  public void cancel() {
    member.onLoop(() -> run.ifPresent(LockOperationBatch::cancel));
  }

  @Override
  public CompletableFuture<ValueBlock> read() {
    if (member.isEnded()) {
      return CompletableFuture.failedFuture(over());
    }
    CompletableFuture<ValueBlock> value = new CompletableFuture<>();
    member.onLoop(() -> {
      if (closed || member.isEnded()) {
        value.completeExceptionally(over());
      } else {
        reads.removeIf(CompletableFuture::isDone);
        reads.add(value);
        record.invalidate();
        record.read(() -> value.complete(record.content().value()));
      }
    });
    return value;
  }

  private StoreException over() {
    return new StoreException(
        "lock %s of lockspace %s is closed".formatted(resource, member.name()));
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
    Optional<LockOutcome> over = member.over();
    if (over.isPresent()) {
      return CompletableFuture.completedFuture(over.get());
    }
    CompletableFuture<LockOutcome> done = new CompletableFuture<>();
    kept.leave();
    member.onLoop(() -> unlock(value, done));
    return done;
  }

  private void unlock(Optional<Bytes> value, CompletableFuture<LockOutcome> done) {
    if (run.isPresent()) {
      CompletableFuture<RunOutcome> first = run.get().outcome();
      run.get().cancel();
      BackgroundTasks.onSuccess(first, _ -> unlock(value, done));
      return;
    }
    kept.arrived();
    if (closed && !member.isEnded()) {
      done.completeExceptionally(
          new IllegalStateException("lock %s was unlocked".formatted(resource)));
    } else if (value.isPresent()
        && member.over().isEmpty()
        && granted.filter(LockGrantRules::isWriting).isEmpty()) {
      done.completeExceptionally(
          new IllegalArgumentException(
              "lock %s is held in mode %s, but writing the value block requires PW or EX"
                  .formatted(resource, granted.orElse(LockMode.NL))));
    } else {
      unlocking = true;
      guaranteedMode = Optional.empty();
      BackgroundTasks.onSuccess(
          member
              .runs()
              .begin(
                  List.of(
                      new LockOperationBatch.Work(
                          this, new LockRecordOperation.Unlock(value), member.runs().next()))),
          outcome -> done.complete(outcome.last()));
    }
  }

  CachedStoreEntry<LockRecord> record() {
    return record;
  }

  /** Reads the records of one or more locks concurrently, and then runs the continuation. */
  static void readAll(List<DefaultLock> locks, Runnable then) {
    int[] left = {locks.size()};
    for (DefaultLock lock : locks) {
      lock.record.read(() -> {
        if (--left[0] == 0) {
          then.run();
        }
      });
    }
  }

  OnDemandStoreWatch watching() {
    return watching;
  }

  /**
   * Returns the cached grant, which allows the lock to be converted locally, without the event
   * loop.
   */
  CachedExclusiveLockGrant kept() {
    return kept;
  }

  /**
   * Returns whether the lock is cached: its user has released it, but its record still shows EX.
   */
  boolean isKept() {
    return granted.filter(LockMode.NL::equals).isPresent() && kept.isIn(record.content());
  }

  /**
   * Returns the lock record as it would be if this node had not cached the lock. The next lock
   * request uses the returned record as its starting point.
   */
  LockRecord recordWithoutCachedGrant() {
    LockRecord now = record.content();
    return isKept()
        ? LockGrantRules.apply(
                now,
                member.owner(),
                member.runs().next(),
                new LockRecordOperation.Acquire(LockRequest.to(LockMode.NL)),
                member.wallMillis())
            .record()
        : now;
  }

  /** Updates the cached lock record after this node has committed a change to it. */
  void wrote(LockRecord next) {
    LockRecord before = record.content();
    record.wrote(next);
    kept.wrote(before, next, record.version());
  }

  /**
   * Sets whether this lock is being evicted from the node's lock cache. Eviction takes a commit, which lowers the mode in the lock record to the mode
   * that is actually in use.
   */
  void givesBack(boolean now) {
    givesBack = now;
    dropWatchIfUnneeded();
  }

  boolean isOf(DefaultLockspace other) {
    return member == other;
  }

  boolean isClosed() {
    return closed;
  }

  boolean isBusy() {
    return run.isPresent();
  }

  /** Returns whether the lock's owner must be notified when the lock blocks other owners. */
  boolean hasBlockingCallback() {
    return blocking.isPresent();
  }

  void begin(LockOperationBatch begun) {
    run = Optional.of(begun);
  }

  /**
   * Records that the given request was granted. From now on, this node considers itself to hold the
   * lock in the granted mode.
   *
   * @return the grant to report
   */
  Grant holds(Grant grant, long request) {
    uses(grant.mode());
    notifiedMode = Optional.empty();
    dropWatchIfUnneeded();
    return member.keptLocks().isBegun() ? kept.granted(request, grant, record.version()) : grant;
  }

  /**
   * Re-enables the callback that tells the holder when its lock blocks another owner. This method
   * is called when the lock has no waiters and will next be granted directly, without the event
   * loop.
   */
  void rearmBlockingCallback() {
    notifiedMode = Optional.empty();
  }

  /**
   * Records in memory that this node now holds the lock in the given mode. The stored lock record
   * does not change.
   */
  void uses(LockMode mode) {
    granted = Optional.of(mode);
    guaranteedMode = granted;
  }

  /**
   * Stops watching the lock record for changes, unless this lock still needs the notifications. A
   * lock with a blocking callback always needs them. A lock also needs notifications while its
   * request is queued, or while other owners may be waiting for it. A holder that watches the
   * record already knows which owners are queued, so it can release the lock in one commit.
   * Watching is cheap in the write modes PW and EX, which have only one holder to notify.
   */
  private void dropWatchIfUnneeded() {
    if (blocking.isEmpty() && !isWriting() && !waits() && !kept.isIn(record.content())) {
      watching.drop();
    }
  }

  private boolean isWriting() {
    return granted.filter(LockGrantRules::isWriting).isPresent();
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
  void changes(LockMode next) {
    guaranteedMode = unlocking ? Optional.empty() : granted.map(next::common);
    if (isWriting()) {
      contended = LockConflicts.strongestBlockedBy(member.owner(), record.content()).isPresent();
    }
  }

  /** Records that the {@link LockOperationBatch} that was using the lock has ended. */
  void finish() {
    run = Optional.empty();
    guaranteedMode = unlocking ? Optional.empty() : granted;
    dropWatchIfUnneeded();
    if (record.isFresh()) {
      member.keptLocks().evaluate(this);
    }
  }

  void close() {
    closed = true;
    member.keptLocks().forget(this);
    granted = Optional.empty();
    guaranteedMode = Optional.empty();
    watching.drop();
    reads.forEach(value -> value.completeExceptionally(over()));
  }

  private void changed() {
    record.changed();
    follow();
  }

  private void watchIsInPlace() {
    if (!isCommitting()) {
      record.invalidate();
      follow();
    }
  }

  /**
   * Acts on the cached lock record if it is up to date, for example by completing a granted
   * request. If the cached record is outdated and this lock depends on it, this method rereads the
   * record first.
   */
  void follow() {
    if (isCommitting() || closed) {
      return;
    }
    if (record.isFresh()) {
      evaluateRecord();
    } else if (needsFreshRecord()) {
      record.read(this::follow);
    }
  }

  boolean isCommitting() {
    return givesBack || (run.isPresent() && run.get().isCommitting(this));
  }

  private boolean needsFreshRecord() {
    boolean mayBlock =
        blocking.isPresent()
            && granted.isPresent()
            && granted.get() != LockMode.NL
            && notifiedMode.filter(LockMode.EX::equals).isEmpty();
    boolean mayBeWaitedFor = blocking.isEmpty() && isWriting() && watching.isEnabled();
    return waits() || mayBlock || mayBeWaitedFor || kept.isIn(record.content());
  }

  private boolean waits() {
    return run.isPresent() && run.get().waitsFor(this);
  }

  /**
   * Rereads the record because changes may not have been reported, for example after the connection
   * was lost.
   */
  void refresh() {
    record.invalidate();
    follow();
  }

  /**
   * Reacts to the cached lock record: reports a request that was granted, updates the lock cache
   * and runs the blocking callback. Does nothing while the lockspace is not delivering grants, for
   * example during recovery.
   */
  void evaluateRecord() {
    if (closed || !record.isFresh() || !member.mayDeliver(record.content())) {
      return;
    }
    run.ifPresent(current -> current.checkGranted(this));
    if (!closed) {
      member.keptLocks().evaluate(this);
      if (blocking.isPresent()) {
        notifyBlocking();
      }
    }
  }

  private void notifyBlocking() {
    Optional<Entry> entry = record.content().of(member.owner());
    if (entry.isEmpty()
        || !(entry.get().state() instanceof State.Granted(LockMode mode))
        || !granted.equals(Optional.of(mode))) {
      return;
    }
    LockConflicts.strongestBlockedBy(member.owner(), record.content())
        .map(LockConflicts.Wanted::mode)
        .filter(wanted -> notifiedMode.isEmpty() || wanted.compareTo(notifiedMode.get()) > 0)
        .ifPresent(wanted -> {
          notifiedMode = Optional.of(wanted);
          member.runCallback(() -> blocking.get().blocking(wanted));
        });
  }
}
