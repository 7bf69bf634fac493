package io.mirrorctl.core.array.internal.peer;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailureCause;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import org.jspecify.annotations.Nullable;

/**
 * The outcome of another node's change to the members, as recorded in the members' superblocks. The
 * outcome determines the member set that all nodes use after the change. Reading the outcome
 * changes nothing.
 *
 * <p>The rules follow the kernel's check_sb_changes: the roles in the freshest superblock apply.
 */
final class MemberChangeOutcome {
  /**
   * The amount that is added to the event count after a change of members whose outcome is unknown.
   * Several nodes in succession may attempt the change and die, and each attempt may raise the
   * event count. The amount is large enough to skip every event count that the failed attempts
   * could have written.
   */
  private static final int ATTEMPTS = 1000;

  /** The metadata that was read from a member. */
  private record Found(Superblock superblock, BadBlockLog badBlocks) {}

  private final MemberSet before;
  private final PendingMemberChange proposed;
  private final Map<Member, Found> found;
  private final Superblock freshest;

  /**
   * The members that may have lost writes from this node. Each entry describes the member as it was
   * before the change of members.
   */
  private final List<ParallelMemberIo.Failure> restarted;

  private MemberChangeOutcome(
      MemberSet before,
      PendingMemberChange proposed,
      Map<Member, Found> found,
      Superblock freshest,
      List<ParallelMemberIo.Failure> restarted) {
    this.before = before;
    this.proposed = proposed;
    this.found = found;
    this.freshest = freshest;
    this.restarted = restarted;
  }

  /**
   * Reads the superblocks of all available members, including faulty members and disks that are
   * being added. A disk that has lost unflushed writes rejects requests until the loss is
   * acknowledged. For such a disk, this method acknowledges the loss and retries the read. The
   * caller must then deal with the lost writes, which {@link #losses} reports.
   *
   * @param decided the event count of a change that a live node is making. If superblocks with this
   *     count mark a member as leaving, that member is not read, because its disk may hang
   */
  static MemberChangeOutcome read(MemberSet set, PendingMemberChange proposed, OptionalLong decided)
      throws ArrayException {
    Map<Member, Found> found = new LinkedHashMap<>();
    List<String> unread = new ArrayList<>();
    List<ParallelMemberIo.Failure> restarted = new ArrayList<>();
    List<MirrorLeg> givenUp =
        set.legs().stream().filter(leg -> leg.member().device().isAbandoned()).toList();
    for (MirrorLeg leg : set.legs()) {
      if (!givenUp.contains(leg)) {
        read(leg, found, unread).ifPresent(restarted::add);
      }
    }
    Optional<Superblock> told =
        freshest(found)
            .map(one -> one.events() >= decided.orElse(Long.MAX_VALUE) ? one.settled() : one);
    for (MirrorLeg leg : givenUp) {
      if (told.map(others -> isActive(others, leg)).orElse(true)) {
        readAgain(leg, found, unread).ifPresent(restarted::add);
      }
    }
    Optional<Superblock> freshest = freshest(found).map(Superblock::settled);
    if (freshest.isEmpty()) {
      throw ArrayException.failed(
          "the array has no member with a readable superblock: " + String.join("; ", unread));
    }
    for (Member member : proposed.incoming()) {
      var _ = read(new MirrorLeg(member, -1, new MemberState.Spare()), found, unread);
    }
    return new MemberChangeOutcome(set, proposed, found, freshest.get(), restarted);
  }

  private static Optional<Superblock> freshest(Map<Member, Found> found) {
    return Superblock.freshest(found.values().stream().map(Found::superblock));
  }

  private static boolean isActive(Superblock told, MirrorLeg leg) {
    return told.roleOf(leg.member().devNumber()) < told.raidDisks();
  }

  /** Reads a member that other nodes still rely on, even though this node has stopped using it. */
  private static Optional<ParallelMemberIo.Failure> readAgain(
      MirrorLeg leg, Map<Member, Found> found, List<String> unread) {
    Optional<ParallelMemberIo.Failure> out =
        ParallelMemberIo.attempt(leg, one -> one.member().device().reinstate());
    if (out.isPresent()) {
      unread.add(out.get().cause().getMessage());
      return Optional.empty();
    }
    return read(leg, found, unread);
  }

