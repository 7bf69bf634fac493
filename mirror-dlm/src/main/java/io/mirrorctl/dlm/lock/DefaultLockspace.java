package io.mirrorctl.dlm.lock;

import com.google.common.base.Preconditions;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.random.RandomGenerator;

/**
 * The implementation of {@link Lockspace}, which coordinates all activity of one lockspace on one
 * node. All of that activity runs on the node's event loop.
 */
final class DefaultLockspace extends EventLoopComponent implements Lockspace {

  private enum State {
    JOINING,
    MEMBER,
    LEAVING,
    LEFT,
    HALTED
  }

  private final Node node;
  private final LockspaceZnodePaths paths;
  private final LockspaceListener listener;
  private final LockspaceViewTracker viewTracker;
  private final LockRecordCleaner cleaner;
  private final LockCache lockCache = new LockCache(this);
  private final Map<String, DefaultLock> locks = new LinkedHashMap<>();
  private final ActiveLockBatches batches = new ActiveLockBatches(this);
  private final List<Runnable> parked = new ArrayList<>();
  private final List<CompletableFuture<LeaveOutcome>> pendingViewChanges = new ArrayList<>();
  private final CompletableFuture<JoinOutcome> joinOutcome = new CompletableFuture<>();
  private volatile State state = State.JOINING;
  private volatile LockOwner owner;
  private volatile String haltReason = "";
  private volatile LockspaceView view = new LockspaceView(0, List.of());
  private boolean connected = true;

  DefaultLockspace(Node node, String name, LockspaceSettings settings, LockspaceListener listener) {
    super(node.loop());
    this.node = node;
    this.paths = new LockspaceZnodePaths(name);
    this.listener = listener;
    this.owner = new LockOwner(0, node.standing().incarnation());
    this.viewTracker = new LockspaceViewTracker(this, listener, settings);
    this.cleaner = new LockRecordCleaner(this, viewTracker);
  }

  CompletableFuture<JoinOutcome> join(LockspaceSettings settings) {
    // If the listener threw an exception on the loop, the join would never complete.
    boolean takesOver = listener.takesOver();
    onLoop(() -> {
      node.store().onSession(event -> runUnlessEnded(() -> onSessionEvent(event)));
      viewTracker.start();
      new LockspaceJoinProcedure(this, viewTracker, settings, takesOver).start();
    });
    return joinOutcome;
  }

  // Methods for callers.

  @Override
  public String name() {
    return paths.lockspace();
  }

  @Override
  public int slot() {
    return owner.slot();
  }

  @Override
  public boolean isOver() {
    return isEnded();
  }

  @Override
  public LockspaceView view() {
    return view;
  }

  @Override
  public Lock lock(String resource) {
    return open(resource, Optional.empty());
  }

  @Override
  public Lock lock(String resource, BlockingCallback blocking) {
    return open(resource, Optional.of(blocking));
  }

  private DefaultLock open(String resource, Optional<BlockingCallback> blocking) {
    LockspaceZnodePaths.checkName(resource);
    DefaultLock lock = new DefaultLock(this, resource, blocking);
    synchronized (locks) {
      if (locks.putIfAbsent(resource, lock) != null) {
        throw new IllegalStateException(
            "lockspace %s: this node already has a lock on %s".formatted(name(), resource));
      }
    }
    return lock;
  }

  @Override
  public CompletableFuture<RunOutcome> run(List<Step> steps) {
    return batches.submit(steps);
  }

  /**
   * Returns the outcome that every request gets after this member has left or halted. Returns empty
   * if this member is still active.
   */
  Optional<LockOutcome> terminalOutcome() {
    return switch (state) {
      case JOINING, MEMBER -> Optional.empty();
      case LEAVING, LEFT -> Optional.of(new LockOutcome.Left());
      case HALTED -> Optional.of(new LockOutcome.Halted(haltReason));
    };
  }

