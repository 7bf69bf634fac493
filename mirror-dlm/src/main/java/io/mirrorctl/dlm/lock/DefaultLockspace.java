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
  private final LockspaceViewTracker follower;
  private final LockRecordCleaner sweep;
  private final LockCache keptLocks = new LockCache(this);
  private final Map<String, DefaultLock> locks = new LinkedHashMap<>();
  private final ActiveLockBatches runs = new ActiveLockBatches(this);
  private final List<Runnable> parked = new ArrayList<>();
  private final List<CompletableFuture<LeaveOutcome>> changes = new ArrayList<>();
  private final CompletableFuture<JoinOutcome> joining = new CompletableFuture<>();
  private volatile State state = State.JOINING;
  private volatile LockOwner owner;
  private volatile String why = "";
  private volatile LockspaceView view = new LockspaceView(0, List.of());
  private boolean connected = true;

  DefaultLockspace(Node node, String name, LockspaceSettings settings, LockspaceListener listener) {
    super(node.loop());
    this.node = node;
    this.paths = new LockspaceZnodePaths(name);
    this.listener = listener;
    this.owner = new LockOwner(0, node.standing().incarnation());
    this.follower = new LockspaceViewTracker(this, listener, settings);
    this.sweep = new LockRecordCleaner(this, follower);
  }

  CompletableFuture<JoinOutcome> join(LockspaceSettings settings) {
    onLoop(() -> {
      node.store().onSession(event -> guarded(() -> session(event)));
      follower.start();
      new LockspaceJoinProcedure(this, follower, settings, listener.takesOver()).start();
    });
    return joining;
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
    LockspaceZnodePaths.check(resource);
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
    return runs.ask(steps);
  }

  /**
   * Returns the outcome that every request gets after this member has left or halted. Returns empty
   * if this member is still active.
   */
  Optional<LockOutcome> over() {
    return switch (state) {
      case JOINING, MEMBER -> Optional.empty();
      case LEAVING, LEFT -> Optional.of(new LockOutcome.Left());
      case HALTED -> Optional.of(new LockOutcome.Halted(why));
    };
  }

  @Override
  public CompletableFuture<LeaveOutcome> leave(Leaving how) {
    CompletableFuture<LeaveOutcome> outcome = new CompletableFuture<>();
    // Caching of locks stops permanently, because no lock is granted after this call.
    eachLock(lock -> lock.kept().leave());
    onLoopUnlessEnded(() -> {
      if (begin(outcome)) {
        state = State.LEAVING;
        runs.abandon(new LockOutcome.Left(), () -> releaseLocks(how, outcome));
      }
    });
    return outcome;
  }

  private void releaseLocks(Leaving how, CompletableFuture<LeaveOutcome> outcome) {
    new LockspaceLeaveProcedure(this, allLocks(), () -> sweep.finish(() -> vacate(how, outcome)))
        .start();
  }

  private void vacate(Leaving how, CompletableFuture<LeaveOutcome> outcome) {
    long incarnation = owner.incarnation();
    new LockspaceViewUpdate(
            this,
            follower,
            now ->
                now.slotOf(incarnation).isPresent()
                    ? Optional.of(now.left(owner.slot(), how))
                    : Optional.empty(),
            now -> {
              if (how == Leaving.CLEAN && waitsForTakeover(now)) {
                membershipRevoked("%s was purged while it was leaving".formatted(owner));
              } else {
                stop(State.LEFT);
                outcome.complete(new LeaveOutcome.Done(now.generation()));
                List.copyOf(changes).forEach(change -> change.complete(new LeaveOutcome.Left()));
              }
            })
        .start();
  }

  private boolean waitsForTakeover(LockspaceMembershipRecord now) {
    return now.slots().get(owner.slot()) instanceof SlotState.NeedsTakeover gone
        && gone.incarnation() == owner.incarnation();
  }

  @Override
  public CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed) {
    zeroed.forEach(LockspaceZnodePaths::check);
    Preconditions.checkArgument(
        zeroed.size() <= LockOperationBatch.MAX_RECORDS_PER_COMMIT,
        "at most %s value blocks fit into one commit, not %s",
        LockOperationBatch.MAX_RECORDS_PER_COMMIT,
        zeroed.size());
    Preconditions.checkElementIndex(slot, view.slots().size(), "slot");
    return change(
        now ->
            now.slots().get(slot) instanceof SlotState.NeedsTakeover gone
                    && gone.generation() == generation
                ? Optional.of(now.freed(slot))
                : Optional.empty(),
        zeroed);
  }

  /**
   * Changes the lockspace's view on behalf of this member.
   *
   * @param next computes the new view, as in {@link LockspaceViewUpdate}
   * @param zeroed resources whose value blocks become zero and valid in the same commit
   */
  private CompletableFuture<LeaveOutcome> change(
      Function<LockspaceMembershipRecord, Optional<LockspaceMembershipRecord>> next,
      Set<String> zeroed) {
    CompletableFuture<LeaveOutcome> outcome = new CompletableFuture<>();
    onLoopUnlessEnded(() -> {
      if (begin(outcome)) {
        new LockspaceViewUpdate(
                this,
                follower,
                next,
                now ->
                    loop().execute(() -> outcome.complete(new LeaveOutcome.Done(now.generation()))))
            .zeroing(zeroed)
            .start();
      }
    });
    return outcome;
  }

  @Override
  public CompletableFuture<Void> catchUp() {
    return change(Optional::of, Set.of()).thenApply(_ -> null);
  }

  @Override
  public CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return change(
            now ->
                isAgreed(now, parameter, text)
                    ? Optional.empty()
                    : Optional.of(
                        now.isAlone(owner.slot()) ? now.withParameter(parameter, text) : now),
            Set.of())
        .thenApply(
            done -> done instanceof LeaveOutcome.Done && isAgreed(follower.now(), parameter, text));
  }

  @Override
  public CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return change(now -> Optional.of(now.withParameter(parameter, text)), Set.of())
        .thenApply(LeaveOutcome.Done.class::isInstance);
  }

  private static boolean isAgreed(
      LockspaceMembershipRecord now, String parameter, Optional<String> text) {
    return Optional.ofNullable(now.parameters().get(parameter)).equals(text);
  }

  /**
   * Runs a task on the event loop. If this member has left or halted, the task runs on the calling
   * thread instead, because the event loop may be closed. Once the member has left or halted, a
   * task does nothing but report an outcome.
   */
  private void onLoopUnlessEnded(Runnable task) {
    if (isEnded()) {
      task.run();
    } else {
      onLoop(task);
    }
  }

  private boolean begin(CompletableFuture<LeaveOutcome> outcome) {
    switch (state) {
      case JOINING, MEMBER -> {
        changes.removeIf(CompletableFuture::isDone);
        changes.add(outcome);
        return true;
      }
      case LEAVING, LEFT -> outcome.complete(new LeaveOutcome.Left());
      case HALTED -> outcome.complete(new LeaveOutcome.Halted(why));
    }
    return false;
  }

  @Override
  public void nodesGone() {
    onLoop(() -> {
      if (!isEnded()) {
        node.standing().end().ifPresentOrElse(this::end, follower::nodesGone);
      }
    });
  }

  @Override
  public void removeUnused() {
    onLoop(() -> {
      if (state == State.MEMBER) {
        sweep.begin();
      }
    });
  }

  @Override
  public void keepLocks() {
    onLoop(() -> {
      if (state == State.MEMBER) {
        keptLocks.begin();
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

  ActiveLockBatches runs() {
    return runs;
  }

  long generation() {
    return follower.now().generation();
  }

  LockRecordCleaner sweep() {
    return sweep;
  }

  LockCache keptLocks() {
    return keptLocks;
  }

  /** Returns the grant number that corresponds to the given version of a lock record. */
  long number(int version) {
    return follower.numbers().content() + EntryVersionArithmetic.changes(version);
  }

  /**
   * Rereads all lock records, because some of the cached records may have been deleted from the
   * store.
   */
  void recordsWereRemoved() {
    eachLock(DefaultLock::refresh);
  }

  StoreOp viewCheck() {
    return new StoreOp.Check(paths.view(), follower.tracked().version());
  }

  void viewMoved() {
    follower.refresh();
  }

  /**
   * Returns this member's rank for taking over the unfinished work of other members. The member
   * with the lowest rank goes first.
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
   * Returns whether it is safe to act on the given lock record, by reporting grants and running
   * blocking callbacks.
   */
  boolean mayDeliver(LockRecord record) {
    if (!isJoined() || !follower.isSettled()) {
      return false;
    }
    if (record.generation() > generation()) {
      viewMoved();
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

  /** Returns whether locks may currently be granted. */
  boolean isWorking() {
    return state == State.MEMBER && isReady();
  }

  private boolean isReady() {
    return !isEnded() && connected && follower.isSettled();
  }

  /** Publishes a view that has just been read. */
  void publishView(LockspaceMembershipRecord now) {
    view = now.toView();
  }

  /** Resumes the tasks and grants that may have been waiting for a change. */
  void wake() {
    List<Runnable> tasks = List.copyOf(parked);
    parked.clear();
    tasks.forEach(this::whenReady);
    if (isJoined()) {
      eachLock(DefaultLock::evaluateRecord);
    }
  }

  private void eachLock(Consumer<DefaultLock> action) {
    allLocks().forEach(action);
  }

  private List<DefaultLock> allLocks() {
    synchronized (locks) {
      return List.copyOf(locks.values());
    }
  }

  /** Records that this node has joined in the given slot. */
  void joined(int slot, long generation) {
    owner = new LockOwner(slot, owner.incarnation());
    state = State.MEMBER;
    publishView(follower.now());
    follower.deliverAfter(generation);
    joining.complete(new JoinOutcome.Joined(this));
  }

  void notJoined(JoinOutcome outcome) {
    stop(State.LEFT);
    joining.complete(outcome);
  }

  void forget(DefaultLock lock) {
    lock.close();
    synchronized (locks) {
      locks.remove(lock.resource(), lock);
    }
  }

  private void session(SessionEvent event) {
    if (isEnded()) {
      return;
    }
    switch (event) {
      case SUSPENDED -> {
        connected = false;
        keptLocks.close();
      }
      case RECONNECTED -> {
        connected = true;
        eachLock(DefaultLock::refresh);
        follower.refresh();
      }
      case LOST -> end("session 0x%x has ended".formatted(node.store().sessionId()));
    }
  }

  /** Halts this member because its incarnation has been revoked. */
  @Override
  void membershipRevoked(String found) {
    node.standing().membershipRevoked(found);
    end(found);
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
    why = reason;
    stop(State.HALTED);
    joining.complete(new JoinOutcome.Halted(reason));
    List.copyOf(changes).forEach(change -> change.complete(new LeaveOutcome.Halted(reason)));
    if (wasMember) {
      runCallback(() -> listener.halted(reason));
    }
  }

  private void stop(State last) {
    state = last;
    parked.clear();
    follower.stop();
    sweep.stop();
    keptLocks.stop();
    eachLock(DefaultLock::close);
    synchronized (locks) {
      // The session keeps a reference to this member for as long as the session lasts.
      locks.clear();
    }
    runs.end(over().orElseThrow());
  }
}
