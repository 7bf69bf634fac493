package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockspaceMembershipRecord.Event;
import java.util.List;

/** Tracks the lockspace's view, and reports its events to the listener in order. */
final class LockspaceViewTracker {
  /** The placeholder for an unknown version, which is outside the range of real versions. */
  private static final long UNKNOWN = Long.MIN_VALUE;

  private final DefaultLockspace lockspace;
  private final LockspaceListener listener;
  private final CachedStoreEntry<LockspaceMembershipRecord> view;
  private final CachedStoreEntry<Long> grantBase;
  private final OnDemandStoreWatch watch;
  private final DeadMemberLockPurger purger;
  private long deliveredGeneration = Long.MAX_VALUE;
  private long preparedGeneration;
  private boolean delivering;

  /**
   * The version of the lockspace view to which the cached {@link #grantBase} belongs. The base
   * changes only when the view does.
   */
  private long grantBaseViewVersion = UNKNOWN;

  private long lastGrantBase;

  LockspaceViewTracker(
      DefaultLockspace lockspace, LockspaceListener listener, LockspaceSettings settings) {
    this.lockspace = lockspace;
    this.listener = listener;
    view =
        new CachedStoreEntry<>(
            lockspace,
            lockspace.paths().view(),
            LockspaceViewCodec::decode,
            LockspaceMembershipRecord.initial(settings));
    grantBase =
        new CachedStoreEntry<>(
            lockspace, lockspace.paths().grantBase(), GrantNumberOffsetCodec::decode, 0L);
    watch = new OnDemandStoreWatch(lockspace, view.path(), this::onViewChanged, this::refresh);
    purger = new DeadMemberLockPurger(lockspace, this);
  }

  CachedStoreEntry<LockspaceMembershipRecord> viewEntry() {
    return view;
  }

  LockspaceMembershipRecord current() {
    return view.content();
  }

  /**
   * Returns the base from which lock grants are numbered. A grant number is this base plus the
   * version of the lock record.
   */
  CachedStoreEntry<Long> grantBase() {
    return grantBase;
  }

  /**
   * Returns whether the lockspace's state is settled. The state is settled if this node knows the
   * current view and the current base for grant numbers, and no member's locks are being purged.
   */
  boolean isSettled() {
    return view.isFresh()
        && grantBaseViewVersion == view.version()
        && !delivering
        && !current().isRecovering();
  }

  void start() {
    watch.enable();
  }

  void stop() {
    watch.disable();
    purger.stop();
  }

  /**
   * Starts delivering events to the listener, beginning after the given generation of the lockspace
   * view.
   */
  void deliverAfter(long generation) {
    deliveredGeneration = generation;
    preparedGeneration = generation;
  }

  private void onViewChanged() {
    view.onChanged();
    view.read(this::processView);
  }

  /** Rereads the view, because the cached copy may be stale. */
  void refresh() {
    view.invalidate();
    view.read(this::processView);
  }

  /** Caches the view that this node has just committed. */
  void onCommitted(LockspaceMembershipRecord next) {
    boolean known = grantBaseViewVersion == view.version();
    view.onCommitted(next);
    grantBaseViewVersion = known ? view.version() : UNKNOWN;
  }

  /**
   * Updates the cached state after this node has deleted lock records. The commit that deleted them
   * also stored {@code next} as the new base for grant numbers.
   */
  void onRecordsRemoved(long next) {
    grantBase.onCommitted(next);
    onCommitted(current());
    checkGrantBase();
    processView();
  }

  private void checkGrantBase() {
    if (grantBase.content() != lastGrantBase) {
      lastGrantBase = grantBase.content();
      lockspace.onRecordsRemoved();
    }
  }

  private void readGrantBase() {
    int version = view.version();
    grantBase.invalidate();
    grantBase.read(() -> {
      grantBaseViewVersion = version;
      checkGrantBase();
      processView();
    });
  }

  /**
   * Processes the cached view: notifies the listener of new events, continues any purge, and
   * resumes waiting tasks. Rereads the view if the cached copy is stale.
   */
  void processView() {
    if (lockspace.isEnded() || delivering) {
      return;
    }
    lockspace.publishView(view.content());
    if (lockspace.isJoined()) {
      delivering = true;
      deliver();
      delivering = false;
    }
    if (lockspace.isEnded()) {
      return;
    }
    if (view.isFresh()) {
      purger.step();
      if (grantBaseViewVersion == view.version()) {
        lockspace.resumeParked();
      } else {
        readGrantBase();
      }
    } else {
      view.read(this::processView);
    }
  }

  /**
   * Starts or continues a purge if the lockspace still contains nodes that have left the cluster.
   */
  void onNodesGone() {
    if (view.isFresh()) {
      purger.step();
    }
  }

  private void deliver() {
    LockspaceMembershipRecord current = view.content();
    if (current.slotOf(lockspace.owner().incarnation()).isEmpty()) {
      if (lockspace.isLeaving()) {
        return;
      }
      lockspace.onMembershipRevoked(
          "%s is no longer a member of lockspace %s, generation %d"
              .formatted(lockspace.owner(), lockspace.name(), current.generation()));
      return;
    }
    if (current.generation() - deliveredGeneration > LockspaceMembershipRecord.LOG_GENERATIONS) {
      lockspace.onMembershipRevoked(
          "lockspace %s went from generation %d to %d while this node was stalled; events are kept only for the last %d"
              .formatted(
                  lockspace.name(),
                  deliveredGeneration,
                  current.generation(),
                  LockspaceMembershipRecord.LOG_GENERATIONS));
      return;
    }
    List<Event> log = current.log();
    for (int i = 0; i < log.size() && !lockspace.isEnded(); i++) {
      Event event = log.get(i);
      if (event.generation() > deliveredGeneration) {
        boolean last = i + 1 == log.size() || log.get(i + 1).generation() > event.generation();
        notifyListener(event, last);
        deliveredGeneration = last ? event.generation() : deliveredGeneration;
      }
    }
    if (current.isRecovering()) {
      prepare(current.generation() + 1);
    }
  }

  private void prepare(long generation) {
    if (preparedGeneration < generation) {
      preparedGeneration = generation;
      lockspace.lockCache().suspendLocalGrants();
      lockspace.runCallback(() -> listener.prep(generation));
    }
  }

  private void notifyListener(Event event, boolean last) {
    long generation = event.generation();
    int slot = event.slot();
    int node = event.node();
    switch (event.kind()) {
      case JOINED -> lockspace.runCallback(() -> listener.joined(slot, node, generation));
      case LEFT -> lockspace.runCallback(() -> listener.left(slot, node, false, generation));
      case LEFT_WITH_WORK ->
          lockspace.runCallback(() -> listener.left(slot, node, true, generation));
      case FREED -> lockspace.runCallback(() -> listener.freed(slot, generation));
      case DIED -> {
        prepare(generation);
        lockspace.runCallback(() -> listener.slot(slot, node, generation));
        if (last) {
          lockspace.runCallback(() -> listener.done(generation));
        }
      }
    }
  }
}
