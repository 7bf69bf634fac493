package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.management.ArrayResizer;
import io.mirrorctl.core.array.internal.management.DiskBeingAdded;
import io.mirrorctl.core.array.internal.management.ManagementLayer;
import io.mirrorctl.core.array.internal.management.NewMemberDiskInitializer;
import io.mirrorctl.core.array.internal.management.ReAddCommands;
import io.mirrorctl.core.array.internal.management.ReAddEligibility;
import io.mirrorctl.core.array.internal.management.ReAddPreconditionCheck;
import io.mirrorctl.core.array.internal.management.RemovalGuard;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.AdminCommandLock;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.RemovedDiskIoTracker;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MemberIdentityCheck;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskId;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The operations that change the disks or the size of one array: add, fail, remove, re-add, replace
 * and grow. Disks are identified by {@link BlockDevice#name}. Each call returns when the change is
 * durable; any rebuild continues in the background.
 *
 * <p>Threading: thread-safe; calls execute one at a time. Failure: after an {@link ArrayException},
 * nothing has been changed.
 */
public final class Members {
  private static final System.Logger LOG = System.getLogger(Members.class.getName());

  private final ArrayAccessMode access;
  private final MaxMemberSectorSize maxSectorSize;
  private final RangeLock rangeLock;
  private final ResyncThreadCoordinator resyncCoordinator;
  private final AdminCommandLock commandLock;
  private final DiskWatchdog watchdog;
  private final DiskIdentityMonitor identityMonitor;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final RemovedDiskIoTracker removedDisks;
  private final ArrayControl control;
  private final NewMemberDiskInitializer diskInitializer;
  private final ReAddEligibility reAddEligibility;
  private final RemovalGuard removalGuard;
  private final ArrayResizer resizer;
  private final Env env;

  Members(
      ArrayAccessMode access,
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      RangeLock rangeLock,
      ResyncThreadCoordinator resyncCoordinator,
      AdminCommandLock commandLock,
      DiskWatchdog watchdog,
      DiskIdentityMonitor identityMonitor,
      ClusterPort cluster,
      Env env,
      RemovedDiskIoTracker removedDisks,
      ArrayControl control,
      ManagementLayer management,
      RemovalGuard removalGuard) {
    this.access = access;
    this.maxSectorSize = maxSectorSize;
    this.rangeLock = rangeLock;
    this.resyncCoordinator = resyncCoordinator;
    this.commandLock = commandLock;
    this.watchdog = watchdog;
    this.identityMonitor = identityMonitor;
    this.members = members;
    this.cluster = cluster;
    this.removedDisks = removedDisks;
    this.control = control;
    this.diskInitializer = management.diskInitializer();
    this.reAddEligibility = management.reAddEligibility();
    this.removalGuard = removalGuard;
    this.resizer = management.resizer();
    this.env = env;
  }

  /** Returns an object that checks whether a change would be refused, without making the change. */
  public DryRun dryRun() {
    return new DryRun(this, diskInitializer, reAddEligibility, removalGuard, access, members);
  }

  /**
   * Fails a member immediately, so that requests no longer wait for the member's disk. This method
   * refuses to fail the last in-sync member. After this call, the disk is not re-added
   * automatically, even if it was already faulty or missing.
   */
  public void fail(String disk) throws IOException {
    access.checkWritable();
    DiskId id = identify(disk);
    do {
      Optional<MirrorLeg> leg = members.current().find(id.uuid());
      if (leg.isPresent()) {
        fail(leg.get().member());
      }
    } while (!cancelReAdd(id, DiskFailureCause.OPERATOR));
  }

  /**
   * Finds a member by name. The search includes missing members that appear only in the array's
   * history of disk failures.
   */
  DiskId identify(String disk) throws IOException {
    Optional<DiskId> known = lookUp(disk);
    return known.isPresent() ? known.get() : find(disk).member().id();
  }

  private Optional<DiskId> lookUp(String disk) throws IOException {
    MemberSet set = members.current();
    Optional<MirrorLeg> leg = set.findFirst(member -> member.disk().equals(disk));
    if (leg.isEmpty()) {
      for (DiskFailureHistory entry : members.failureLog().read().disks().reverse()) {
        if (entry.disk().name().equals(disk)
            && entry.cause() != DiskFailureCause.REMOVED
            && !set.has(entry.disk().uuid())) {
          return Optional.of(entry.disk());
        }
      }
    }
    return leg.map(found -> found.member().id());
  }

  /**
   * Records that an operator has disabled automatic re-add for a disk.
   *
   * @return false if the disk is in use, for example because a re-add was already in progress
   */
  private boolean cancelReAdd(DiskId disk, DiskFailureCause cause) throws IOException {
    DiskFailureRecorder recorder = members.failureLog();
    if (!recorder.isOpen()) {
      return true;
    }
    MemberSet set = members.current();
    while (set.find(disk.uuid()).filter(MirrorLeg::receivesWrites).isEmpty()) {
      long events = set.events();
      var failure = new DiskFailure(cause, events - 1, events);
      recorder.update(record -> record.withFailure(disk, failure, env.wallClock().instant()));
      set = members.awaitChanges();
      if (set.events() == events) {
        return true;
      }
    }
    return false;
  }

  private void fail(Member member) throws IOException {
    var failing = new FailMemberStep(member);
    if (failing.apply(members.current()) == members.current()) {
      return;
    }
    checkOthersRespond(member);
    member.device().setPendingRemoval(FailMemberStep.CAUSE);
    boolean failed = false;
    // Shorten the disk timeout, because clients wait while the change accesses the other members
    // again.
    watchdog.shortenTimeout();
    try {
      member.recordFailureCause(DiskFailureCause.OPERATOR);
      members.change(failing);
      failed = true;
    } finally {
      watchdog.restoreTimeout();
      if (!failed) {
        member.device().setPendingRemoval(null);
        member.clearFailureCause();
      }
    }
  }

  /**
   * Checks that at least one other in-sync member is responding. This check runs before the given
   * member is marked as faulty. Without the check, the array could lose its only working disk and
   * be left with a hung disk.
   */
  private void checkOthersRespond(Member failing) throws IOException {
    List<Member> others =
        members.current().inSync().stream()
            .map(MirrorLeg::member)
            .filter(other -> other != failing)
            .toList();
    if (!others.isEmpty()
        && (others.stream().allMatch(other -> other.device().isStalled())
            || !isAnyResponding(others))) {
      String unresponsiveDisk = others.getFirst().disk();
      throw ArrayException.refused(
          "%s does not respond, so failing %s would leave the array without a working copy of its data; if %s is the broken disk, run mirrorctl fail %s %s"
              .formatted(
                  unresponsiveDisk,
                  failing.disk(),
                  unresponsiveDisk,
                  access.name(),
                  ShellQuoter.quote(unresponsiveDisk)));
    }
  }

  /**
   * Returns whether any of the disks responds. Each disk is probed, because a hung disk can only be
   * detected by sending it a request.
   */
  private boolean isAnyResponding(List<Member> disks) throws InterruptedIOException {
    var responded = new AtomicBoolean();
    var done = new CountDownLatch(1);
    var remaining = new AtomicInteger(disks.size());
    for (Member disk : disks) {
      env.ioWhenPossible(() -> {
        boolean responds = respondsToProbe(disk);
        if (responds) {
          responded.set(true);
        }
        if (remaining.decrementAndGet() == 0 || responds) {
          done.countDown();
        }
      });
    }
    Future<?> timeout =
        env.timer()
            .schedule(done::countDown, DiskWatchdog.SHORT_TIMEOUT_NANOS, TimeUnit.NANOSECONDS);
    try {
      done.await();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while checking whether the other disks respond");
    } finally {
      timeout.cancel(false);
    }
    return responded.get();
  }

  private boolean respondsToProbe(Member disk) {
    try {
      control.probe(disk.devNumber());
      return true;
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", disk, e.getMessage());
      return false;
    }
  }

  /** A change of the member set that marks a member as faulty at an operator's request. */
  private record FailMemberStep(Member member) implements MemberSetManager.Step {
    static final String CAUSE = "failed by the operator";

    @Override
    public MemberSet apply(MemberSet set) throws ArrayException {
      MirrorLeg current = set.find(member).orElse(null);
      if (current == null || current.isFaulty()) {
        return set;
      }
      if (current.isInSync() && set.inSync().size() == 1) {
        throw ArrayException.refused(
            member
                + " is the last in-sync member; without it the array has no data; first add another disk, and wait until it is in sync");
      }
      return set.with(member, leg -> leg.with(new MemberState.Faulty(CAUSE)));
    }

    @Override
    public Set<Integer> failing() {
      return Set.of(member.devNumber());
    }
  }

  /**
   * Removes a faulty member or a spare on every node, and closes its device. The disk is not
   * written to. It is removed even if there is a {@link #reasonToKeep} it.
   */
  public void remove(String disk) throws IOException {
    commandLock.run(() -> {
      access.checkWritable();
      DiskId id = identify(disk);
      // A member that is in use is refused below.
      boolean _ = cancelReAdd(id, DiskFailureCause.REMOVED);
      Optional<MirrorLeg> leg = members.current().find(id.uuid());
      if (leg.isPresent()) {
        detach(leg.get());
      }
    });
  }

  /**
   * Removes a disk that {@link #replace} has replaced, without writing to it. If the disk has
   * already left the array, this method only checks that its data is not needed.
   *
   * @throws ArrayException with the reason {@code PROTECTED} if the old disk may hold the only good
   *     copy of some data, and with {@code FAILED} if the new disk is not in sync or does not
   *     respond
   */
  public void removeReplaced(String oldDisk, String newDisk) throws IOException {
    commandLock.run(() -> {
      access.checkWritable();
      // An idle array has not noticed that the new disk is gone.
      if (!respondsToProbe(removalGuard.inSyncSuccessor(members.current(), oldDisk, newDisk))) {
        throw ArrayException.failed(
            "%s was not removed, because %s does not respond; check that disk, and repeat the command"
                .formatted(oldDisk, newDisk));
      }
      removeIf(lookUp(oldDisk), removalGuard.isReplaced(oldDisk, newDisk));
    });
  }

  /**
   * Returns why a faulty member may hold the only good copy of some data, and what to do about it.
   * The text calls the disk "it". This method does not block, so it can lag behind the findings of
   * other nodes by some seconds.
   */
  public Optional<String> reasonToKeep(String disk) {
    return removalGuard.reasonToKeep(members.current(), disk);
  }

  private void removeIf(Optional<DiskId> disk, RemovalGuard.Condition condition)
      throws IOException {
    // This first check keeps a refused command from changing the recorded cause of the failure.
    removalGuard.checkNow(condition, members.current());
    if (disk.isEmpty()) {
      return;
    }
    boolean _ = cancelReAdd(disk.get(), DiskFailureCause.REMOVED);
    Optional<MirrorLeg> leg = members.current().find(disk.get().uuid());
    if (leg.isPresent()) {
      members.change(removalGuard.guard(condition, set -> without(set, leg.get())));
      removedDisks.release(leg.get().member());
    }
  }

  /** Removes an unused member from the array and closes its device. */
  void detach(MirrorLeg leg) throws IOException {
    commandLock.run(() -> {
      members.change(set -> without(set, leg));
      removedDisks.release(leg.member());
    });
  }

  static MemberSet without(MemberSet set, MirrorLeg leg) throws ArrayException {
    if (set.find(leg.member()).orElse(leg).receivesWrites()) {
      throw ArrayException.failed(
          leg.member().disk() + " is in use (" + leg.state().word() + "); fail it first");
    }
    return set.minus(leg.member());
  }

  /**
   * Adds a disk as a member if a role is vacant, and as a spare otherwise. A former member of the
   * array is re-added instead. On success, the array takes ownership of the device. On failure, the
   * caller keeps ownership.
   *
   * @param force whether to overwrite a disk that holds other data
   */
  public void add(BlockDevice device, boolean force) throws IOException {
    add(device, force, SearchTime.limited(env));
  }

  /**
   * Works like {@link #add(BlockDevice, boolean)}, with a custom retry policy.
   *
   * @param retryPolicy consulted when a node that uses the array cannot find the disk
   */
  public void add(BlockDevice device, boolean force, SearchTime retryPolicy) throws IOException {
    BlockDevice disk = watchdog.wrap(device);
    Optional<CandidateDisk> former = reAddEligibility.formerMember(disk);
    if (former.isPresent() && !force) {
      reAdd(disk, retryPolicy);
      return;
    }
    addNewDisk(
        disk,
        force,
        retryPolicy,
        (set, member) -> {
          members.spareAssigner().exempt(member);
          return set.plus(new MirrorLeg(member, -1, new MemberState.Spare()));
        });
  }

  /**
   * Re-adds a faulty member of this array. If a different disk is now at the member's location,
   * this method refuses that disk and does not write to it.
   */
  public void reAdd(String disk) throws IOException {
    reAdd(disk, ReAddPreconditionCheck.NONE);
  }

  void reAdd(String disk, ReAddPreconditionCheck precondition) throws IOException {
    commandLock.run(() -> {
      access.checkWritable();
      MirrorLeg leg = findFaulty(disk);
      CandidateDisk candidate = MemberIdentityCheck.read(leg.member(), members.current());
      var _ = members.change(reAddEligibility.prepareReAdd(candidate, leg.member(), precondition));
    });
  }

  /**
   * Re-adds a former member and passes ownership of the device to the array. If the bitmap still
   * records which chunks have changed, only those chunks are copied. Otherwise, the member is
   * rebuilt in full.
   */
  public void reAdd(BlockDevice device) throws IOException {
    reAdd(device, SearchTime.limited(env));
  }

  /**
   * Works like {@link #reAdd(BlockDevice)}, with a custom retry policy.
   *
   * @param retryPolicy consulted when a node that uses the array cannot find the disk
   */
  public void reAdd(BlockDevice device, SearchTime retryPolicy) throws IOException {
    reAdd(device, retryPolicy, ReAddPreconditionCheck.NONE);
  }

  void reAdd(BlockDevice device, SearchTime retryPolicy, ReAddPreconditionCheck precondition)
      throws IOException {
    BlockDevice disk = watchdog.wrap(device);
    retryUntilFound(
        retryPolicy,
        () -> {
          access.checkWritable();
          checkNotInArray(disk);
          change(
              disk,
              reAddEligibility.prepareReAdd(
                  reAddEligibility.checkFormerMember(disk), null, precondition));
        });
  }

  /**
   * Replaces a member with a new disk. The array first rebuilds the new disk from the other
   * members. The old member stays in use until the rebuild completes.
   */
  public void replace(String oldDisk, BlockDevice device, boolean force) throws IOException {
    replace(oldDisk, device, force, SearchTime.limited(env));
  }

  /**
   * Works like {@link #replace(String, BlockDevice, boolean)}, with a custom retry policy.
   *
   * @param retryPolicy consulted when a node that uses the array cannot find the disk
   */
  public void replace(String oldDisk, BlockDevice device, boolean force, SearchTime retryPolicy)
      throws IOException {
    MirrorLeg old = find(oldDisk);
    checkReplaceable(old, oldDisk);
    addNewDisk(
        watchdog.wrap(device),
        force,
        retryPolicy,
        (set, member) ->
            withReplacement(
                set.plus(new MirrorLeg(member, -1, new MemberState.Spare())), old, member));
  }

  /** A function that adds a member to a member set and returns the resulting set. */
  private interface Placement {
    MemberSet of(MemberSet set, Member member) throws IOException;
  }

  private void addNewDisk(
      BlockDevice device, boolean force, SearchTime retryPolicy, Placement placement)
      throws IOException {
    access.checkWritable();
    checkNotInArray(device);
    diskInitializer.checkOverwritable(device, force);
    PrivateFiles.restrictMember(device);
    var prepared = new AtomicReference<DiskBeingAdded>();
    cluster.exclusively(() -> {
      checkNotInArray(device); // Another node may have added the disk in the meantime.
      prepared.set(diskInitializer.prepare(device, force));
    });
    DiskBeingAdded newDisk = prepared.get();
    boolean added = false;
    try {
      retryUntilFound(
          retryPolicy,
          () -> {
            var fits = new AtomicBoolean();
            change(
                device,
                set -> {
                  // Checking once is enough. The step first runs before I/O is paused, and no other
                  // node can change the members after that.
                  if (!fits.get()) {
                    var _ = diskInitializer.revalidate(newDisk, set);
                    fits.set(true);
                  }
                  return placement.of(set, newDisk.member());
                });
          });
      added = true;
    } finally {
      if (!added) {
        cancelAdd(newDisk);
      }
    }
  }

  /**
   * Applies a change that adds a disk. If the new disk has larger sectors than every member, client
   * writes and copying between members are suspended during the change. Writes must be suspended
   * because requests in flight are still aligned to the old, smaller sector size.
   */
  private void change(BlockDevice incoming, MemberSetManager.Step step) throws IOException {
    int sector = incoming.blockSizes().minimum();
    if (sector <= maxSectorSize.bytes()) {
      members.change(step);
      return;
    }
    try (var _ = resyncCoordinator.suspend();
        var _ = rangeLock.acquire(new SectorRange(0, Long.MAX_VALUE))) {
      maxSectorSize.increaseTo(sector);
      members.change(step);
    }
  }

  private void cancelAdd(DiskBeingAdded newDisk) {
    try {
      cluster.exclusively(() -> {
        if (members.current().find(newDisk.member()).isEmpty()) {
          newDisk.withdrawAnnouncement();
        }
      });
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "adding {0} was cancelled, but its superblock could not be reset: {1}",
          newDisk.member(),
          e.getMessage());
    }
  }

  /**
   * Applies a change that adds a disk. If another node refuses the change because it cannot find
   * the disk, this method retries according to {@code retryPolicy}.
   */
  private void retryUntilFound(SearchTime retryPolicy, IoTask change) throws IOException {
    boolean applied = false;
    while (!applied) {
      try {
        commandLock.run(change);
        applied = true;
      } catch (RefusedByPeerException e) {
        if (!e.isDiskNotFound()) {
          throw e;
        }
        retryPolicy.await(e);
      }
    }
  }

  /**
   * Works like {@link #replace(String, BlockDevice, boolean)}, using an existing spare of the
   * array.
   */
  public void replaceWithSpare(String oldDisk, String spare) throws IOException {
    commandLock.run(() -> {
      access.checkWritable();
      MirrorLeg old = find(oldDisk);
      checkReplaceable(old, oldDisk);
      MirrorLeg replacement = find(spare);
      members.change(set -> withReplacement(set, old, replacement.member()));
    });
  }

  static void checkReplaceable(MirrorLeg old, String disk) throws ArrayException {
    if (!old.isInSync()) {
      throw ArrayException.failed(
          disk
              + " is "
              + old.state().word()
              + "; only an in-sync member can be replaced, so use add instead");
    }
  }

  static MemberSet withReplacement(MemberSet set, MirrorLeg old, Member replacement)
      throws ArrayException {
    MirrorLeg current =
        set.find(old.member())
            .orElseThrow(
                () -> ArrayException.failed(old.member() + " is not in the array any more"));
    checkNotBeingReplaced(set, current);
    MirrorLeg spare = set.find(replacement).orElse(null);
    if (spare == null) {
      throw ArrayException.failed(replacement + " is not in the array any more");
    }
    if (!(spare.state() instanceof MemberState.Spare)) {
      throw ArrayException.failed(
          "%s is %s, and is not a spare; %s"
              .formatted(
                  replacement,
                  spare.state().word(),
                  spare.isFaulty()
                      ? "remove it first, then specify it again"
                      : "name a spare or a new disk"));
    }
    return set.with(
        replacement,
        _ ->
            new MirrorLeg(replacement, current.role(), new MemberState.Recovering(0, false, true)));
  }

  static void checkNotBeingReplaced(MemberSet set, MirrorLeg old) throws ArrayException {
    boolean hasReplacement =
        set.writable().stream().anyMatch(leg -> leg.role() == old.role() && leg.isRecovering());
    if (!old.isInSync() || hasReplacement) {
      throw ArrayException.failed(
          old.member() + " is already being replaced or is no longer in sync");
    }
  }

  /** Sets the number of members that the array should have. Spares fill the new roles. */
  public void growMembers(int count) throws IOException {
    commandLock.run(() -> {
      access.checkWritable();
      checkCount(count);
      members.change(set -> withRaidDisks(set, count));
    });
  }

  static void checkCount(int count) throws ArrayException {
    if (count < 1 || count > MemberSet.MAX_MEMBERS) {
      throw ArrayException.failed(
          "an array must have 1 to %d members".formatted(MemberSet.MAX_MEMBERS));
    }
  }

  static MemberSet withRaidDisks(MemberSet set, int count) throws ArrayException {
    if (count >= set.raidDisks()) {
      return set.withRaidDisks(count);
    }
    if (set.writable().stream().map(MirrorLeg::role).distinct().count() < set.writable().size()) {
      throw ArrayException.failed("a member is being replaced; wait until that is done");
    }
    List<MirrorLeg> active =
        set.writable().stream().sorted(Comparator.comparingInt(MirrorLeg::role)).toList();
    if (active.size() > count) {
      throw ArrayException.failed(
          "%d members are in use; fail and remove %d first"
              .formatted(active.size(), active.size() - count));
    }
    ImmutableList<MirrorLeg> moved =
        set.legs().stream()
            .map(leg ->
                leg.receivesWrites()
                    ? new MirrorLeg(leg.member(), active.indexOf(leg), leg.state())
                    : leg)
            .collect(ImmutableList.toImmutableList());
    return new MemberSet(moved, count, set.sizeSectors(), set.events(), set.flags());
  }

  /**
   * Returns the size of an array that fills the members, in sectors. The size of each disk is
   * measured again, in case the disk has grown.
   */
  public long largestSize() throws IOException {
    return resizer.maxSizeSectors();
  }

  /**
   * Sets the array's size on all nodes that use it. Any added space is zeroed first, which can take
   * hours, while clients keep running.
   *
   * @param sectors the new size, at most {@link #largestSize}
   * @param force whether to allow shrinking, which loses the data beyond the new end
   * @param assumeClean whether the operator confirms that the added space is identical on all
   *     members; it is then not zeroed, and shows what the disks held
   */
  public void growSize(long sectors, boolean force, boolean assumeClean) throws IOException {
    if (assumeClean || sectors <= members.current().sizeSectors()) {
      commandLock.run(() -> resizer.resize(sectors, force, assumeClean));
      return;
    }
    for (Growth growth = beginGrowth(sectors); !growth.isDone(); ) {
      growth.step();
    }
  }

  /** Begins to enlarge the array like {@link #growSize}, for a caller that drives the steps. */
  public Growth beginGrowth(long sectors) throws IOException {
    return new Growth(commandLock, resizer, resizer.beginGrowth(sectors));
  }

  /**
   * Enlarges the array as Linux md does: the added space shows what one member held there, and is
   * resynced.
   */
  public void growWithResync(long sectors) throws IOException {
    commandLock.run(() -> resizer.resize(sectors, false, false));
  }

  /**
   * Enlarges the array like {@link #growSize}, but zeroes the added space in a single step. Does
   * nothing if the array already has at least this size, so an interrupted call can be repeated.
   * I/O is paused while the space is zeroed, so the members should be sparse files.
   */
  public void growZeroed(long sectors) throws IOException {
    commandLock.run(() -> resizer.growZeroed(sectors));
  }

  /**
   * Checks whether the array should grow to this size, before its members are enlarged for {@link
   * #growZeroed}.
   *
   * @throws ArrayException if a member is missing, or if the array could not have this size even on
   *     larger members
   */
  public void checkGrowZeroed(long sectors) throws IOException {
    resizer.checkGrowZeroed(sectors);
  }

  ArrayResizer resizer() {
    return resizer;
  }

  /** Throws an exception if the disk already belongs to the array, even under a different name. */
  void checkNotInArray(BlockDevice device) throws IOException {
    checkNotInArray(device, members.current());
  }

  void checkNotInArray(BlockDevice device, MemberSet set) throws IOException {
    Optional<UUID> deviceUuid =
        MemberMetadata.read(device).superblock() instanceof SuperblockReadResult.Valid(Superblock s)
            ? Optional.of(s.deviceUuid())
            : Optional.empty();
    removedDisks.checkNoPendingWrites(device, deviceUuid.orElse(null));
    for (MirrorLeg leg : set.legs()) {
      Member member = leg.member();
      if (member.disk().equals(device.name())) {
        throw ArrayException.failed(device.name() + " is in the array already");
      }
      if (deviceUuid.equals(Optional.of(member.uuid()))) {
        throw ArrayException.failed(
            "%s is in the array already, as %s; remove that member first"
                .formatted(device.name(), member.disk()));
      }
    }
  }

  /** Returns the named faulty member if it can be re-added. */
  MirrorLeg findFaulty(String disk) throws IOException {
    MirrorLeg leg = find(disk);
    if (!leg.isFaulty()) {
      throw ArrayException.failed(disk + " is " + leg.state().word() + ", not faulty");
    }
    if (identityMonitor.waits().stream()
        .anyMatch(wait -> wait instanceof ArrayWait.OtherDisk other && other.disk().equals(disk))) {
      throw ArrayException.refused(
          ("%s is not the expected disk; if disks were swapped, reconnect the correct"
                  + " one. If this is its replacement, run mirrorctl add %s %s")
              .formatted(disk, access.name(), ShellQuoter.quote(disk)));
    }
    leg.member().device().reinstate();
    // The bitmap covers the writes that were not flushed before the member failed.
    leg.member().device().acknowledgeLoss();
    return leg;
  }

  MirrorLeg find(String disk) throws ArrayException {
    MemberSet set = members.current();
    List<String> all = set.legs().stream().map(leg -> leg.member().disk()).toList();
    return set.findFirst(member -> member.disk().equals(disk))
        .orElseThrow(() ->
            ArrayException.failed(
                "%s is not in array %s, which has %s".formatted(disk, access.name(), all)));
  }

  /** Returns the commands for automatic re-adds, which are not part of the API. */
  ReAddCommands reAddCommands() {
    return new ReAddCommands() {
      @Override
      public void reAdd(String disk, ReAddPreconditionCheck precondition) throws IOException {
        Members.this.reAdd(disk, precondition);
      }

      @Override
      public void reAdd(BlockDevice device, SearchTime timeout, ReAddPreconditionCheck precondition)
          throws IOException {
        Members.this.reAdd(device, timeout, precondition);
      }

      @Override
      public void makeSpare(String disk, ReAddPreconditionCheck precondition) throws IOException {
        commandLock.run(() -> {
          Member member = findFaulty(disk).member();
          CandidateDisk candidate = MemberIdentityCheck.read(member, members.current());
          var _ = members.change(reAddEligibility.prepareSpare(candidate, member, precondition));
        });
      }

      @Override
      public void makeSpare(BlockDevice device, ReAddPreconditionCheck precondition)
          throws IOException {
        BlockDevice disk = watchdog.wrap(device);
        commandLock.run(() -> {
          checkNotInArray(disk);
          change(disk, reAddEligibility.prepareSpare(CandidateDisk.read(disk), null, precondition));
        });
      }

      @Override
      public void detach(MirrorLeg leg) throws IOException {
        commandLock.run(() -> {
          if (members.current().find(leg.member()).isPresent()) {
            Members.this.detach(leg);
          }
        });
      }
    };
  }
}
