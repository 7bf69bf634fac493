package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.sync.ResyncRangeCopier;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * The pending resync and rebuild work of an array. The data is copied one range at a time. The
 * {@code resync} package decides when and how fast to copy.
 *
 * <p>A single pass handles both resync and rebuild. If the in-sync members might differ in a chunk,
 * that chunk is copied to every member that receives writes. A member that is being rebuilt
 * receives all data above its {@code recovery_offset}. After a bitmap-based re-add, the member
 * receives only the chunks that are marked in the bitmap.
 *
 * <p>Threading: only one thread at a time may run a pass. Any thread may call {@link #isIdle}.
 */
public final class SyncWork {

  /** The purpose of a pass. */
  public enum Action {
    /** The pass makes the in-sync members identical. */
    RESYNC,
    /** The pass rebuilds members. */
    RECOVERY
  }

  private final MemberSetManager members;
  private final MaxMemberSectorSize maxSectorSize;
  private final ResyncThreadCoordinator resyncCoordinator;
  private final MemberWriteDispatcher writes;
  private final ResyncRangeCopier copier;
  private final BitmapSlotStorage storage;
  private final ArrayChecksumManager checksums;
  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;

  SyncWork(
      MaxMemberSectorSize maxSectorSize,
      MemberSetManager members,
      ResyncThreadCoordinator resyncCoordinator,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage storage,
      ClusterPort cluster,
      ResyncRangeCopier copier,
      ArrayChecksumManager checksums) {
    this.maxSectorSize = maxSectorSize;
    this.resyncCoordinator = resyncCoordinator;
    this.writes = writes;
    this.members = members;
    this.copier = copier;
    this.storage = storage;
    this.checksums = checksums;
    this.bitmap = bitmap;
    this.cluster = cluster;
  }

  /** Limits the storage that passes allocate, including a pass that is running. */
  public void setSpace(SyncSpace space) {
    copier.setSpace(space);
  }

  /** Registers a callback that runs whenever there might be new work. */
  public void onWork(Runnable wake) {
    resyncCoordinator.onWork(wake);
  }

  /** Returns whether all members are identical and no member is being rebuilt. */
  public boolean isIdle() {
    MemberSet set = members.current();
    return set.recovering().isEmpty() && (bitmap.neededChunks() == 0 || set.inSync().size() < 2);
  }

  /**
   * Returns whether a spare might be about to replace a failed or missing member, which would start
   * a rebuild.
   */
  public boolean awaitsSpare() {
    return members.spareAssigner().isActivationPending();
  }

  /**
   * Starts a pass over the array in its current state. Returns empty if there is nothing to do, or
   * if a pass cannot start now. The caller must end the pass with {@code SyncCopyPass.finish} or
   * {@code SyncCopyPass.abort}.
   *
   * @throws IOException if the loss of a member cannot be recorded; nothing is copied until it has
   *     been recorded
   */
  public Optional<SyncCopyPass> begin() throws IOException {
    members.awaitFailuresRecorded();
    long losses = members.losses();
    long deaths = cluster.deaths();
    MemberSet set = members.current();
    List<MirrorLeg> recovering = set.recovering();
    // The bitmaps of dead nodes have not been adopted yet.
    boolean tooEarly = deaths < 0 && !recovering.isEmpty();
    if ((recovering.isEmpty() && isIdle()) || tooEarly || !resyncCoordinator.tryBeginPass()) {
      return Optional.empty();
    }
    boolean begun = false;
    try {
      if (!recovering.isEmpty()) {
        collectAllSlots();
      }
      begun = true;
      return Optional.of(
          new SyncCopyPass(
              maxSectorSize,
              members,
              resyncCoordinator,
              writes,
              bitmap,
              cluster,
              copier,
              checksums,
              set,
              losses,
              deaths));
    } finally {
      if (!begun) {
        resyncCoordinator.endPass();
      }
    }
  }

  /**
   * Collects the dirty bits from all bitmap slots. A rebuild must copy every chunk that any node
   * might have written while the target member was absent. The rebuild must also copy every chunk
   * that a node might have left partly written.
   */
  private void collectAllSlots() throws IOException {
    if (!cluster.isShared()) {
      storage.writeVacantSlots(bitmap.header());
    } else {
      for (int slot = 0; slot < bitmap.header().slots(); slot++) {
        // This includes the slots of nodes that are joining or leaving.
        if (slot != cluster.slot()) {
          storage.load(slot, bitmap, true);
        }
      }
      storage.raiseEventsCleared(bitmap);
      bitmap.markDirtyNeeded();
    }
    bitmap.rewriteAll();
  }

  /**
   * Returns whether a change to the array's members is waiting for the current sync pass to end. A
   * pass is valid only for the set of members with which it started.
   */
  public boolean isHeld() {
    return resyncCoordinator.isSuspended();
  }
}