  @Override
  public CompletableFuture<LeaveOutcome> leave(Leaving how) {
    CompletableFuture<LeaveOutcome> outcome = new CompletableFuture<>();
    // Caching of locks stops permanently, because no lock is granted after this call.
    forEachLock(lock -> lock.cachedGrant().beginBypass());
    onLoopUnlessEnded(() -> {
      if (tryBeginViewChange(outcome)) {
        state = State.LEAVING;
        batches.abandonAll(new LockOutcome.Left(), () -> releaseLocks(how, outcome));
      }
    });
    return outcome;
  }

  private void releaseLocks(Leaving how, CompletableFuture<LeaveOutcome> outcome) {
    new LockspaceLeaveProcedure(
            this, allLocks(), () -> cleaner.finish(() -> vacateSlot(how, outcome)))
        .start();
  }

  private void vacateSlot(Leaving how, CompletableFuture<LeaveOutcome> outcome) {
    long incarnation = owner.incarnation();
    new LockspaceViewUpdate(
            this,
            viewTracker,
            current ->
                current.slotOf(incarnation).isPresent()
                    ? Optional.of(current.afterLeave(owner.slot(), how))
                    : Optional.empty(),
            current -> {
              if (how == Leaving.CLEAN && waitsForTakeover(current)) {
                onMembershipRevoked("%s was purged while it was leaving".formatted(owner));
              } else {
                stop(State.LEFT);
                outcome.complete(new LeaveOutcome.Done(current.generation()));
                List.copyOf(pendingViewChanges)
                    .forEach(change -> change.complete(new LeaveOutcome.Left()));
              }
            })
        .start();
  }

  private boolean waitsForTakeover(LockspaceMembershipRecord current) {
    return current.slots().get(owner.slot()) instanceof SlotState.NeedsTakeover gone
        && gone.incarnation() == owner.incarnation();
  }

