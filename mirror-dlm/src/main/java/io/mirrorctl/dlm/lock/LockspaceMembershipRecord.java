package io.mirrorctl.dlm.lock;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.collect.ImmutableSortedSet;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.function.LongPredicate;
import java.util.stream.IntStream;

/**
 * The stored view of a lockspace: its members and its recent history. The methods of this record
 * define all transitions from one view to the next.
 *
 * @param generation a counter that increases by one with every change to the slots
 * @param dying the slots whose members are dead and whose locks are being purged; while this set is
 *     not empty, no other change is allowed
 * @param log the events of the last {@link #LOG_GENERATIONS} generations, in order
 */
record LockspaceMembershipRecord(
    long generation,
    List<SlotState> slots,
    Set<Integer> dying,
    Map<String, String> parameters,
    List<Event> log) {

  /**
   * The number of view generations whose events, such as joins and departures, are kept in the
   * history. A member that misses more generations than this cannot report the missed events to its
   * listener, and therefore halts.
   */
  static final int LOG_GENERATIONS = 64;

  /** The type of a slot event. */
  enum Kind {
    JOINED,
    /** The member left, and its slot became free. */
    LEFT,
    /** The member left, and its slot needs a takeover. */
    LEFT_WITH_WORK,
    DIED,
    FREED
  }

  /** A change to a slot, together with the node that held the slot. */
  record Event(long generation, Kind kind, int slot, int node, long incarnation) {}

  LockspaceMembershipRecord {
    slots = List.copyOf(slots);
    dying = ImmutableSortedSet.copyOf(dying);
    parameters = ImmutableSortedMap.copyOf(parameters);
    log = List.copyOf(log);
  }

  /** Returns the view of a lockspace that no node has joined yet. */
  static LockspaceMembershipRecord initial(LockspaceSettings settings) {
    return new LockspaceMembershipRecord(
        0,
        Collections.nCopies(settings.slots(), new SlotState.Free()),
        Set.of(),
        settings.parameters(),
        List.of());
  }

  /**
   * Returns whether the lockspace has no live member. Once no live member remains, the settings of
   * the former members no longer apply.
   */
  boolean hasNoLiveMembers(LongPredicate isGone) {
    return slots.stream()
        .noneMatch(
            slot -> slot instanceof SlotState.Member member && !isGone.test(member.incarnation()));
  }

  /**
   * Returns a copy of this view with the settings of a joining node. Call this method only when the
   * lockspace has no members. Pending takeovers are preserved, except for slots beyond the new slot
   * count.
   */
  LockspaceMembershipRecord withSettings(LockspaceSettings settings) {
    List<SlotState> next = new ArrayList<>(initial(settings).slots());
    for (int slot = 0; slot < Math.min(next.size(), slots.size()); slot++) {
      next.set(slot, slots.get(slot));
    }
    return new LockspaceMembershipRecord(
        generation, next, Set.of(), settings.parameters(), List.of());
  }

  boolean isRecovering() {
    return !dying.isEmpty();
  }

  /** Returns the slot of the member with the given incarnation. */
  OptionalInt slotOf(long incarnation) {
    for (int slot = 0; slot < slots.size(); slot++) {
      if (slots.get(slot) instanceof SlotState.Member member
          && member.incarnation() == incarnation) {
        return OptionalInt.of(slot);
      }
    }
    return OptionalInt.empty();
  }

  OptionalInt lowestFreeSlot() {
    int slot = slots.indexOf(new SlotState.Free());
    return slot < 0 ? OptionalInt.empty() : OptionalInt.of(slot);
  }

  /** Returns the slot that has been waiting longest for a takeover. */
  OptionalInt oldestTakeoverSlot() {
    return IntStream.range(0, slots.size())
        .filter(slot -> slots.get(slot) instanceof SlotState.NeedsTakeover)
        .boxed()
        .min(
            Comparator.comparingLong(
                slot -> ((SlotState.NeedsTakeover) slots.get(slot)).generation()))
        .map(OptionalInt::of)
        .orElse(OptionalInt.empty());
  }

  /**
   * Returns the slots of the members whose incarnation has ended, including the slots that are
   * being purged.
   */
  Set<Integer> deadSlots(LongPredicate isGone) {
    ImmutableSortedSet.Builder<Integer> dead = ImmutableSortedSet.naturalOrder();
    for (int slot = 0; slot < slots.size(); slot++) {
      if (slots.get(slot) instanceof SlotState.Member member
          && (dying.contains(slot) || isGone.test(member.incarnation()))) {
        dead.add(slot);
      }
    }
    return dead.build();
  }

  /** Returns whether the locks of the given owner are being purged. */
  boolean isDying(LockOwner owner) {
    return dying.contains(owner.slot())
        && slots.get(owner.slot()) instanceof SlotState.Member member
        && member.incarnation() == owner.incarnation();
  }

  LockspaceMembershipRecord afterJoin(int slot, int node, long incarnation) {
    return with(slot, new SlotState.Member(node, incarnation), Kind.JOINED, node, incarnation);
  }

  LockspaceMembershipRecord afterLeave(int slot, Lockspace.Leaving how) {
    SlotState.Member member = (SlotState.Member) slots.get(slot);
    return switch (how) {
      case CLEAN ->
          with(slot, new SlotState.Free(), Kind.LEFT, member.node(), member.incarnation());
      case NEEDS_TAKEOVER ->
          with(
              slot,
              needsTakeover(member),
              Kind.LEFT_WITH_WORK,
              member.node(),
              member.incarnation());
    };
  }

  LockspaceMembershipRecord withSlotFreed(int slot) {
    SlotState.NeedsTakeover last = (SlotState.NeedsTakeover) slots.get(slot);
    return with(slot, new SlotState.Free(), Kind.FREED, last.node(), last.incarnation());
  }

  /**
   * Returns whether the member in the given slot is the only member. Dead members that are being
   * purged still count as members.
   */
  boolean isOnlyMember(int slot) {
    return IntStream.range(0, slots.size())
        .noneMatch(other -> other != slot && slots.get(other) instanceof SlotState.Member);
  }

  /**
   * Returns a copy of this view with the parameter set to the given text. If the text is absent,
   * the parameter is removed.
   */
  LockspaceMembershipRecord withParameter(String parameter, Optional<String> text) {
    Map<String, String> next = new HashMap<>(parameters);
    next.remove(parameter);
    text.ifPresent(value -> next.put(parameter, value));
    return new LockspaceMembershipRecord(generation, slots, dying, next, log);
  }

  /**
   * Returns a copy of this view in which the members in the given slots are marked as dead, so that
   * their locks will be purged. Lock activity is suspended until {@link #finishRecovery}.
   */
  LockspaceMembershipRecord beginRecovery(Set<Integer> dead) {
    return new LockspaceMembershipRecord(generation, slots, dead, parameters, log);
  }

  /**
   * Returns the view that replaces this one after the locks of the dead members have been purged.
   */
  LockspaceMembershipRecord finishRecovery() {
    List<SlotState> next = new ArrayList<>(slots);
    List<Event> events = new ArrayList<>();
    for (int slot : dying) {
      SlotState.Member member = (SlotState.Member) slots.get(slot);
      next.set(slot, needsTakeover(member));
      events.add(new Event(generation + 1, Kind.DIED, slot, member.node(), member.incarnation()));
    }
    return next(next, events);
  }

  private SlotState needsTakeover(SlotState.Member member) {
    return new SlotState.NeedsTakeover(member.node(), member.incarnation(), generation + 1);
  }

  private LockspaceMembershipRecord with(
      int slot, SlotState state, Kind kind, int node, long incarnation) {
    List<SlotState> next = new ArrayList<>(slots);
    next.set(slot, state);
    return next(next, List.of(new Event(generation + 1, kind, slot, node, incarnation)));
  }

  private LockspaceMembershipRecord next(List<SlotState> next, List<Event> events) {
    List<Event> kept = new ArrayList<>(log);
    kept.removeIf(event -> event.generation() + LOG_GENERATIONS <= generation + 1);
    kept.addAll(events);
    return new LockspaceMembershipRecord(generation + 1, next, Set.of(), parameters, kept);
  }

  LockspaceView toView() {
    return new LockspaceView(generation, slots);
  }
}
