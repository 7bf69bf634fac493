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
import io.mirrorctl.core.array.internal.membership.IdleDiskWaitLimiter;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailureCause;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * The outcome of another node's change to the array's member disks, as recorded in their
 * superblocks. The outcome determines the member set that all nodes use after the change. Reading
 * the outcome changes nothing.
 *
 * <p>The members' roles are taken from the freshest (most recent) superblock, as in the Linux md
 * function {@code check_sb_changes}.
 */
final class MemberChangeOutcome {
  /**
   * The amount that is added to the event count after a membership change whose outcome is unknown.
   * Several nodes in succession may attempt the change and die, and each attempt may raise the
   * event count. The amount is large enough to skip every event count that the failed attempts
   * could have written.
   */
  private static final int EVENT_COUNT_MARGIN = 1000;

  /** The metadata that was read from a member. */
  private record DiskMetadata(Superblock superblock, BadBlockLog badBlocks) {}

  private final MemberSet before;
  private final PendingMemberChange proposed;
  private final Map<Member, DiskMetadata> found;
  private final Superblock freshest;

  /**
   * The members that may have lost writes from this node. Each entry describes the member as it was
   * before the membership change.
   */
  private final List<ParallelMemberIo.Failure> cacheLosses;

  private MemberChangeOutcome(
      MemberSet before,
      PendingMemberChange proposed,
      Map<Member, DiskMetadata> found,
      Superblock freshest,
      List<ParallelMemberIo.Failure> cacheLosses) {
    this.before = before;
    this.proposed = proposed;
    this.found = found;
    this.freshest = freshest;
    this.cacheLosses = cacheLosses;
  }

  /**
   * Reads the superblocks of all available members, including faulty members and disks that are
   * being added. A disk that has lost unflushed writes rejects requests until the loss is
   * acknowledged. For such a disk, this method acknowledges the loss and retries the read. The
   * caller must then deal with the lost writes, which {@link #cacheLosses} reports.
   *
   * @param committedEvents the event count of a change that a live node is making. If superblocks
   *     with this count exclude a member, that member is not awaited, because its disk may hang
   */
  static MemberChangeOutcome read(
      MemberSet set,
      PendingMemberChange proposed,
      OptionalLong committedEvents,
      IdleDiskWaitLimiter idleDisks,
      Executor io)
      throws ArrayException {
    Map<Member, DiskMetadata> found = new LinkedHashMap<>();
    List<String> readErrors = new CopyOnWriteArrayList<>();
    List<ParallelMemberIo.Failure> cacheLosses = new CopyOnWriteArrayList<>();
    List<MirrorLeg> idle = set.legs().stream().filter(leg -> !leg.receivesWrites()).toList();
    List<MirrorLeg> usable;
    Map<Member, DiskMetadata> results = new ConcurrentHashMap<>();
    try (var _ = idleDisks.limit(idle)) {
      usable = set.legs().stream().filter(leg -> !leg.member().device().isAbandoned()).toList();
      // The reads run concurrently, so that several silent disks cost one timeout at most.
      var _ =
          ParallelMemberIo.run(
              usable,
              leg -> {
                read(leg, results, readErrors).ifPresent(cacheLosses::add);
                abandonExcluded(set, results, committedEvents);
              },
              io);
    }
    List<MirrorLeg> abandoned = new ArrayList<>();
    for (MirrorLeg leg : set.legs()) {
      DiskMetadata result = results.get(leg.member());
      if (result != null) {
        found.put(leg.member(), result);
      } else if (!usable.contains(leg)
          || (idle.contains(leg) && leg.member().device().isAbandoned())) {
        abandoned.add(leg);
      }
    }
    Optional<Superblock> newest =
        freshest(found)
            .map(one ->
                one.events() >= committedEvents.orElse(Long.MAX_VALUE) ? one.settled() : one);
    for (MirrorLeg leg : abandoned) {
      if (newest.map(others -> isActive(others, leg)).orElse(true)) {
        reinstateAndRead(leg, found, readErrors).ifPresent(cacheLosses::add);
      }
    }
    Optional<Superblock> freshest = freshest(found).map(Superblock::settled);
    if (freshest.isEmpty()) {
      throw ArrayException.failed(
          "the array has no member with a readable superblock: " + String.join("; ", readErrors));
    }
    for (Member member : proposed.incoming()) {
      var leg = new MirrorLeg(member, -1, new MemberState.Spare());
      // A former member that has received no role may be the disk that made its own re-add fail.
      boolean mayHang = member.superblock().isActive() && !isActive(freshest.get(), leg);
      try (var _ = idleDisks.limit(mayHang ? List.of(leg) : List.of())) {
        var _ = read(leg, found, readErrors);
      }
    }
    return new MemberChangeOutcome(set, proposed, found, freshest.get(), cacheLosses);
  }