  @Override
  public CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed) {
    zeroed.forEach(LockspaceZnodePaths::checkName);
    Preconditions.checkArgument(
        zeroed.size() <= LockOperationBatch.MAX_RECORDS_PER_COMMIT,
        "at most %s value blocks fit into one commit, not %s",
        LockOperationBatch.MAX_RECORDS_PER_COMMIT,
        zeroed.size());
    Preconditions.checkElementIndex(slot, view.slots().size(), "slot");
    return changeView(
        current ->
            current.slots().get(slot) instanceof SlotState.NeedsTakeover gone
                    && gone.generation() == generation
                ? Optional.of(current.withSlotFreed(slot))
                : Optional.empty(),
        zeroed);
  }

  /**
   * Changes the lockspace's view on behalf of this member.
   *
   * @param next computes the new view, as in {@link LockspaceViewUpdate}
   * @param zeroed resources whose value blocks become zero and valid in the same commit
   */
  private CompletableFuture<LeaveOutcome> changeView(
      Function<LockspaceMembershipRecord, Optional<LockspaceMembershipRecord>> next,
      Set<String> zeroed) {
    CompletableFuture<LeaveOutcome> outcome = new CompletableFuture<>();
    onLoopUnlessEnded(() -> {
      if (tryBeginViewChange(outcome)) {
        new LockspaceViewUpdate(
                this,
                viewTracker,
                next,
                current ->
                    loop()
                        .execute(
                            () -> outcome.complete(new LeaveOutcome.Done(current.generation()))))
            .zeroing(zeroed)
            .start();
      }
    });
    return outcome;
  }

  @Override
  public CompletableFuture<Void> catchUp() {
    return changeView(Optional::of, Set.of()).thenApply(_ -> null);
  }

  @Override
  public CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return changeView(
            current ->
                isAgreed(current, parameter, text)
                    ? Optional.empty()
                    : Optional.of(
                        current.isOnlyMember(owner.slot())
                            ? current.withParameter(parameter, text)
                            : current),
            Set.of())
        .thenApply(done ->
            done instanceof LeaveOutcome.Done && isAgreed(viewTracker.current(), parameter, text));
  }

  @Override
  public CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return changeView(current -> Optional.of(current.withParameter(parameter, text)), Set.of())
        .thenApply(LeaveOutcome.Done.class::isInstance);
  }

  private static boolean isAgreed(
      LockspaceMembershipRecord current, String parameter, Optional<String> text) {
    return Optional.ofNullable(current.parameters().get(parameter)).equals(text);
  }

  /**
   * Runs a task on the event loop. If this member has left or halted, the task runs on the calling
   * thread instead, because the event loop may be closed. Doing so is safe, because by then a task
   * only reports an outcome.
   */
  private void onLoopUnlessEnded(Runnable task) {
    if (isEnded()) {
      task.run();
    } else {
      onLoop(task);
    }
  }

  private boolean tryBeginViewChange(CompletableFuture<LeaveOutcome> outcome) {
    switch (state) {
      case JOINING, MEMBER -> {
        pendingViewChanges.removeIf(CompletableFuture::isDone);
        pendingViewChanges.add(outcome);
        return true;
      }
      case LEAVING, LEFT -> outcome.complete(new LeaveOutcome.Left());
      case HALTED -> outcome.complete(new LeaveOutcome.Halted(haltReason));
    }
    return false;
  }

  @Override
  public void nodesGone() {
    onLoop(() -> {
      if (!isEnded()) {
        node.standing().end().ifPresentOrElse(this::end, viewTracker::onNodesGone);
      }
    });
  }

  @Override
  public void removeUnused() {
    onLoop(() -> {
      if (state == State.MEMBER) {
        cleaner.enableDeletion();
      }
    });
  }

  @Override
  public void keepLocks() {
    onLoop(() -> {
      if (state == State.MEMBER) {
        lockCache.enable();
      }
    });
  }

  @Override
  public CompletableFuture<LockTable> table() {
    return read(LockTableReader::read);
  }

  @Override
  public CompletableFuture<LockTable> table(String resource) {
    return read(reader -> reader.read(List.of(resource)));
  }

  private CompletableFuture<LockTable> read(
      Function<LockTableReader, CompletableFuture<LockTable>> what) {
    Optional<String> end = node.standing().end();
    return end.isPresent()
        ? CompletableFuture.failedFuture(new StoreException(end.get()))
        : what.apply(new LockTableReader(node.store(), paths));
  }

  // Methods for the member's components.

  @Override
  Store store() {
    return node.store();
  }

  Standing standing() {
    return node.standing();
  }

  LockspaceZnodePaths paths() {
    return paths;
  }

  LockOwner owner() {
    return owner;
  }

  RandomGenerator random() {
    return node.env().random();
  }

  long wallMillis() {
    return node.env().wallClock().millis();
  }

  long millis() {
    return node.env().millis();
  }

  ActiveLockBatches batches() {
    return batches;
  }

  long generation() {
    return viewTracker.current().generation();
  }

  LockRecordCleaner cleaner() {
    return cleaner;
  }

  LockCache lockCache() {
    return lockCache;
  }

  /** Returns the grant number that corresponds to the given version of a lock record. */
  long grantNumber(int version) {
    return viewTracker.grantBase().content() + EntryVersionArithmetic.changeCount(version);
  }

  /**
   * Rereads all lock records, because some of the cached records may have been deleted from the
   * store.
   */
  void onRecordsRemoved() {
    forEachLock(DefaultLock::refresh);
  }

  StoreOp viewCheck() {
    return new StoreOp.Check(paths.view(), viewTracker.viewEntry().version());
  }

  void refreshView() {
    viewTracker.refresh();
  }

  /**
   * Returns this node's rank, which determines the order in which nodes try to finish work that
   * another node has left undone. The node with the lowest rank tries first.
   */
  int rank() {
    return isJoined() ? owner.slot() : LockspaceSettings.MAX_SLOTS;
  }

  boolean isGone(long incarnation) {
    return incarnation != owner.incarnation() && node.standing().isGone(incarnation);
  }

  boolean isLeaving() {
    return state == State.LEAVING;
  }

  boolean isJoined() {
    return state == State.MEMBER || state == State.LEAVING;
  }

  @Override
  boolean isEnded() {
    return state == State.LEFT || state == State.HALTED;
  }

  /**
   * Returns whether it is safe to report grants and run blocking callbacks on the basis of the
   * given lock record.
   */
  boolean mayDeliver(LockRecord record) {
    if (!isJoined() || !viewTracker.isSettled()) {
      return false;
    }
    if (record.generation() > generation()) {
      refreshView();
      return false;
    }
    return true;
  }

  /**
   * Runs a task as soon as commits are possible. Commits are possible when the store is connected,
   * the membership view is up to date, and no dead member's locks are being purged.
   */
  void whenReady(Runnable task) {
    if (isReady()) {
      task.run();
    } else {
      parked.add(task);
    }
  }

  /** Returns whether granting locks is currently allowed. */
  boolean canGrant() {
    return state == State.MEMBER && isReady();
  }

  private boolean isReady() {
    return !isEnded() && connected && viewTracker.isSettled();
  }

  /** Makes a view that has just been read from the store the current view of this lockspace. */
  void publishView(LockspaceMembershipRecord current) {
    view = current.toView();
  }

  /**
   * Retries the tasks that {@link #whenReady} has deferred, and checks every lock for a grant that
   * can now be reported.
   */
  void resumeParked() {
    List<Runnable> tasks = List.copyOf(parked);
    parked.clear();
    tasks.forEach(this::whenReady);
    if (isJoined()) {
      forEachLock(DefaultLock::evaluateRecord);
    }
  }

  private void forEachLock(Consumer<DefaultLock> action) {
    allLocks().forEach(action);
  }

  private List<DefaultLock> allLocks() {
    synchronized (locks) {
      return List.copyOf(locks.values());
    }
  }

  /** Records that this node has joined in the given slot. */
  void onJoined(int slot, long generation) {
    owner = new LockOwner(slot, owner.incarnation());
    state = State.MEMBER;
    publishView(viewTracker.current());
    viewTracker.deliverAfter(generation);
    joinOutcome.complete(new JoinOutcome.Joined(this));
  }

  void onJoinFailed(JoinOutcome outcome) {
    stop(State.LEFT);
    joinOutcome.complete(outcome);
  }

  void forget(DefaultLock lock) {
    lock.close();
    synchronized (locks) {
      locks.remove(lock.resource(), lock);
    }
  }

  private void onSessionEvent(SessionEvent event) {
    if (isEnded()) {
      return;
    }
    switch (event) {
      case SUSPENDED -> {
        connected = false;
        lockCache.suspendLocalGrants();
      }
      case RECONNECTED -> {
        connected = true;
        forEachLock(DefaultLock::refresh);
        viewTracker.refresh();
      }
      case LOST -> end("session 0x%x has ended".formatted(node.store().sessionId()));
    }
  }

  /** Halts the lockspace on this node, because the node's cluster membership has been revoked. */
  @Override
  void onMembershipRevoked(String reason) {
    node.standing().membershipRevoked(reason);
    end(reason);
  }

  @Override
  void halt(String reason) {
    if (isJoined()) {
      node.standing().lockspaceFailed("lockspace %s: %s".formatted(name(), reason));
    }
    end(reason);
  }

  private void end(String reason) {
    if (isEnded()) {
      return;
    }
    boolean wasMember = isJoined();
    haltReason = reason;
    stop(State.HALTED);
    joinOutcome.complete(new JoinOutcome.Halted(reason));
    List.copyOf(pendingViewChanges)
        .forEach(change -> change.complete(new LeaveOutcome.Halted(reason)));
    if (wasMember) {
      runCallback(() -> listener.halted(reason));
    }
  }

  private void stop(State last) {
    state = last;
    parked.clear();
    viewTracker.stop();
    cleaner.stop();
    lockCache.stop();
    forEachLock(DefaultLock::close);
    synchronized (locks) {
      // The session keeps a reference to this member for as long as the session lasts.
      locks.clear();
    }
    batches.endAll(terminalOutcome().orElseThrow());
  }
}
