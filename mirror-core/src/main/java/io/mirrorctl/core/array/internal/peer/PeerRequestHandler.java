package io.mirrorctl.core.array.internal.peer;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.PeerChecksumRequestHandler;
import io.mirrorctl.core.array.SnapshotHold;
import io.mirrorctl.core.array.SoleWriterControl;
import io.mirrorctl.core.array.internal.atomic.DeadNodeAtomicWriteReplayer;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.ArrayIoHalter;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.array.internal.lifecycle.ArrayLifecycle;
import io.mirrorctl.core.array.internal.management.NewMemberDiskInitializer;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.membership.RemovedDiskIoTracker;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/** The handler of the requests that other nodes send to a clustered array. */
public final class PeerRequestHandler implements ArrayControl {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private final MaxMemberSectorSize maxSectorSize;
  private final RangeLock rangeLock;
  private final SuspendedWriteRanges suspended;
  private final ResyncThreadCoordinator syncCoordinator;
  private final ArrayIoHalter halter;
  private final MemberWriteDispatcher writes;
  private final SuperblockWriter superblocks;
  private final DiskWatchdog watchdog;
  private final DiskIdentityMonitor identityMonitor;
  private final ClusterPort cluster;
  private final Env env;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final BitmapSlotStorage storage;
  private final WriteIntentBitmap bitmap;
  private final PendingMemberChange pendingChange;
  private final RemovedDiskIoTracker removedDisks;
  private final ArrayChecksumManager checksums;
  private final ArrayLifecycle lifecycle;
  private final DeadNodeAtomicWriteReplayer redoReplayer;
  private final SnapshotHold snapshotHold;

  /** Whether another node has paused this node's I/O through {@link #hold}. */
  private final AtomicBoolean pausedByPeer = new AtomicBoolean();

  /**
   * The failed members that this node has already reported to the peer that paused this node's I/O.
   */
  private final Set<Integer> reportedFailures = ConcurrentHashMap.newKeySet();

  public PeerRequestHandler(
      ArrayContext context,
      MemberLayer member,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      ArrayChecksumManager checksums,
      DeadNodeAtomicWriteReplayer redoReplayer,
      PendingMemberChange pendingChange,
      ArrayLifecycle lifecycle) {
    this.maxSectorSize = member.maxSectorSize();
    this.rangeLock = io.rangeLock();
    this.suspended = io.suspended();
    this.syncCoordinator = membership.resyncCoordinator();
    this.halter = io.halter();
    this.writes = io.writes();
    this.superblocks = metadata.superblocks();
    this.watchdog = member.watchdog();
    this.identityMonitor = metadata.identityMonitor();
    this.cluster = context.cluster();
    this.env = context.env();
    this.members = membership.members();
    this.gate = membership.gate();
    this.storage = metadata.storage();
    this.bitmap = metadata.bitmap();
    this.pendingChange = pendingChange;
    this.removedDisks = membership.removedDisks();
    this.checksums = checksums;
    this.redoReplayer = redoReplayer;
    this.lifecycle = lifecycle;
    this.snapshotHold = new LocalSnapshotHold(members, gate, bitmap, cluster, env);
  }

  @Override
  public boolean reach(int number, UUID device) throws IOException {
    Optional<MirrorLeg> leg = members.current().find(device);
    if (leg.isEmpty()) {
      // The saved rebuild checkpoint may be out of date.
      pendingChange.incoming().forEach(member -> member.resumeOffset(0));
      return pendingChange.hasIncoming(number, device);
    }
    Member member = leg.get().member();
    if (leg.get().isFaulty() && SuperblockWriter.isAnnouncement(member.superblock())) {
      member.superblock(member.superblock().toBuilder().devNumber(number).build());
    }
    if (member.devNumber() != number) {
      throw ArrayException.failed(
          "%s is member %d on this node, not member %d"
              .formatted(member, member.devNumber(), number));
    }
    if (leg.get().isSpare() && !member.device().isConnected()) {
      throw new DeviceException(IoFailure.GONE, member + ": there is no connection");
    }
    member.device().reinstate();
    if (!leg.get().receivesWrites()) {
      member.device().acknowledgeLoss();
    }
    setResumeOffset(member, read(member));
    return true;
  }

  /**
   * Sets the sector from which the member's rebuild resumes. A node that re-adds a disk is expected
   * to reset an invalid rebuild checkpoint on that disk, but some earlier releases do not. This
   * method therefore trusts the checkpoint only if every node is known to reset invalid
   * checkpoints.
   */
  private void setResumeOffset(Member member, Superblock own) {
    member.resumeOffset(
        members.reAddConsensus().allEnabled()
            ? NewMemberDiskInitializer.rebuildCheckpoint(own)
            : 0);
  }

