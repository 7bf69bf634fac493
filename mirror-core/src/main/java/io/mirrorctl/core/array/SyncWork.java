package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.integrity.ArrayChecksums;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.member.LargestSector;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.SyncGate;
import io.mirrorctl.core.array.internal.metadata.SlotStorage;
import io.mirrorctl.core.array.internal.sync.RangeCopy;
import io.mirrorctl.core.array.internal.sync.SyncPass;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * What has to be copied between the members of an array, and the copying of one range at a time.
 * When and how fast is the resync package's business.
 *
 * <p>One pass serves all: a chunk in which in-sync members may differ is copied to every member
 * that receives writes; members being recovered get everything above their recovery_offset, or,
 * after a re-add by bitmap, only such chunks.
 *
 * <p>Threading: one thread at a time makes passes; {@link #isIdle} is for any.
 */
public final class SyncWork {

  /** What a pass is for. */
  public enum Action {
    /** In-sync members are made equal. */
    RESYNC,
    /** Members are filled. */
    RECOVERY
  }

  private final MemberChanges members;
  private final LargestSector unit;
  private final SyncGate syncGate;
  private final MemberWrites writes;
  private final RangeCopy copy;
  private final SlotStorage storage;
  private final ArrayChecksums checksums;
  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;

  SyncWork(
      LargestSector unit,
      MemberChanges members,
      SyncGate syncGate,
      MemberWrites writes,
      WriteIntentBitmap bitmap,
      SlotStorage storage,
      ClusterPort cluster,
      RangeCopy copy,
      ArrayChecksums checksums) {
    this.unit = unit;
    this.syncGate = syncGate;
    this.writes = writes;
    this.members = members;
    this.copy = copy;
    this.storage = storage;
    this.checksums = checksums;
    this.bitmap = bitmap;
    this.cluster = cluster;
  }

  /** Called whenever there may be new work. */
  public void onWork(Runnable wake) {
    syncGate.onWork(wake);
  }

  /** Whether all members are equal and none is being filled. */
  public boolean isIdle() {
    MemberSet set = members.current();
    return set.recovering().isEmpty() && (bitmap.neededChunks() == 0 || set.inSync().size() < 2);
  }

  /** Whether a spare may be about to take the place of a lost member, which is work then. */
  public boolean awaitsSpare() {
    return members.vacant().areBeingFilled();
  }

  /**
   * Begins a pass over the array as it is now; empty if there is nothing to do, or not now. Its
   * user calls {@code SyncPass.finish} or {@code SyncPass.abort} at the end.
   *
   * @throws IOException if the loss of a member cannot be recorded: until then nothing is copied
   */
  public Optional<SyncPass> begin() throws IOException {
    members.awaitSettled();
    long losses = members.losses();
    long deaths = cluster.deaths();
    MemberSet set = members.current();
    List<Leg> recovering = set.recovering();
    boolean tooEarly = deaths < 0 && !recovering.isEmpty(); // bits of the dead are not here yet
    if ((recovering.isEmpty() && isIdle()) || tooEarly || !syncGate.take()) {
      return Optional.empty();
    }
    boolean begun = false;
    try {
      if (!recovering.isEmpty()) {
        gather();
      }
      begun = true;
      return Optional.of(
          new SyncPass(
              unit, members, syncGate, writes, bitmap, cluster, copy, checksums, set, losses,
              deaths));
    } finally {
      if (!begun) {
        syncGate.release();
      }
    }
  }

  /**
   * A node that fills a member copies what any node may have written without that member or left
   * half written: all bits of all slots.
   */
  private void gather() throws IOException {
    if (!cluster.isShared()) {
      storage.writeVacantSlots(bitmap.header());
    } else {
      for (int slot = 0; slot < bitmap.header().slots(); slot++) {
        if (slot != cluster.slot()) { // also of nodes that are joining or leaving
          storage.load(slot, bitmap, true);
        }
      }
      storage.keepEventsCleared(bitmap);
      bitmap.markDirtyNeeded();
    }
    bitmap.rewriteAll();
  }

  /** Whether a change waits for the pass to end, which is not current any more. */
  public boolean isHeld() {
    return syncGate.isHeld();
  }
}
