package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.array.ClusterPort.SetChange;
import io.mirrorctl.core.array.ClusterPort.Work;
import io.mirrorctl.core.array.PostLeaseWriteImpact;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;
import java.time.Duration;
import java.util.BitSet;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;

/**
 * The {@link ClusterPort} through which a clustered array coordinates with the other nodes. The
 * array calls the port from its own threads, and the calls block.
 */
final class DlmClusterCoordinator implements ClusterPort {
  /**
   * The name of the lockspace setting that stores the state of the redo area; see {@link #redo}.
   * Nodes that do not support the redo area omit this setting.
   */
  static final String REDO = "atomic writes";

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final PendingTakeoverCounter deaths;
  private final ClusterRedoAreaCoordinator redo;
  private final MemberChangeCoordinator changes;
  private final InSyncDiskRecordStore registry;
  private final DiskPathFailureCheck paths;
  private final DiskPathFailureDiagnoser looks;
  private final LostConnectionHandler ways;
  private final ClusterResyncPermitIssuer turns;
  private final ClusterChecksumCoordinator checksums;
  private final Claimant claimant;
  private final Optional<Long> rangeBytes;
  private volatile Optional<PostLeaseWriteImpact> late = Optional.empty();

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
      PendingTakeoverCounter deaths,
      Runnable takeover,
      MemberChangeCoordinator changes,
      InSyncDiskRecordStore registry,
      DiskPathFailureCheck paths,
      DiskPathFailureDiagnoser looks,
      LostConnectionHandler ways,
      ClusterResyncPermitIssuer turns,
      ClusterChecksumCoordinator checksums,
      Claimant claimant,
      Optional<Long> rangeBytes) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.deaths = deaths;
    this.redo = new ClusterRedoAreaCoordinator(lockspace, deaths, takeover);
    this.changes = changes;
    this.registry = registry;
    this.paths = paths;
    this.looks = looks;
    this.ways = ways;
    this.turns = turns;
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
    Set<Integer> known = token.known();
    return known != null ? known : slots.members();
  }

  @Override
  public long deaths() {
    return deaths.answer();
  }

  @Override
  public boolean checksPaths() {
    return paths.areChecked();
  }

  @Override
  public void allFailed() {
    var _ = looks.diagnose();
  }

  @Override
  public void serverUnreachable() {
    ways.check();
  }

  @Override
  public Duration unreachableDiskTimeout() {
    return ways.unreachableDiskTimeout();
  }

  @Override
  public void confirmUnreachable(int number, Runnable confirmed) {
    ways.confirmUnreachable(number, confirmed);
  }

  @Override
  public void transact(SetChange change) throws IOException {
    changes.transact(change);
  }

  @Override
  public void refuseStale(AvailableDisks disks) throws IOException {
    registry.refuseStale(disks);
  }

  @Override
  public void recordStart(InSyncMembers members) throws IOException {
    registry.recordStart(members);
  }

  @Override
  public void recordPeerChange(InSyncMembers members) throws IOException {
    registry.recordIfNewer(members);
  }

  @Override
  public void exclusively(Work work) throws IOException {
    changes.exclusively(work);
  }

  @Override
  public void checkSize(long sectors) throws IOException {
    long wanted = ClusterRangeLockManager.rangeBytes(sectors * SectorRange.SECTOR_BYTES);
    if (rangeBytes.isPresent() && rangeBytes.get() != wanted) {
      throw ArrayException.failed(
          "the array uses --coherent with lock ranges of %d MiB, but the new size needs ranges of %d MiB; stop it on all nodes, assemble it on one node without --coherent, and resize it there"
              .formatted(rangeBytes.get() >> 20, wanted >> 20));
    }
  }

  /**
   * Returns the state of the redo area or the checksums as the text of a lockspace parameter. All
   * nodes that start the array must have the same value for that parameter.
   */
  static Optional<String> text(RedoUse use) {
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
    return turns.resync();
  }

  @Override
  public Permit beginCheck() throws IOException, InterruptedException {
    return turns.check();
  }

  @Override
  public Permit beginFill() throws IOException, InterruptedException {
    return turns.fill();
  }

  @Override
  public Permit beginRepair() throws IOException, InterruptedException {
    return turns.repair();
  }

  @Override
  public Optional<Claimant> claimant() {
    return Optional.of(claimant);
  }

  @Override
  public OptionalLong incarnation(int of) {
    return slots.incarnation(of);
  }

  /**
   * Sets the effects that late writes may have had. A late write is a write that completed after
   * this node's lease had expired. Must be called before the array is assembled.
   */
  void late(PostLeaseWriteImpact effects) {
    late = Optional.of(effects);
  }

  @Override
  public Optional<PostLeaseWriteImpact> late() {
    return late;
  }
}