  @Override
  public void attach(int number, UUID device, BlockDevice disk) throws IOException {
    removedDisks.checkNoPendingWrites(disk, device);
    BlockDevice guarded = watchdog.wrap(disk);
    identityMonitor.add(guarded, device);
    pendingChange.attach(number, device, guarded, members.current(), maxSectorSize.bytes());
    pendingChange.incoming().stream()
        .filter(member -> member.uuid().equals(device))
        .forEach(member -> setResumeOffset(member, member.superblock()));
  }

  @Override
  public Optional<String> diskWithOutstandingRequests() {
    return removedDisks.findWithPendingWrites(members.current()).map(Member::disk);
  }

  @Override
  public boolean mayChange(UUID device) {
    MemberSet set = members.current();
    return set.find(device)
        .map(leg -> leg.member().device().pendingWritesError().isPresent())
        .orElseGet(() -> removedDisks.findWithPendingWrites(set).isPresent());
  }

  @Override
  public void prepareRemoval(int number) throws IOException {
    Optional<MirrorLeg> leg = members.current().findByNumber(number);
    if (leg.filter(MirrorLeg::receivesWrites).isPresent()) {
      throw ArrayException.failed(leg.get().member() + " is in use on this node");
    }
    pendingChange.markLeaving(number);
  }

  @Override
  public OptionalInt resize(BitmapGeometry next) throws IOException {
    BitmapGeometry now = bitmap.geometry();
    if (next.chunkBytes() != now.chunkBytes() || next.strideBytes() != now.strideBytes()) {
      throw ArrayException.failed(
          "the new bitmap layout differs in chunk size or slot size from the bitmap on this node, which has chunks of %d bytes"
              .formatted(now.chunkBytes()));
    }
    MemberSet set = members.current();
    for (MirrorLeg leg : set.legs()) {
      if (!leg.isFaulty() && leg.member().measureDataSectors() < next.syncSizeSectors()) {
        return OptionalInt.of(leg.member().devNumber());
      }
    }
    if (next.syncSizeSectors() < set.sizeSectors()) {
      pendingChange.blockWritesBeyondEnd(
          rangeLock, new SectorRange(next.syncSizeSectors(), Long.MAX_VALUE));
    }
    return OptionalInt.empty();
  }

  @Override
  public void withdraw() {
    pendingChange.discard();
  }

  @CanIgnoreReturnValue
  private static Superblock read(Member member) throws IOException {
    Superblock own = CandidateDisk.read(member.device()).superblock();
    if (!own.deviceUuid().equals(member.uuid())) {
      throw ArrayException.failed(member + " is a different disk on this node");
    }
    return own;
  }

  @Override
  public void probe(int number) throws IOException {
    MemberSet set = members.current();
    MirrorLeg leg =
        set.findByNumber(number)
            .orElseThrow(() ->
                ArrayException.failed("member %d is not open on this node".formatted(number)));
    if (!leg.receivesWrites()) {
      throw ArrayException.failed(leg.member() + " has failed");
    }
    Member member = leg.member();
    if (!member.device().isConnected()) {
      throw new DeviceException(IoFailure.GONE, member + ": there is no connection");
    }
    // If this node has halted, another node may have written to its bitmap slot in the meantime.
    gate.checkOpen();
    try {
      member.withBitmapWriteLock(() -> {
        read(member);
        storage.writeFirstPage(member, bitmap);
      });
    } catch (DeviceException e) {
      // A loss of unflushed writes does not indicate a broken path.
      if (e.failure() != IoFailure.VOLATILE_LOSS) {
        throw e;
      }
    }
  }

  @Override
  public boolean isBack(int number) {
    return members.respondsAgain(number);
  }

  @Override
  public boolean isSilent(int number) {
    return device(number).filter(AbandonableDevice::isSilent).isPresent();
  }

  @Override
  public boolean isWaitingForWorkingDisks() {
    return watchdog.isWaitingForWorkingDisks();
  }

