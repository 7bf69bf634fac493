package io.mirrorctl.dlm.lock;

import com.google.common.collect.Sets;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;

/** The procedure by which a node joins a lockspace. */
final class LockspaceJoinProcedure {
  private static final Duration PURGE_RETRY_DELAY = Duration.ofMillis(50);

  private final DefaultLockspace lockspace;
  private final LockspaceViewTracker viewTracker;
  private final LockspaceSettings settings;
  private final int node;
  private final long incarnation;

  private final boolean takesOver;

  /**
   * Prepares a join.
   *
   * @param takesOver whether this lockspace uses takeovers; see {@link LockspaceListener#takesOver}
   */
  LockspaceJoinProcedure(
      DefaultLockspace lockspace,
      LockspaceViewTracker viewTracker,
      LockspaceSettings settings,
      boolean takesOver) {
    this.takesOver = takesOver;
    this.lockspace = lockspace;
    this.viewTracker = viewTracker;
    this.settings = settings;
    this.node = lockspace.standing().node();
    this.incarnation = lockspace.standing().incarnation();
  }

  void start() {
    lockspace.whenReady(this::step);
  }

  private void step() {
    LockspaceMembershipRecord view = viewTracker.current();
    if (viewTracker.viewEntry().version() == CachedStoreEntry.ABSENT) {
      createLockspace(view.afterJoin(0, node, incarnation));
      return;
    }
    new LockspaceViewUpdate(lockspace, viewTracker, this::viewAfterJoin, this::onViewUpdated)
        .start();
  }

  /**
   * Returns the reason why this node's settings are rejected, if any. The first node to join
   * determines the lockspace's settings for all later nodes.
   */
  private Optional<JoinOutcome> settingsMismatch(LockspaceMembershipRecord view) {
    if (view.hasNoLiveMembers(lockspace::isGone)) {
      return Optional.empty();
    }
    if (view.slots().size() != settings.slots()) {
      return Optional.of(
          new JoinOutcome.Mismatch(
              "slots", Integer.toString(settings.slots()), Integer.toString(view.slots().size())));
    }
    Map<String, String> ours = settings.parameters();
    Map<String, String> theirs = view.parameters();
    return Sets.union(ours.keySet(), theirs.keySet()).stream()
        .filter(name -> !ours.getOrDefault(name, "").equals(theirs.getOrDefault(name, "")))
        .sorted()
        .findFirst()
        .map(name ->
            new JoinOutcome.Mismatch(
                name, ours.getOrDefault(name, ""), theirs.getOrDefault(name, "")));
  }

  /**
   * Returns the lockspace's view as it will be after this node has joined. If the node cannot join,
   * this method returns the view unchanged. Committing the unchanged view verifies that it is up to
   * date. An outdated view could list a member that has already left, and cause a needless refusal.
   */
  private Optional<LockspaceMembershipRecord> viewAfterJoin(LockspaceMembershipRecord view) {
    if (view.slotOf(incarnation).isPresent()) {
      return Optional.empty();
    }
    if (settingsMismatch(view).isPresent()) {
      return Optional.of(view);
    }
    if (!view.deadSlots(lockspace::isGone).isEmpty()) {
      return Optional.empty(); // The dead members must be purged first.
    }
    LockspaceMembershipRecord settled =
        view.hasNoLiveMembers(lockspace::isGone) ? view.withSettings(settings) : view;
    if (!takesOver && settled.lowestFreeSlot().isEmpty()) {
      OptionalInt longest = settled.oldestTakeoverSlot();
      settled = longest.isPresent() ? settled.withSlotFreed(longest.getAsInt()) : settled;
    }
    OptionalInt free = chooseSlot(settled);
    return Optional.of(
        free.isPresent() ? settled.afterJoin(free.getAsInt(), node, incarnation) : view);
  }

  /**
   * Returns the slot to join, which is normally the lowest free slot. If all slots are waiting for
   * a takeover, no member is left to perform one, so this node takes slot 0. A node that takes a
   * dead node's slot before the takeover inherits that node's unfinished work.
   */
  private static OptionalInt chooseSlot(LockspaceMembershipRecord view) {
    OptionalInt free = view.lowestFreeSlot();
    List<SlotState> slots = view.slots();
    boolean abandoned = slots.stream().allMatch(SlotState.NeedsTakeover.class::isInstance);
    return abandoned ? OptionalInt.of(0) : free;
  }

  private void onViewUpdated(LockspaceMembershipRecord view) {
    OptionalInt slot = view.slotOf(incarnation);
    Optional<JoinOutcome> refusal = settingsMismatch(view);
    if (slot.isEmpty() && refusal.isPresent()) {
      lockspace.onJoinFailed(refusal.get());
      return;
    }
    if (slot.isEmpty() && !view.deadSlots(lockspace::isGone).isEmpty()) {
      // The purge of the dead members is in progress.
      var _ = lockspace.loop().after(PURGE_RETRY_DELAY, this::retry);
      return;
    }
    if (slot.isEmpty()) {
      long members = view.slots().stream().filter(SlotState.Member.class::isInstance).count();
      lockspace.onJoinFailed(
          new JoinOutcome.Full((int) members, view.slots().size() - (int) members));
      return;
    }
    long generation =
        view.log().stream()
            .filter(event -> event.kind() == LockspaceMembershipRecord.Kind.JOINED)
            .filter(event -> event.incarnation() == incarnation)
            .mapToLong(LockspaceMembershipRecord.Event::generation)
            .max()
            .orElse(view.generation());
    lockspace.onJoined(slot.getAsInt(), generation);
  }

  /** Creates the lockspace, with this node in its first slot. */
  private void createLockspace(LockspaceMembershipRecord first) {
    LockspaceZnodePaths paths = lockspace.paths();
    List<StoreOp> ops =
        List.of(
            lockspace.standing().check(),
            create(paths.base(), Bytes.EMPTY),
            create(paths.locks(), Bytes.EMPTY),
            create(paths.view(), LockspaceViewCodec.encode(first)));
    lockspace.commit(
        ops,
        "joining lockspace " + lockspace.name(),
        () -> {
          viewTracker.onCommitted(first);
          onViewUpdated(first);
          viewTracker.processView();
        },
        refused -> {
          if (refused.reason() == CommitResult.Reason.NO_ENTRY) {
            createParent();
          } else {
            retry();
          }
        },
        this::retry);
  }

  /**
   * Creates the store entry that is the parent of all lockspaces, unless another node has just done
   * so.
   */
  private void createParent() {
    lockspace.onResult(
        lockspace
            .store()
            .commit(
                List.of(
                    lockspace.standing().check(), create(LockspaceZnodePaths.ROOT, Bytes.EMPTY))),
        _ -> retry(),
        this::retry);
  }

  private void retry() {
    viewTracker.refresh();
    start();
  }

  private static StoreOp create(String path, Bytes data) {
    return new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT);
  }
}
