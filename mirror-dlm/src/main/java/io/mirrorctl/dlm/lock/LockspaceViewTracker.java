package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockspaceMembershipRecord.Event;
import java.util.List;

/** Tracks the lockspace's view, and reports its events to the listener in order. */
final class LockspaceViewTracker {
  /** The placeholder for an unknown version, which is outside the range of real versions. */
  private static final long UNKNOWN = Long.MIN_VALUE;

  private final DefaultLockspace member;
  private final LockspaceListener listener;
  private final CachedStoreEntry<LockspaceMembershipRecord> view;
  private final CachedStoreEntry<Long> numbers;
  private final OnDemandStoreWatch watching;
  private final DeadMemberLockPurger recovery;
  private long delivered = Long.MAX_VALUE;
  private long prepared;
  private boolean delivering;

  /**
   * The version of the lockspace view for which the cached grant number base is valid.
   * Grant numbers are computed from a base value, which changes only when the view changes.
   */
  private long numbersOf = UNKNOWN;

  private long lastNumbers;

  LockspaceViewTracker(
      DefaultLockspace member, LockspaceListener listener, LockspaceSettings settings) {
    this.member = member;
    this.listener = listener;
    view =
        new CachedStoreEntry<>(
            member,
            member.paths().view(),
            LockspaceViewCodec::decode,
            LockspaceMembershipRecord.first(settings));
    numbers =
        new CachedStoreEntry<>(member, member.paths().numbers(), GrantNumberBaseCodec::decode, 0L);
    watching = new OnDemandStoreWatch(member, view.path(), this::changed, this::refresh);
    recovery = new DeadMemberLockPurger(member, this);
  }

  CachedStoreEntry<LockspaceMembershipRecord> tracked() {
    return view;
  }

  LockspaceMembershipRecord now() {
    return view.content();
  }

  /**
   * Returns the base from which lock grants are numbered. The number of a grant is this base plus
   * the version of the lock record.
   */
  CachedStoreEntry<Long> numbers() {
    return numbers;
  }

  /**
   * Returns whether the lockspace's state is settled: this node is up to date, and no recovery is
   * in progress. Being up to date means knowing the current view and the base offset for grant
   * numbers. A recovery is in progress while the locks of a member are being purged.
   */
  boolean isSettled() {
    return view.isFresh() && numbersOf == view.version() && !delivering && !now().isRecovering();
  }

  void start() {
    watching.enable();
  }

  void stop() {
    watching.drop();
    recovery.stop();
  }

  /**
   * Starts delivering events to the listener, beginning after the given generation of the lockspace
   * view.
   */
  void deliverAfter(long generation) {
    delivered = generation;
    prepared = generation;
  }

  private void changed() {
    view.changed();
    view.read(this::accept);
  }

  /** Rereads the view, because the cached copy may be stale. */
  void refresh() {
    view.invalidate();
    view.read(this::accept);
  }

  /** Caches the view that this node has just committed. */
  void wrote(LockspaceMembershipRecord next) {
    boolean known = numbersOf == view.version();
    view.wrote(next);
    numbersOf = known ? view.version() : UNKNOWN;
  }

  /**
   * Updates the cached state after this node has deleted lock records. The same commit stored
   * {@code next} as the new base value from which grant numbers are computed.
   */
  void removed(long next) {
    numbers.wrote(next);
    wrote(now());
    renumber();
    accept();
  }

  private void renumber() {
    if (numbers.content() != lastNumbers) {
      lastNumbers = numbers.content();
      member.recordsWereRemoved();
    }
  }

  private void readNumbers() {
    int version = view.version();
    numbers.invalidate();
    numbers.read(() -> {
      numbersOf = version;
      renumber();
      accept();
    });
  }

  /**
   * Processes the cached view: notifies the listener of new events, continues any purge, and
   * resumes waiting tasks. Rereads the view if the cached copy is stale.
   */
  void accept() {
    if (member.isEnded() || delivering) {
      return;
    }
    member.publishView(view.content());
    if (member.isJoined()) {
      delivering = true;
      deliver();
      delivering = false;
    }
    if (member.isEnded()) {
      return;
    }
    if (view.isFresh()) {
      recovery.step();
      if (numbersOf == view.version()) {
        member.wake();
      } else {
        readNumbers();
      }
    } else {
      view.read(this::accept);
    }
  }

  /** Checks whether the lockspace still contains nodes that have left the cluster. */
  void nodesGone() {
    if (view.isFresh()) {
      recovery.step();
    }
  }

  private void deliver() {
    LockspaceMembershipRecord now = view.content();
    if (now.slotOf(member.owner().incarnation()).isEmpty()) {
      if (member.isLeaving()) {
        return;
      }
      member.membershipRevoked(
          "%s is no longer a member of lockspace %s, generation %d"
              .formatted(member.owner(), member.name(), now.generation()));
      return;
    }
    if (now.generation() - delivered > LockspaceMembershipRecord.LOG_GENERATIONS) {
      member.membershipRevoked(
          "lockspace %s went from generation %d to %d while this node was stalled; events are kept only for the last %d"
              .formatted(
                  member.name(),
                  delivered,
                  now.generation(),
                  LockspaceMembershipRecord.LOG_GENERATIONS));
      return;
    }
    List<Event> log = now.log();
    for (int i = 0; i < log.size() && !member.isEnded(); i++) {
      Event event = log.get(i);
      if (event.generation() > delivered) {
        boolean last = i + 1 == log.size() || log.get(i + 1).generation() > event.generation();
        notifyListener(event, last);
        delivered = last ? event.generation() : delivered;
      }
    }
    if (now.isRecovering()) {
      prepare(now.generation() + 1);
    }
  }

  private void prepare(long generation) {
    if (prepared < generation) {
      prepared = generation;
      member.keptLocks().close();
      member.runCallback(() -> listener.prep(generation));
    }
  }

  private void notifyListener(Event event, boolean last) {
    long generation = event.generation();
    int slot = event.slot();
    int node = event.node();
    switch (event.kind()) {
      case JOINED -> member.runCallback(() -> listener.joined(slot, node, generation));
      case LEFT -> member.runCallback(() -> listener.left(slot, node, false, generation));
      case LEFT_WITH_WORK -> member.runCallback(() -> listener.left(slot, node, true, generation));
      case FREED -> member.runCallback(() -> listener.freed(slot, generation));
      case DIED -> {
        prepare(generation);
        member.runCallback(() -> listener.slot(slot, node, generation));
        if (last) {
          member.runCallback(() -> listener.done(generation));
        }
      }
    }
  }
}
