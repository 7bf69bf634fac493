package io.mirrorctl.cluster;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.array.ClusterPort.SetChange;
import io.mirrorctl.core.array.ClusterPort.Work;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.OwnershipRecord;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;
import java.time.Duration;
import java.util.BitSet;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * The {@link ClusterPort} through which a clustered array coordinates with the other nodes. The
 * array calls the port from its own threads, and the calls block.
 */
final class DlmClusterCoordinator implements ClusterPort {
  /**
   * The name of the lockspace setting that stores the state of the redo area; see {@link #redo}.
   * Nodes that do not support the redo area omit this setting.
   */
  static final String REDO_SETTING = "atomic writes";

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final NodeDeathCounter pendingTakeovers;
  private final ClusterRedoAreaCoordinator redo;
  private final MemberChangeCoordinator changes;
  private final InSyncDiskRecordStore inSyncStore;
  private final Optional<FailureRecording> failureRecording;
  private final DiskPathFailureCheck pathCheck;
  private final DiskPathFailureDiagnoser diagnoser;
  private final LostConnectionHandler lostConnections;
  private final StrandedNodeHandover handover;
  private final ClusterResyncPermitIssuer permits;
  private final ClusterChecksumCoordinator checksums;
  private final Claimant claimant;
  private final Optional<Long> rangeBytes;
  private volatile Optional<LateWriteImpact> lateWriteImpact = Optional.empty();

  /**
   * Creates the port.
   *
   * @param takeover the callback that recovers the unfinished work of departed nodes, as far as
   *     currently possible
   * @param rangeBytes the size of each locked range, or empty if the array does not use range locks
   */
  DlmClusterCoordinator(
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      NodeDeathCounter pendingTakeovers,
      Runnable takeover,
      MemberChangeCoordinator changes,
      InSyncDiskRecordStore inSyncStore,
      Optional<FailureRecording> failureRecording,
      DiskPathFailureCheck pathCheck,
      DiskPathFailureDiagnoser diagnoser,
      LostConnectionHandler lostConnections,
      StrandedNodeHandover handover,
      ClusterResyncPermitIssuer permits,
      ClusterChecksumCoordinator checksums,
      Claimant claimant,
      Optional<Long> rangeBytes) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.pendingTakeovers = pendingTakeovers;
    this.redo = new ClusterRedoAreaCoordinator(lockspace, pendingTakeovers, takeover);
    this.changes = changes;
    this.inSyncStore = inSyncStore;
    this.failureRecording = failureRecording;
    this.pathCheck = pathCheck;
    this.diagnoser = diagnoser;
    this.lostConnections = lostConnections;
    this.handover = handover;
    this.permits = permits;
    this.checksums = checksums;
    this.claimant = claimant;
    this.rangeBytes = rangeBytes;
  }

  @Override
  public int slot() {
    return lockspace.slot();
  }

  @Override
  public boolean isShared() {
    return true;
  }

  /**
   * Returns the slots of the other nodes that use the array. Nodes that are still joining are also
   * included, unless this node holds the array's token lock.
   */
  @Override
  public Set<Integer> otherSlots() {
    Set<Integer> known = token.activePeerSlots();
    return known != null ? known : slots.peerSlots();
  }

  @Override
  public long deaths() {
    return pendingTakeovers.value();
  }

  @Override
  public boolean checksPaths() {
    return pathCheck.isEnabled();
  }

  @Override
  public void allFailed() {
    var _ = diagnoser.diagnose();
  }

  @Override
  public void serverUnreachable() {
    lostConnections.requestTermination();
  }

  @Override
  public void reportStranded(ImmutableMap<UUID, OwnershipRecord> lastClaims) {
    handover.onReport(lastClaims);
  }

  @Override
  public Duration unreachableDiskTimeout() {
    return lostConnections.unreachableDiskTimeout();
  }

  @Override
  public void confirmUnreachable(int number, Runnable confirmed) {
    lostConnections.confirmUnreachable(number, confirmed);
  }

  @Override
  public void transact(SetChange change) throws IOException {
    changes.transact(change);
  }

  @Override
  public void refuseStale(AvailableDisks disks) throws IOException {
    inSyncStore.refuseStale(disks);
  }

  @Override
  public Optional<FailureRecording> failureRecording(UUID array) {
    return failureRecording;
  }

  @Override
  public void recordStart(InSyncMembers members) throws IOException {
    inSyncStore.recordStart(members);
  }

  @Override
  public void recordPeerChange(InSyncMembers members) throws IOException {
    inSyncStore.recordIfNewer(members);
  }

  @Override
  public void exclusively(Work work) throws IOException {
    changes.runExclusively(work);
  }

  @Override
  public Optional<Obstacle> whilePeersHold(Supplier<Optional<Obstacle>> task) throws IOException {
    return new SnapshotHoldCoordinator(lockspace, token, pendingTakeovers).whilePeersHold(task);
  }

  @Override
  public void checkSize(long sectors) throws IOException {
    long wanted = ClusterRangeLockManager.rangeBytes(sectors * SectorRange.SECTOR_BYTES);
    if (rangeBytes.isPresent() && rangeBytes.get() != wanted) {
      throw ArrayException.failed(
          "the array uses --coherent with lock ranges of %d MiB, but the new size needs ranges of %d MiB; stop it on all nodes, assemble it on one node without --coherent, and resize it there. A volume loses that mode only if you run mirrorctl stop NAME --forget, and then mirrorctl assemble NAME --remember"
              .formatted(rangeBytes.get() >> 20, wanted >> 20));
    }
  }

  /**
   * Converts the state of the redo area, or of the checksums, to the text value of a lockspace
   * parameter. All nodes that start the array must have the same value for that parameter.
   */
  static Optional<String> settingValue(RedoUse use) {
    return switch (use) {
      case NONE -> Optional.empty();
      case CHANGING -> Optional.of("being changed");
      case KEPT -> Optional.of("in use");
    };
  }

  @Override
  public boolean ordersRequests() {
    return rangeBytes.isPresent();
  }

  @Override
  public void redo(RedoUse use) throws IOException {
    redo.change(use);
  }

  @Override
  public void changeChecksums(long neededSectors, Work work) throws IOException {
    checksums.change(neededSectors, work);
  }

  @Override
  public Optional<BitSet> writtenBlocks(int slot, long first, int count) throws IOException {
    return checksums.writtenBlocks(slot, first, count);
  }

  @Override
  public void keepsChecksums(boolean value) throws IOException {
    checksums.declare(value);
  }

  @Override
  public Permit beginResync() throws IOException, InterruptedException {
    return permits.acquireForResync();
  }

  @Override
  public Permit beginCheck() throws IOException, InterruptedException {
    return permits.acquireForCheck();
  }

  @Override
  public Permit beginFill() throws IOException, InterruptedException {
    return permits.acquireForChecksums();
  }

  @Override
  public Permit beginRepair() throws IOException, InterruptedException {
    return permits.acquireForRepair();
  }

  @Override
  public Optional<Claimant> claimant() {
    return Optional.of(claimant);
  }

  @Override
  public OptionalLong incarnation(int slot) {
    return slots.incarnation(slot);
  }

  /**
   * Records what late writes may have damaged. A late write is a write that completed after this
   * node's lease had expired. Must be called before the array is assembled.
   */
  void late(LateWriteImpact effects) {
    lateWriteImpact = Optional.of(effects);
  }

  @Override
  public Optional<LateWriteImpact> late() {
    return lateWriteImpact;
  }
}