  /**
   * Reads a member's metadata. Returns a failure if the member's device reported that it has lost
   * unflushed writes.
   */
  private static Optional<ParallelMemberIo.Failure> read(
      MirrorLeg leg, Map<Member, Found> found, List<String> unread) {
    Optional<ParallelMemberIo.Failure> failure =
        ParallelMemberIo.attempt(leg, one -> read(one.member(), found));
    Optional<ParallelMemberIo.Failure> loss = failure.filter(ParallelMemberIo.Failure::isCacheLoss);
    if (loss.isPresent()) {
      leg.member().device().acknowledgeLoss();
      failure = ParallelMemberIo.attempt(leg, one -> read(one.member(), found));
    }
    failure.ifPresent(unreadable -> unread.add(unreadable.cause().getMessage()));
    return loss;
  }

  private static void read(Member member, Map<Member, Found> found) throws IOException {
    CandidateDisk candidate = CandidateDisk.read(member.device());
    if (candidate.superblock().deviceUuid().equals(member.uuid())) {
      found.put(member, new Found(candidate.superblock(), candidate.badBlocks()));
    }
  }

  /**
   * Returns the active members that may have lost writes from this node. Members that this change
   * starts to rebuild are omitted.
   */
  List<ParallelMemberIo.Failure> losses(MemberSet next) {
    List<ParallelMemberIo.Failure> losses = new ArrayList<>();
    for (ParallelMemberIo.Failure loss : restarted) {
      MirrorLeg was = loss.leg();
      next.find(was.member())
          .filter(leg -> was.receives() && leg.receives())
          .filter(leg -> !(was.isInSync() && leg.isRecovering()))
          .ifPresent(leg -> losses.add(new ParallelMemberIo.Failure(leg, loss.cause())));
    }
    return losses;
  }

  /** Returns the member's superblock, or null if it could not be read. */
  private @Nullable Superblock own(Member member) {
    Found read = found.get(member);
    return read == null ? null : read.superblock();
  }

  /** Returns the event count of the freshest superblock. */
  long events() {
    return freshest.events();
  }

  /** Returns whether the freshest superblock says that checksums are maintained. */
  boolean keepsChecksums() {
    return freshest.keepsChecksums();
  }

  /** Returns resync_offset of the freshest superblock, in sectors. */
  long resyncOffset() {
    return freshest.resyncOffset();
  }

  /** Returns the member set that the superblocks record after a completed change. */
  MemberSet set() throws ArrayException {
    return set(false, events());
  }

  /**
   * Returns the member set that all nodes adopt after an interrupted change, when no node knows how
   * far the change got. If a member was being re-added but its superblock was not updated, the
   * member stays faulty. An unreadable member becomes faulty. Because an unreadable member may have newer metadata than all the others, the new event count is set higher than any count that it could have.
   */
  MemberSet undecided() throws ArrayException {
    if (events() < before.events()) {
      throw ArrayException.failed(
          "the superblocks are older than expected: this node has event count %d, but the disks have only %d"
              .formatted(before.events(), events()));
    }
    boolean allRead =
        before.legs().stream().allMatch(leg -> leg.isFaulty() || found.containsKey(leg.member()));
    return set(true, allRead ? events() : events() + ATTEMPTS);
  }

  private MemberSet set(boolean undecided, long events) throws ArrayException {
    checkAllAttached();
    List<MirrorLeg> legs = new ArrayList<>();
    List<MirrorLeg> come = new ArrayList<>();
    for (Member member : proposed.incoming()) {
      arrived(member, undecided).ifPresent(come::add);
    }
    for (MirrorLeg leg : before.legs()) {
      if (!wasRemoved(leg) && !isSuperseded(leg, come)) {
        legs.add(settled(leg, undecided));
      }
    }
    legs.addAll(come);
    ImmutableList<MirrorLeg> all = ImmutableList.copyOf(legs);
    if (all.stream().noneMatch(MirrorLeg::isInSync)) {
      throw ArrayException.failed("this node cannot reach any in-sync member");
    }
    return new MemberSet(all, freshest.raidDisks(), freshest.size(), events);
  }

  /**
   * Returns the state of a disk that is being added, or empty if the disk's own superblock does not
   * show that it has joined the array.
   */
  private Optional<MirrorLeg> arrived(Member member, boolean undecided) throws ArrayException {
    int role = freshest.roleOf(member.devNumber());
    Superblock own = own(member);
    boolean told =
        own != null && own.events() == freshest.events() && own.devNumber() == member.devNumber();
    if (role >= freshest.raidDisks()) {
      return told && role == Superblock.ROLE_SPARE
          ? Optional.of(new MirrorLeg(member, -1, new MemberState.Spare()))
          : Optional.empty();
    }
    if (told) {
      return Optional.of(new MirrorLeg(member, role, AssemblyPlan.activeState(own)));
    }
    if (!undecided) {
      throw ArrayException.failed(
          member
              + " was added by other nodes, but the superblock that they wrote cannot be read here");
    }
    // Leave the role vacant, and leave the metadata on the disk unchanged.
    return Optional.empty();
  }

