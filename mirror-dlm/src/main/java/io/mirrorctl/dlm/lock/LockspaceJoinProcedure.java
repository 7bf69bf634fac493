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
  private static final Duration PURGE_RETRY = Duration.ofMillis(50);

  private final DefaultLockspace member;
  private final LockspaceViewTracker follower;
  private final LockspaceSettings settings;
  private final int node;
  private final long incarnation;

  private final boolean takesOver;

  /**
   * Prepares a join.
   *
   * @param takesOver whether members take over the slots that are waiting for a takeover
   */
  LockspaceJoinProcedure(
      DefaultLockspace member,
      LockspaceViewTracker follower,
      LockspaceSettings settings,
      boolean takesOver) {
    this.takesOver = takesOver;
    this.member = member;
    this.follower = follower;
    this.settings = settings;
    this.node = member.standing().node();
    this.incarnation = member.standing().incarnation();
  }

  void start() {
    member.whenReady(this::step);
  }

  private void step() {
    LockspaceMembershipRecord now = follower.now();
    if (follower.tracked().version() == CachedStoreEntry.ABSENT) {
      createLockspace(now.joined(0, node, incarnation));
      return;
    }
    new LockspaceViewUpdate(member, follower, this::next, this::done).start();
  }

  /**
   * Returns the reason why this node's settings are rejected, if any. The first node to join fixes
   * the lockspace's settings for all later nodes.
   */
  private Optional<JoinOutcome> refusal(LockspaceMembershipRecord now) {
    if (now.isDeserted(member::isGone)) {
      return Optional.empty();
    }
    if (now.slots().size() != settings.slots()) {
      return Optional.of(
          new JoinOutcome.Mismatch(
              "slots", Integer.toString(settings.slots()), Integer.toString(now.slots().size())));
    }
    Map<String, String> ours = settings.parameters();
    Map<String, String> theirs = now.parameters();
    return Sets.union(ours.keySet(), theirs.keySet()).stream()
        .filter(name -> !ours.getOrDefault(name, "").equals(theirs.getOrDefault(name, "")))
        .sorted()
        .findFirst()
        .map(name ->
            new JoinOutcome.Mismatch(
                name, ours.getOrDefault(name, ""), theirs.getOrDefault(name, "")));
  }

  /**
   * Returns the lockspace's view as it will be after this node has joined. Before the join is
   * refused, the store must confirm that the cached view is current. An outdated view could list a
   * member that has already left, and cause a needless refusal.
   */
  private Optional<LockspaceMembershipRecord> next(LockspaceMembershipRecord now) {
    if (now.slotOf(incarnation).isPresent()) {
      return Optional.empty();
    }
    if (refusal(now).isPresent()) {
      return Optional.of(now);
    }
    if (!now.dead(member::isGone).isEmpty()) {
      return Optional.empty(); // The dead members must be purged first.
    }
    LockspaceMembershipRecord settled =
        now.isDeserted(member::isGone) ? now.withSettings(settings) : now;
    if (!takesOver && settled.lowestFree().isEmpty()) {
      OptionalInt longest = settled.longestWaiting();
      settled = longest.isPresent() ? settled.freed(longest.getAsInt()) : settled;
    }
    OptionalInt free = chooseSlot(settled);
    return Optional.of(free.isPresent() ? settled.joined(free.getAsInt(), node, incarnation) : now);
  }

  /**
   * Returns the slot to join, which is normally the lowest free slot. If all slots are waiting for
   * a takeover, no member is left to perform it, so this node takes slot 0. A node that takes a
   * dead node's slot before the takeover inherits that node's unfinished work.
   */
  private static OptionalInt chooseSlot(LockspaceMembershipRecord now) {
    OptionalInt free = now.lowestFree();
    List<SlotState> slots = now.slots();
    boolean abandoned = slots.stream().allMatch(SlotState.NeedsTakeover.class::isInstance);
    return abandoned ? OptionalInt.of(0) : free;
  }

  private void done(LockspaceMembershipRecord now) {
    OptionalInt slot = now.slotOf(incarnation);
    Optional<JoinOutcome> refusal = refusal(now);
    if (slot.isEmpty() && refusal.isPresent()) {
      member.notJoined(refusal.get());
      return;
    }
    if (slot.isEmpty() && !now.dead(member::isGone).isEmpty()) {
      // The purge of the dead members is in progress.
      var _ = member.loop().after(PURGE_RETRY, this::retry);
      return;
    }
    if (slot.isEmpty()) {
      long members = now.slots().stream().filter(SlotState.Member.class::isInstance).count();
      member.notJoined(new JoinOutcome.Full((int) members, now.slots().size() - (int) members));
      return;
    }
    long generation =
        now.log().stream()
            .filter(event -> event.kind() == LockspaceMembershipRecord.Kind.JOINED)
            .filter(event -> event.incarnation() == incarnation)
            .mapToLong(LockspaceMembershipRecord.Event::generation)
            .max()
            .orElse(now.generation());
    member.joined(slot.getAsInt(), generation);
  }

  /** Creates the lockspace, with this node in its first slot. */
  private void createLockspace(LockspaceMembershipRecord first) {
    LockspaceZnodePaths paths = member.paths();
    List<StoreOp> ops =
        List.of(
            member.standing().check(),
            create(paths.home(), Bytes.EMPTY),
            create(paths.locks(), Bytes.EMPTY),
            create(paths.view(), LockspaceViewCodec.encode(first)));
    member.commit(
        ops,
        "joining lockspace " + member.name(),
        () -> {
          follower.wrote(first);
          done(first);
          follower.accept();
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

  /** Creates the parent of all lockspaces, unless another node has just done so. */
  private void createParent() {
    member.onResult(
        member
            .store()
            .commit(
                List.of(member.standing().check(), create(LockspaceZnodePaths.ALL, Bytes.EMPTY))),
        _ -> retry(),
        this::retry);
  }

  private void retry() {
    follower.refresh();
    start();
  }

  private static StoreOp create(String path, Bytes data) {
    return new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT);
  }
}