  /**
   * Stops waiting for the members that the committed change excludes. The node that made the change
   * may have given up on them after it had told the other nodes which members were failing.
   */
  private static void abandonExcluded(
      MemberSet set, Map<Member, DiskMetadata> found, OptionalLong committedEvents) {
    freshest(found)
        .filter(newest -> newest.events() >= committedEvents.orElse(Long.MAX_VALUE))
        .map(Superblock::settled)
        .ifPresent(newest ->
            set.writable().stream()
                .filter(leg -> !found.containsKey(leg.member()))
                .filter(leg -> newest.roleOf(leg.member().devNumber()) == Superblock.ROLE_FAULTY)
                .forEach(leg -> leg.member().device().abandon("another node has excluded it")));
  }

  private static Optional<Superblock> freshest(Map<Member, DiskMetadata> found) {
    return Superblock.freshest(found.values().stream().map(DiskMetadata::superblock));
  }

  private static boolean isActive(Superblock newest, MirrorLeg leg) {
    return newest.roleOf(leg.member().devNumber()) < newest.raidDisks();
  }

  /**
   * Reinstates a member that this node has stopped using, and reads its metadata. This is necessary
   * because other nodes still rely on the member.
   */
  private static Optional<ParallelMemberIo.Failure> reinstateAndRead(
      MirrorLeg leg, Map<Member, DiskMetadata> found, List<String> readErrors) {
    Optional<ParallelMemberIo.Failure> failure =
        ParallelMemberIo.attempt(leg, one -> one.member().device().reinstate());
    if (failure.isPresent()) {
      readErrors.add(failure.get().cause().getMessage());
      return Optional.empty();
    }
    return read(leg, found, readErrors);
  }

  /**
   * Reads a member's metadata. Returns a failure if the member's device reported that it has lost
   * unflushed writes.
   */
  private static Optional<ParallelMemberIo.Failure> read(
      MirrorLeg leg, Map<Member, DiskMetadata> found, List<String> readErrors) {
    Optional<ParallelMemberIo.Failure> failure =
        ParallelMemberIo.attempt(leg, one -> read(one.member(), found));
    Optional<ParallelMemberIo.Failure> loss = failure.filter(ParallelMemberIo.Failure::isCacheLoss);
    if (loss.isPresent()) {
      leg.member().device().acknowledgeLoss();
      failure = ParallelMemberIo.attempt(leg, one -> read(one.member(), found));
    }
    failure.ifPresent(unreadable -> readErrors.add(unreadable.cause().getMessage()));
    return loss;
  }

  private static void read(Member member, Map<Member, DiskMetadata> found) throws IOException {
    CandidateDisk candidate = CandidateDisk.read(member.device());
    if (candidate.superblock().deviceUuid().equals(member.uuid())) {
      found.put(member, new DiskMetadata(candidate.superblock(), candidate.badBlocks()));
    }
  }

