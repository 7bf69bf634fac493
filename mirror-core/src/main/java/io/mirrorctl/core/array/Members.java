package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.management.ArrayResizer;
import io.mirrorctl.core.array.internal.management.DiskBeingAdded;
import io.mirrorctl.core.array.internal.management.NewMemberDiskInitializer;
import io.mirrorctl.core.array.internal.management.ReAddCommands;
import io.mirrorctl.core.array.internal.management.ReAddEligibility;
import io.mirrorctl.core.array.internal.management.ReAddPreconditionCheck;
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
 * The disk management of one array: add, fail, remove, re-add, replace and grow. Disks are
 * identified by {@link BlockDevice#name}. Each call returns when the change is durable; any rebuild
 * continues in the background.
 *
 * <p>Threading: thread-safe; calls execute one at a time. Failure: after an {@link ArrayException},
 * nothing has been changed.
 */
public final class Members {
  private static final System.Logger LOG = System.getLogger(Members.class.getName());

  private final ArrayAccessMode access;
  private final MaxMemberSectorSize unit;
  private final RangeLock ranges;
  private final ResyncThreadCoordinator syncGate;
  private final AdminCommandLock commands;
  private final DiskWatchdog watch;
  private final DiskIdentityMonitor expected;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final RemovedDiskIoTracker removed;
  private final ArrayControl control;
  private final NewMemberDiskInitializer preparation;
  private final ReAddEligibility returns;
  private final ArrayResizer resizing;
  private final Env env;

  Members(
      ArrayAccessMode access,
      MaxMemberSectorSize unit,
      MemberSetManager members,
      RangeLock ranges,
      ResyncThreadCoordinator syncGate,
      AdminCommandLock commands,
      DiskWatchdog watch,
      DiskIdentityMonitor expected,
      ClusterPort cluster,
      Env env,
      RemovedDiskIoTracker removed,
      ArrayControl control,
      NewMemberDiskInitializer preparation,
      ReAddEligibility returns,
      ArrayResizer resizing) {
    this.access = access;
    this.unit = unit;
    this.ranges = ranges;
    this.syncGate = syncGate;
    this.commands = commands;
    this.watch = watch;
    this.expected = expected;
    this.members = members;
    this.cluster = cluster;
    this.removed = removed;
    this.control = control;
    this.preparation = preparation;
    this.returns = returns;
    this.resizing = resizing;
    this.env = env;
  }

  /** Returns an object that checks whether a change would be refused, without making it. */
  public DryRun dryRun() {
    return new DryRun(this, preparation, returns, access, members);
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
    MemberSet set = members.current();
    if (set.first(member -> member.disk().equals(disk)).isEmpty()) {
      for (DiskFailureHistory entry : members.failures().read().disks().reverse()) {
        if (entry.disk().name().equals(disk)
            && entry.cause() != DiskFailureCause.REMOVED
            && !set.has(entry.disk().uuid())) {
          return entry.disk();
        }
      }
    }
    return find(disk).member().id();
  }

  /**
   * Records that an operator does not want a disk to be re-added automatically.
   *
   * @return false if the disk is in use, for example because a re-add was already in progress
   */
  private boolean cancelReAdd(DiskId disk, DiskFailureCause cause) throws IOException {
    DiskFailureRecorder journal = members.failures();
    if (!journal.isOpen()) {
      return true;
    }
    MemberSet set = members.current();
    while (set.find(disk.uuid()).filter(MirrorLeg::receives).isEmpty()) {
      long events = set.events();
      var failure = new DiskFailure(cause, events - 1, events);
      journal.update(record -> record.failed(disk, failure, env.wallClock().instant()));
      set = members.awaitChanges();
      if (set.events() == events) {
        return true;
      }
    }
    return false;
  }

  private void fail(Member member) throws IOException {
    var failing = new Failing(member);
    if (failing.apply(members.current()) == members.current()) {
      return;
    }
    checkOthersRespond(member);
    member.device().dismiss(Failing.CAUSE);
    boolean failed = false;
    // Shorten the disk timeout, because clients wait while the change accesses the other members
    // again.
    watch.shortenTimeout();
    try {
      member.failed(DiskFailureCause.OPERATOR);
      members.change(failing);
      failed = true;
    } finally {
      watch.restoreTimeout();
      if (!failed) {
        member.device().dismiss(null);
        member.clearFailureCause();
      }
    }
  }

  /**
   * Checks that another in-sync member responds before the given one is failed. Without this check, the array could fail its only
   * working disk and then wait for an unresponsive disk.
   */
  private void checkOthersRespond(Member failing) throws IOException {
    List<Member> others =
        members.current().inSync().stream()
            .map(MirrorLeg::member)
            .filter(other -> other != failing)
            .toList();
    if (!others.isEmpty()
        && (others.stream().allMatch(other -> other.device().isSilent())
            || !isAnyResponding(others))) {
      String silent = others.getFirst().disk();
      throw ArrayException.refused(
          "%s does not respond, so failing %s would leave no responding disk that has all data; if %s is the broken disk, run mirrorctl fail %s %s"
              .formatted(silent, failing.disk(), silent, access.name(), ShellQuoter.of(silent)));
    }
  }

  /**
   * Returns whether any of the disks responds. Each disk is probed, because only a request reveals
   * that a disk hangs.
   */
  private boolean isAnyResponding(List<Member> disks) throws InterruptedIOException {
    var answered = new AtomicBoolean();
    var over = new CountDownLatch(1);
    var left = new AtomicInteger(disks.size());
    for (Member disk : disks) {
      env.ioWhenPossible(() -> {
        boolean isWell = respondsToProbe(disk);
        if (isWell) {
          answered.set(true);
        }
        if (left.decrementAndGet() == 0 || isWell) {
          over.countDown();
        }
      });
    }
    Future<?> end =
        env.timer()
            .schedule(over::countDown, DiskWatchdog.SHORT_TIMEOUT_NANOS, TimeUnit.NANOSECONDS);
    try {
      over.await();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while checking whether the other disks respond");
    } finally {
      end.cancel(false);
    }
    return answered.get();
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
  private record Failing(Member member) implements MemberSetManager.Step {
    static final String CAUSE = "failed by the operator";

    @Override
    public MemberSet apply(MemberSet set) throws ArrayException {
      MirrorLeg now = set.find(member).orElse(null);
      if (now == null || now.isFaulty()) {
        return set;
      }
      if (now.isInSync() && set.inSync().size() == 1) {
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

  /** Removes a faulty member or a spare on every node, and closes its device. */
  public void remove(String disk) throws IOException {
    commands.run(() -> {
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

  /** Removes an unused member from the array and closes its device. */
  void detach(MirrorLeg leg) throws IOException {
    commands.run(() -> {
      members.change(set -> without(set, leg));
      removed.release(leg.member());
    });
  }

  static MemberSet without(MemberSet set, MirrorLeg leg) throws ArrayException {
    if (set.find(leg.member()).orElse(leg).receives()) {
      throw ArrayException.failed(
          leg.member().disk() + " is in use (" + leg.state().word() + "); fail it first");
    }
    return set.minus(leg.member());
  }

  /**
   * Adds a disk as a member if a role is vacant, and as a spare otherwise. A former member of the array is re-added instead. On success the array owns the device; on failure the caller still does.
   *
   * @param force whether to overwrite a disk that holds other data
   */
  public void add(BlockDevice device, boolean force) throws IOException {
    add(device, force, SearchTime.limited(env));
  }

  /**
   * Works like {@link #add(BlockDevice, boolean)}, with a custom retry policy.
   *
   * @param patience consulted when a node that uses the array cannot find the disk
   */
  public void add(BlockDevice device, boolean force, SearchTime patience) throws IOException {
    BlockDevice disk = watch.guard(device);
    Optional<CandidateDisk> former = returns.formerMember(disk);
    if (former.isPresent() && !force) {
      reAdd(disk, patience);
      return;
    }
    addNewDisk(
        disk,
        force,
        patience,
        (set, member) -> set.plus(new MirrorLeg(member, -1, new MemberState.Spare())));
  }

  /**
   * Re-adds a faulty member of this array. If a different disk is now at the member's location,
   * this method refuses that disk and does not write to it.
   */
  public void reAdd(String disk) throws IOException {
    reAdd(disk, ReAddPreconditionCheck.NONE);
  }

  void reAdd(String disk, ReAddPreconditionCheck guard) throws IOException {
    commands.run(() -> {
      access.checkWritable();
      MirrorLeg leg = findFaulty(disk);
      CandidateDisk same = MemberIdentityCheck.read(leg.member(), members.current());
      var _ = members.change(returns.step(same, leg.member(), guard));
    });
  }

  /**
   * Re-adds a former member and passes ownership of the device to the array. If the bitmap still
   * records which chunks have changed, the array copies only those chunks; otherwise the array
   * copies everything.
   */
  public void reAdd(BlockDevice device) throws IOException {
    reAdd(device, SearchTime.limited(env));
  }

  /**
   * Works like {@link #reAdd(BlockDevice)}, with a custom retry policy.
   *
   * @param patience consulted when a node that uses the array cannot find the disk
   */
  public void reAdd(BlockDevice device, SearchTime patience) throws IOException {
    reAdd(device, patience, ReAddPreconditionCheck.NONE);
  }

  void reAdd(BlockDevice device, SearchTime patience, ReAddPreconditionCheck guard)
      throws IOException {
    BlockDevice disk = watch.guard(device);
    retryUntilFound(
        patience,
        () -> {
          access.checkWritable();
          checkUnknown(disk);
          change(disk, returns.step(returns.checkFormerMember(disk), null, guard));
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
   * @param patience consulted when a node that uses the array cannot find the disk
   */
  public void replace(String oldDisk, BlockDevice device, boolean force, SearchTime patience)
      throws IOException {
    MirrorLeg old = find(oldDisk);
    checkReplaceable(old, oldDisk);
    addNewDisk(
        watch.guard(device),
        force,
        patience,
        (set, member) ->
            replacing(set.plus(new MirrorLeg(member, -1, new MemberState.Spare())), old, member));
  }

  /** A function that computes the member set that results from adding a new member. */
  private interface Placement {
    MemberSet of(MemberSet set, Member member) throws IOException;
  }

  private void addNewDisk(BlockDevice device, boolean force, SearchTime patience, Placement place)
      throws IOException {
    access.checkWritable();
    checkUnknown(device);
    preparation.check(device, force);
    var prepared = new AtomicReference<DiskBeingAdded>();
    cluster.exclusively(() -> {
      checkUnknown(device); // Another node may have added the disk in the meantime.
      prepared.set(preparation.prepare(device, force));
    });
    DiskBeingAdded announced = prepared.get();
    boolean in = false;
    try {
      retryUntilFound(
          patience,
          () -> {
            var fits = new AtomicBoolean();
            change(
                device,
                set -> {
                  // Checking once is enough. The step first runs before I/O is paused, and no other
                  // node can change the members after that.
                  if (!fits.get()) {
                    var _ = preparation.fit(announced, set);
                    fits.set(true);
                  }
                  return place.of(set, announced.member());
                });
          });
      in = true;
    } finally {
      if (!in) {
        cancelAdd(announced);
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
    if (sector <= unit.bytes()) {
      members.change(step);
      return;
    }
    try (var _ = syncGate.hold();
        var _ = ranges.acquire(new SectorRange(0, Long.MAX_VALUE))) {
      unit.increaseTo(sector);
      members.change(step);
    }
  }

  private void cancelAdd(DiskBeingAdded announced) {
    try {
      cluster.exclusively(() -> {
        if (members.current().find(announced.member()).isEmpty()) {
          announced.withdrawAnnouncement();
        }
      });
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "adding {0} was cancelled, but its superblock could not be reset: {1}",
          announced.member(),
          e.getMessage());
    }
  }

  /** Applies a change, and retries for as long as any node cannot find the disk. */
  private void retryUntilFound(SearchTime patience, IoTask change) throws IOException {
    boolean made = false;
    while (!made) {
      try {
        commands.run(change);
        made = true;
      } catch (RefusedByPeerException e) {
        if (!e.isDiskNotFound()) {
          throw e;
        }
        patience.await(e);
      }
    }
  }

  /**
   * Works like {@link #replace(String, BlockDevice, boolean)}, using an existing spare of the
   * array.
   */
  public void replaceWithSpare(String oldDisk, String spare) throws IOException {
    commands.run(() -> {
      access.checkWritable();
      MirrorLeg old = find(oldDisk);
      checkReplaceable(old, oldDisk);
      MirrorLeg with = find(spare);
      members.change(set -> replacing(set, old, with.member()));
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

  static MemberSet replacing(MemberSet set, MirrorLeg old, Member with) throws ArrayException {
    MirrorLeg now =
        set.find(old.member())
            .orElseThrow(
                () -> ArrayException.failed(old.member() + " is not in the array any more"));
    checkNotBeingReplaced(set, now);
    MirrorLeg spare = set.find(with).orElse(null);
    if (spare == null) {
      throw ArrayException.failed(with + " is not in the array any more");
    }
    if (!(spare.state() instanceof MemberState.Spare)) {
      throw ArrayException.failed(
          "%s is %s, and is not a spare; %s"
              .formatted(
                  with,
                  spare.state().word(),
                  spare.isFaulty()
                      ? "remove it first, then specify it again"
                      : "name a spare or a new disk"));
    }
    return set.with(
        with, _ -> new MirrorLeg(with, now.role(), new MemberState.Recovering(0, false, true)));
  }

  static void checkNotBeingReplaced(MemberSet set, MirrorLeg old) throws ArrayException {
    boolean taken =
        set.receiving().stream().anyMatch(leg -> leg.role() == old.role() && leg.isRecovering());
    if (!old.isInSync() || taken) {
      throw ArrayException.failed(old.member() + " is already being replaced or is no longer in sync");
    }
  }

  /** Sets the number of members that the array should have. Spares fill the new roles. */
  public void growMembers(int count) throws IOException {
    commands.run(() -> {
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
    if (set.receiving().stream().map(MirrorLeg::role).distinct().count() < set.receiving().size()) {
      throw ArrayException.failed("a member is being replaced; wait until that is done");
    }
    List<MirrorLeg> active =
        set.receiving().stream().sorted(Comparator.comparingInt(MirrorLeg::role)).toList();
    if (active.size() > count) {
      throw ArrayException.failed(
          "%d members are in use; fail and remove %d first"
              .formatted(active.size(), active.size() - count));
    }
    ImmutableList<MirrorLeg> moved =
        set.legs().stream()
            .map(leg ->
                leg.receives()
                    ? new MirrorLeg(leg.member(), active.indexOf(leg), leg.state())
                    : leg)
            .collect(ImmutableList.toImmutableList());
    return new MemberSet(moved, count, set.sizeSectors(), set.events());
  }

  /**
   * Returns the largest size that the members allow, in sectors. Devices that have grown are
   * measured again.
   */
  public long largestSize() throws IOException {
    return resizing.largest();
  }

  /**
   * Sets the array's size on all nodes that use it.
   *
   * @param sectors the new size, at most {@link #largestSize}
   * @param force whether to allow shrinking, which loses the data beyond the new end
   * @param assumeClean whether the operator confirms that the added space is identical on all
   *     members, so that it need not be copied
   */
  public void growSize(long sectors, boolean force, boolean assumeClean) throws IOException {
    commands.run(() -> resizing.resize(sectors, force, assumeClean));
  }

  ArrayResizer resizing() {
    return resizing;
  }

  /** Refuses a disk that already belongs to the array under any name. */
  void checkUnknown(BlockDevice device) throws IOException {
    checkUnknown(device, members.current());
  }

  void checkUnknown(BlockDevice device, MemberSet set) throws IOException {
    Optional<UUID> own =
        MemberMetadata.read(device).superblock() instanceof SuperblockReadResult.Valid(Superblock s)
            ? Optional.of(s.deviceUuid())
            : Optional.empty();
    removed.check(device, own.orElse(null));
    for (MirrorLeg leg : set.legs()) {
      Member member = leg.member();
      if (member.disk().equals(device.name())) {
        throw ArrayException.failed(device.name() + " is in the array already");
      }
      if (own.equals(Optional.of(member.uuid()))) {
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
    if (expected.waits().stream()
        .anyMatch(wait -> wait instanceof ArrayWait.OtherDisk other && other.disk().equals(disk))) {
      throw ArrayException.refused(
          ("%s is not the expected disk; if disks were swapped, reconnect the correct"
                  + " one. If this is its replacement, run mirrorctl add %s %s")
              .formatted(disk, access.name(), ShellQuoter.of(disk)));
    }
    leg.member().device().reinstate();
    // The bitmap covers the writes that were not flushed before the member failed.
    leg.member().device().acknowledgeLoss();
    return leg;
  }

  MirrorLeg find(String disk) throws ArrayException {
    MemberSet set = members.current();
    List<String> all = set.legs().stream().map(leg -> leg.member().disk()).toList();
    return set.first(member -> member.disk().equals(disk))
        .orElseThrow(() ->
            ArrayException.failed(
                "%s is not in array %s, which has %s".formatted(disk, access.name(), all)));
  }

  /** Returns the commands for automatic re-adds, which are not part of the API. */
  ReAddCommands reAddCommands() {
    return new ReAddCommands() {
      @Override
      public void reAdd(String disk, ReAddPreconditionCheck guard) throws IOException {
        Members.this.reAdd(disk, guard);
      }

      @Override
      public void reAdd(BlockDevice device, SearchTime timeout, ReAddPreconditionCheck guard)
          throws IOException {
        Members.this.reAdd(device, timeout, guard);
      }

      @Override
      public void detach(MirrorLeg leg) throws IOException {
        Members.this.detach(leg);
      }
    };
  }
}