  @Override
  public Set<Integer> silentSuspects() {
    return members.current().writable().stream()
        .map(leg -> leg.member().devNumber())
        .filter(number -> isSilent(number) && members.suspects().contains(number))
        .collect(toImmutableSet());
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessions(int number) {
    return device(number).flatMap(AbandonableDevice::sessionRecovery);
  }

  @Override
  public boolean isUnresponsive(int number) {
    return device(number).filter(AbandonableDevice::isStalled).isPresent();
  }

  private Optional<AbandonableDevice> device(int number) {
    return members.current().writable().stream()
        .map(MirrorLeg::member)
        .filter(member -> member.devNumber() == number)
        .map(Member::device)
        .findFirst();
  }

  @Override
  public Set<Integer> receiving() {
    Set<Integer> failed = members.confirmedNumbers();
    return members.current().writable().stream()
        .map(leg -> leg.member().devNumber())
        .filter(number -> !failed.contains(number))
        .collect(toImmutableSet());
  }

  @Override
  public void quiesce() {
    gate.pause();
  }

  @Override
  public void exclude(Set<Integer> numbers, String cause) {
    var unreachable = new DeviceException(IoFailure.GONE, cause);
    for (MirrorLeg leg : members.current().writable()) {
      if (numbers.contains(leg.member().devNumber())) {
        boolean _ = members.markFailing(new ParallelMemberIo.Failure(leg, unreachable));
      }
    }
    // The failures are suspicions so far. This call confirms them, as a peer's decision would.
    members.markFailingOnPeer(numbers);
  }

  @Override
  public boolean canDoWithout(Set<Integer> numbers) {
    return members.readable().stream().anyMatch(leg -> !numbers.contains(leg.member().devNumber()));
  }

  @Override
  public Set<Integer> withAbandonedWrites() {
    return members.current().writable().stream()
        .map(MirrorLeg::member)
        .filter(member ->
            member.device().isAbandoned() && member.device().pendingWritesError().isPresent())
        .map(Member::devNumber)
        .collect(toImmutableSet());
  }

  @Override
  public void flush() {
    boolean _ =
        members.current().inSync().stream()
            .filter(leg -> leg.member().device().isResponsive())
            .anyMatch(leg ->
                ParallelMemberIo.attempt(leg, one -> one.member().device().flush()).isEmpty());
  }

  @Override
  public Held hold(Set<Integer> failing, boolean again) {
    if (!again) {
      reportedFailures.clear();
    }
    members.markFailingOnPeer(failing);
    if (pausedByPeer.compareAndSet(false, true)) {
      gate.pause();
    } else {
      gate.awaitDrained();
    }
    Set<Integer> kept = new HashSet<>(reportedFailures);
    kept.removeAll(failing);
    for (MirrorLeg leg : members.current().legs()) {
      if (kept.contains(leg.member().devNumber())) {
        awaitOutstandingRequests(leg.member());
      }
    }
    Set<Integer> newFailures = new HashSet<>(members.confirmedNumbers());
    newFailures.removeAll(failing);
    reportedFailures.addAll(newFailures);
    // Another node is about to mark these members as faulty, and may not know why.
    members.failureLog().recordFailing(members.current(), newFailures);
    return new Held(newFailures, members.hasMissedWrite());
  }

  /**
   * Waits until no request is in flight on a member. This method is called when this node has
   * stopped using a member but the cluster decides to keep it.
   */
  private void awaitOutstandingRequests(Member member) {
    try {
      while (member.device().hasUnfinishedRequests() && !gate.isClosed()) {
        env.sleep(POLL_INTERVAL);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt(); // The node is halting.
    }
  }

  @Override
  public void settle(long events) throws IOException {
    MemberChangeOutcome outcome = readOutcome(OptionalLong.of(events));
    if (outcome.events() < events) {
      throw ArrayException.failed(
          "another node wrote superblocks with event count %d, but this node reads event count %d, so the two nodes are not using the same disks"
              .formatted(events, outcome.events()));
    }
    adoptSet(outcome, outcome.memberSet());
    cluster.recordPeerChange(members.current().inSyncMembers());
  }

  private MemberChangeOutcome readOutcome(OptionalLong committedEvents) throws IOException {
    return members
        .committer()
        .runUrgentRead(() ->
            MemberChangeOutcome.read(
                members.current(), pendingChange, committedEvents, members.idleDisks(), env.io()));
  }

  /**
   * Adopts a new member set. If a member is about to start receiving writes, this node copies its
   * bitmap slot to that member before sending any other I/O.
   */
  private void adoptSet(MemberChangeOutcome outcome, MemberSet next) throws IOException {
    MemberSet before = members.current();
    outcome.applyToMembers();
    checksums.applyPeerChange(outcome.keepsChecksums(), next);
    if (next.sizeSectors() != before.sizeSectors()) {
      resizeSlot(next);
    }
    for (MirrorLeg leg : next.newlyWritable(before)) {
      storage.initializeSlots(leg.member(), bitmap, Optional.empty());
    }
    for (MirrorLeg leg : members.committer().adopt(next)) {
      rewriteSlot(leg);
    }
    outcome.cacheLosses(next).forEach(writes::failMember);
    before.legs().stream()
        .map(MirrorLeg::member)
        .filter(member -> next.find(member).isEmpty())
        .forEach(member -> removedDisks.releaseAsync(member, env.io()));
  }

  /**
   * Writes this node's bitmap slot to a member again, because the member may have missed bitmap
   * updates while it was not receiving writes.
   */
  private void rewriteSlot(MirrorLeg leg) throws IOException {
    Optional<ParallelMemberIo.Failure> failure =
        ParallelMemberIo.attempt(
            leg,
            one -> {
              one.member().device().reinstate();
              one.member()
                  .withBitmapWriteLock(
                      () -> storage.initializeSlots(one.member(), bitmap, Optional.empty()));
            });
    if (failure.isPresent() && !members.markFailing(failure.get())) {
      throw failure.get().cause();
    }
  }

  /**
   * Resizes this node's bitmap slot on all members. If the resize fails on a member, that member is
   * marked faulty. After a failed resize, the member's bitmap slot still records the old size, but
   * is otherwise correct.
   */
  private void resizeSlot(MemberSet next) throws IOException {
    var geometry = new BitmapGeometry(next.sizeSectors(), bitmap.geometry().chunkBytes());
    storage.setGeometry(geometry);
    bitmap.follow(geometry);
    for (MirrorLeg leg : next.writable()) {
      ParallelMemberIo.attempt(
              leg,
              one -> {
                // This updates the size that the member's device reports.
                long _ = one.member().measureDataSectors();
                storage.initializeSlots(one.member(), bitmap, Optional.empty());
              })
          .ifPresent(members::markFailing);
    }
  }

  @Override
  public void resume() {
    if (pausedByPeer.compareAndSet(true, false)) {
      reportedFailures.clear();
      members.resume();
    }
    members.recordRemainingFailures();
  }

  @Override
  public Optional<ClusterPort.Committed> agree(Set<Integer> failing) throws IOException {
    MemberChangeOutcome outcome = readOutcome(OptionalLong.empty());
    MemberSet next = outcome.memberSetAfterInterruption();
    if (next.inSync().stream().allMatch(leg -> failing.contains(leg.member().devNumber()))) {
      return Optional.empty();
    }
    superblocks.resyncOffset(outcome.resyncOffset());
    adoptSet(outcome, next);
    members.markFailingOnPeer(failing);
    return Optional.of(members.committer().rewrite());
  }

  @Override
  public Optional<ClusterPort.Committed> conclude() throws IOException {
    return members.committer().conclude();
  }

  @Override
  public void suspend(int slot, List<SectorRange> windows) {
    suspended.suspend(slot, windows);
    if (windows.isEmpty()) {
      syncCoordinator.wake();
      members.recordRemainingFailures(); // The node that refused a spare may be gone.
    }
  }

  @Override
  public void adopt(int slot) throws IOException {
    try {
      checksums.adopt(slot);
      storage.load(slot, bitmap);
      storage.raiseEventsCleared(bitmap);
      bitmap.rewriteAll();
      storage.clear(slot, bitmap.header());
      lifecycle.onSlotAdopted(slot);
    } finally {
      // Wake the sync thread even after a failure, when another node has to finish the takeover.
      syncCoordinator.wake();
    }
  }

  @Override
  public void finishWrite(int slot, Set<Integer> gone) throws IOException {
    redoReplayer.replay(slot, gone);
  }

  @Override
  public void expect() {
    lifecycle.onPeerJoining();
  }

  @Override
  public void rewrite(int writer) throws IOException {
    bitmap.rewriteAll();
    if (writer != storage.slot()) {
      return;
    }
    MemberSet set = members.current();
    members
        .idleDisks()
        .write(set.spares(), () -> superblocks.rewrite(set))
        .forEach(members::markFailing);
  }

  @Override
  public void halt(String reason) {
    halter.halt(reason);
  }

  @Override
  public PeerChecksumRequestHandler checksums() {
    return checksums;
  }

  @Override
  public SnapshotHold snapshotHold() {
    return snapshotHold;
  }

  @Override
  public SoleWriterControl soleWriter() {
    return new SoleWriterRequestHandler(members, checksums, suspended);
  }
}