  /**
   * Returns the active members that may have lost writes from this node. A member is omitted if
   * this membership change starts its rebuild.
   */
  List<ParallelMemberIo.Failure> cacheLosses(MemberSet next) {
    List<ParallelMemberIo.Failure> losses = new ArrayList<>();
    for (ParallelMemberIo.Failure loss : cacheLosses) {
      MirrorLeg previous = loss.leg();
      next.find(previous.member())
          .filter(leg -> previous.receivesWrites() && leg.receivesWrites())
          .filter(leg -> !(previous.isInSync() && leg.isRecovering()))
          .ifPresent(leg -> losses.add(new ParallelMemberIo.Failure(leg, loss.cause())));
    }
    return losses;
  }

  /** Returns the member's superblock, or null if it could not be read. */
  private @Nullable Superblock superblockOf(Member member) {
    DiskMetadata read = found.get(member);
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

  /** Returns the {@code resync_offset} field of the freshest superblock, in sectors. */
  long resyncOffset() {
    return freshest.resyncOffset();
  }

  /** Returns the member set that the superblocks record after a completed change. */
  MemberSet memberSet() throws ArrayException {
    return memberSet(false, events());
  }

  /**
   * Returns the member set that all nodes adopt when a membership change was interrupted and no
   * node knows how far it had progressed. If a member was being re-added but its superblock was not
   * updated, the member stays faulty. An unreadable member becomes faulty. That member might have
   * newer metadata than all the others, so the new event count is set above any count that an
   * unreadable member could hold.
   */
  MemberSet memberSetAfterInterruption() throws ArrayException {
    if (events() < before.events()) {
      throw ArrayException.failed(
          "the superblocks are older than expected: this node has event count %d, but the disks have event count %d"
              .formatted(before.events(), events()));
    }
    boolean allRead =
        before.legs().stream().allMatch(leg -> leg.isFaulty() || found.containsKey(leg.member()));
    return memberSet(true, allRead ? events() : events() + EVENT_COUNT_MARGIN);
  }

  private MemberSet memberSet(boolean interrupted, long events) throws ArrayException {
    checkAllAttached();
    List<MirrorLeg> legs = new ArrayList<>();
    List<MirrorLeg> added = new ArrayList<>();
    for (Member member : proposed.incoming()) {
      resolveAddedLeg(member, interrupted).ifPresent(added::add);
    }
    for (MirrorLeg leg : before.legs()) {
      if (!wasRemoved(leg) && !isSuperseded(leg, added)) {
        legs.add(resolveLeg(leg, interrupted));
      }
    }
    legs.addAll(added);
    ImmutableList<MirrorLeg> all = ImmutableList.copyOf(legs);
    if (all.stream().noneMatch(MirrorLeg::isInSync)) {
      throw ArrayException.failed("this node cannot reach any in-sync member");
    }
    return new MemberSet(
        all, freshest.raidDisks(), freshest.size(), events, DataFlags.of(freshest));
  }

  /**
   * Returns the state of a disk that is being added, or empty if the disk's own superblock does not
   * show that it has joined the array.
   */
  private Optional<MirrorLeg> resolveAddedLeg(Member member, boolean interrupted)
      throws ArrayException {
    int role = freshest.roleOf(member.devNumber());
    Superblock own = superblockOf(member);
    boolean upToDate =
        own != null && own.events() == freshest.events() && own.devNumber() == member.devNumber();
    if (role >= freshest.raidDisks()) {
      return isListedSpare(member) && upToDate
          ? Optional.of(new MirrorLeg(member, -1, new MemberState.Spare()))
          : Optional.empty();
    }
    if (upToDate) {
      return Optional.of(new MirrorLeg(member, role, AssemblyPlan.activeState(own)));
    }
    if (!interrupted) {
      throw ArrayException.failed(
          member
              + " was added by other nodes, but the superblock that they wrote cannot be read here");
    }
    // Leave the role vacant, and leave the metadata on the disk unchanged.
    return Optional.empty();
  }

  /**
   * Returns whether the change has recorded the disk as a spare. A disk that claims a role has the
   * interim superblock of a re-add that was rolled back.
   */
  private boolean isListedSpare(Member member) {
    Superblock own = superblockOf(member);
    return own != null
        && own.events() == freshest.events()
        && !own.isActive()
        && freshest.roleOf(member.devNumber()) == Superblock.ROLE_SPARE;
  }

  /**
   * Returns whether a member has been removed from the array. A member has not been removed if it
   * still has a role, or if its superblock has the new event count. An active member that has
   * merely been marked as faulty has not been removed either.
   */
  private boolean wasRemoved(MirrorLeg leg) {
    int number = leg.member().devNumber();
    int role = freshest.roleOf(number);
    Superblock own = superblockOf(leg.member());
    boolean wasSpare = !leg.member().superblock().isActive();
    return proposed.isLeaving(number)
        && (role == Superblock.ROLE_SPARE || (role == Superblock.ROLE_FAULTY && wasSpare))
        && (own == null
            ? leg.isFaulty() || role == Superblock.ROLE_FAULTY
            : own.events() < freshest.events());
  }

  /**
   * Returns whether the given member receives no writes and has been superseded by an added member
   * with the same device number or the same disk.
   */
  private static boolean isSuperseded(MirrorLeg leg, List<MirrorLeg> added) {
    Member old = leg.member();
    return !leg.receivesWrites()
        && added.stream()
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
        member.resumeOffset(Math.max(member.resumeOffset(), RebuildResumePoint.of(own)));
        member.badBlocks().adoptPeerLog(read.badBlocks());
      }
    });
  }

  private void checkAllAttached() throws ArrayException {
    for (int number = 0; number < freshest.devRoles().length(); number++) {
      int role = freshest.roleOf(number);
      int wanted = number;
      if (role < freshest.raidDisks()
          && before.findByNumber(number).isEmpty()
          && proposed.incoming().stream().noneMatch(member -> member.devNumber() == wanted)) {
        throw ArrayException.failed(
            "member %d (role %d) is in use on other nodes but is not open on this node"
                .formatted(number, role));
      }
    }
  }

  private MirrorLeg resolveLeg(MirrorLeg leg, boolean interrupted) throws ArrayException {
    int role = freshest.roleOf(leg.member().devNumber());
    if (role < freshest.raidDisks()) {
      return new MirrorLeg(leg.member(), role, leg.state())
          .with(resolveActiveState(leg, role, interrupted));
    }
    if (leg.isFaulty() && !isListedSpare(leg.member())) {
      return leg;
    }
    if (role != Superblock.ROLE_SPARE && isReplaced(leg)) {
      return leg.with(MemberState.Faulty.REPLACED);
    }
    return leg.with(
        role == Superblock.ROLE_SPARE ? new MemberState.Spare() : leg.member().peerFailureState());
  }

  /**
   * Returns whether this membership change marks the disk that replaces the given member as in
   * sync.
   */
  private boolean isReplaced(MirrorLeg leg) {
    return before.legs().stream()
        .filter(other ->
            other.member() != leg.member() && other.role() == leg.role() && other.isRecovering())
        .map(other -> superblockOf(other.member()))
        .anyMatch(own ->
            own != null
                && own.isActive()
                && AssemblyPlan.activeState(own) instanceof MemberState.InSync);
  }

  private MemberState resolveActiveState(MirrorLeg leg, int role, boolean interrupted)
      throws ArrayException {
    Superblock own = superblockOf(leg.member());
    // A member may lag by one event if the node that made the change died before writing to it.
    if (own != null && own.events() + 1 >= freshest.events()) {
      // The member is a spare whose superblock does not record its role yet.
      return own.isActive()
          ? AssemblyPlan.activeState(own)
          : AssemblyPlan.activatedSpareState(role, freshest);
    }
    if (!interrupted) {
      throw ArrayException.failed(
          leg.member() + " is in use on other nodes and cannot be read here");
    }
    if (own == null && !leg.isFaulty()) {
      leg.member().recordFailureCause(DiskFailureCause.UNREACHABLE);
    }
    return new MemberState.Faulty(
        own == null
            ? "could not be read after a node died in the middle of a change"
            : "the node that was re-adding it died before the change was complete; re-add it");
  }
}