  /**
   * Returns whether a member has been removed from the array. A member has not been removed if it
   * still has a role, or if its superblock has the new event count. An active member that has
   * merely been marked as faulty has not been removed either.
   */
  private boolean wasRemoved(MirrorLeg leg) {
    int number = leg.member().devNumber();
    int role = freshest.roleOf(number);
    Superblock own = own(leg.member());
    boolean wasSpare = !leg.member().superblock().isActive();
    return proposed.isLeaving(number)
        && (role == Superblock.ROLE_SPARE || (role == Superblock.ROLE_FAULTY && wasSpare))
        && (own == null ? leg.isFaulty() : own.events() < freshest.events());
  }

  /**
   * Returns whether a new member now has the given member's device number or uses the same disk.
   */
  private static boolean isSuperseded(MirrorLeg leg, List<MirrorLeg> come) {
    Member old = leg.member();
    return !leg.receives()
        && come.stream()
            .map(MirrorLeg::member)
            .anyMatch(
                other -> other.devNumber() == old.devNumber() || other.disk().equals(old.disk()));
  }

  /**
   * Updates the member objects with the superblocks and bad-block logs that were read. A disk that
   * is being added is updated only if its superblock has the newest event count.
   */
  void applyToMembers() {
    found.forEach((member, read) -> {
      Superblock own = read.superblock();
      if (before.find(member).isPresent() || own.events() == freshest.events()) {
        member.superblock(own);
        member.badBlocks().follow(read.badBlocks());
      }
    });
  }

  private void checkAllAttached() throws ArrayException {
    for (int number = 0; number < freshest.devRoles().length(); number++) {
      int role = freshest.roleOf(number);
      int wanted = number;
      if (role < freshest.raidDisks()
          && before.withNumber(number).isEmpty()
          && proposed.incoming().stream().noneMatch(member -> member.devNumber() == wanted)) {
        throw ArrayException.failed(
            "member %d (role %d) is in use on other nodes and not attached here"
                .formatted(number, role));
      }
    }
  }

  private MirrorLeg settled(MirrorLeg leg, boolean undecided) throws ArrayException {
    int role = freshest.roleOf(leg.member().devNumber());
    if (role < freshest.raidDisks()) {
      return new MirrorLeg(leg.member(), role, leg.state()).with(active(leg, role, undecided));
    }
    Superblock own = own(leg.member());
    boolean told = own != null && own.events() == freshest.events();
    if (leg.isFaulty() && !(told && role == Superblock.ROLE_SPARE)) {
      return leg;
    }
    if (role != Superblock.ROLE_SPARE && isReplaced(leg)) {
      return leg.with(MemberState.Faulty.REPLACED);
    }
    return leg.with(
        role == Superblock.ROLE_SPARE ? new MemberState.Spare() : leg.member().failedElsewhere());
  }

  /** Returns whether the disk that replaces this member becomes in sync with this change. */
  private boolean isReplaced(MirrorLeg leg) {
    return before.legs().stream()
        .filter(other ->
            other.member() != leg.member() && other.role() == leg.role() && other.isRecovering())
        .map(other -> own(other.member()))
        .anyMatch(own ->
            own != null
                && own.isActive()
                && AssemblyPlan.activeState(own) instanceof MemberState.InSync);
  }

  private MemberState active(MirrorLeg leg, int role, boolean undecided) throws ArrayException {
    Superblock own = own(leg.member());
    // A member may lag by one event if the node that made the change died before writing to it.
    if (own != null && own.events() + 1 >= freshest.events()) {
      // The member is a spare whose superblock does not record its role yet.
      return own.isActive()
          ? AssemblyPlan.activeState(own)
          : AssemblyPlan.activated(role, freshest);
    }
    if (!undecided) {
      throw ArrayException.failed(
          leg.member() + " is in use on other nodes and cannot be read here");
    }
    if (own == null && leg.receives()) {
      leg.member().failed(DiskFailureCause.UNREACHABLE);
    }
    return new MemberState.Faulty(
        own == null
            ? "could not be read after a node died in the middle of a change"
            : "the node that was re-adding it died before the change was complete; re-add it");
  }
}
