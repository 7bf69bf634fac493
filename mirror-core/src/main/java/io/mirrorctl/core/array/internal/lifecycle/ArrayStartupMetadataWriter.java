package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.NeverWrittenCheck;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Performs this node's initial metadata updates when it starts an array. After these updates, the
 * superblocks mark the array as dirty, and this node's bitmap slot includes the dirty bits of any
 * slots that the node has taken over.
 */
public final class ArrayStartupMetadataWriter {
  private final BitmapKind kind;
  private final ArrayOptions options;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage storage;
  private final Env env;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final SuperblockWriter superblocks;

  public ArrayStartupMetadataWriter(
      BitmapKind kind,
      ArrayOptions options,
      MemberSetManager members,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage storage,
      SuperblockWriter superblocks,
      ClusterPort cluster,
      Env env) {
    this.kind = kind;
    this.options = options;
    this.writes = writes;
    this.bitmap = bitmap;
    this.storage = storage;
    this.env = env;
    this.members = members;
    this.cluster = cluster;
    this.superblocks = superblocks;
  }

  void run(AssembledArrayState assembly) throws IOException {
    long minTrace = ChronoUnit.MICROS.between(Instant.EPOCH, env.wallClock().instant());
    if (kind != BitmapKind.NONE) {
      bitmap.follow(assembly.lastTrace(cluster.slot()), minTrace);
    }
    boolean neverWritten = NeverWrittenCheck.passes(members.current());
    if (neverWritten) {
      bitmap.keepNeverWrittenMark();
    }
    boolean alreadyDirty = assembly.plan().freshest().resyncOffset() == 0;
    superblocks.resyncOffset(0);
    if (assembly.hasOutdatedDisk()) {
      recordRebuildingMembers();
    }
    // Erase foreign metadata only now, because that metadata shows which disks must be rebuilt.
    if (options.force()) {
      for (AssemblyPlan.Placement placement : assembly.plan().placements()) {
        placement.candidate().eraseForeignSignatures();
      }
    }
    if (cluster.otherSlots().isEmpty() || !alreadyDirty) {
      members.change(set -> set);
      bumpEventsIfNoBitmap(kind, members);
    }
    Optional<LateWriteImpact> lateWrites = cluster.late();
    if (lateWrites.filter(this::affectsMetadataInUse).isPresent()) {
      // No slot reliably shows which bits were cleared at lower event counts.
      long events = members.current().events();
      bitmap.updateHeader(header ->
          header.toBuilder().eventsCleared(Math.max(events, header.eventsCleared())).build());
    }
    bitmap.rewriteAll();
    if (lateWrites.isPresent()) {
      markLateWritesForResync(lateWrites.get());
    }
    if (assembly.isBitmapLost()) {
      bitmap.updateHeader(header -> header.toBuilder().state(0).build());
    }
    assembly.clearAdoptedSlots(writes, cluster.slot(), minTrace, neverWritten);
    if (!cluster.isShared()) {
      storage.ownAllSlots();
    }
  }

  /**
   * Returns whether late writes may have damaged the metadata of a member that receives writes. The
   * slots of a failed disk are never consulted about cleared bits, so damage there must not keep
   * that disk from being re-added automatically.
   */
  private boolean affectsMetadataInUse(LateWriteImpact lateWrites) {
    return members.current().writable().stream()
        .anyMatch(leg -> lateWrites.metadataDisks().contains(leg.member().uuid()));
  }

  /**
   * Records in the superblocks which members are being rebuilt. This method must run before the
   * bitmap slots are written, because writing the slots destroys the evidence that a member is
   * outdated. On a degraded clustered array, this method also raises the event count. Without the
   * increment, the superblock of an absent member could have the same event count as the other
   * superblocks but record a different array state.
   */
  private void recordRebuildingMembers() throws IOException {
    members.failureLog().flush(); // These superblocks no longer list the missing members.
    MemberSet set = members.current();
    // An internal bitmap is valid only if it has the event count of the superblocks. That bitmap is
    // written later, so the count must not increase here.
    boolean bumpEvents = set.isDegraded() && kind == BitmapKind.CLUSTERED;
    MemberSet recorded = bumpEvents ? set.withEvents(members.committer().reserveEventCount()) : set;
    List<ParallelMemberIo.Failure> failures = new ArrayList<>(superblocks.catchUpEventCounts(set));
    failures.addAll(superblocks.write(set, recorded, false));
    for (ParallelMemberIo.Failure failure : failures) {
      if (!members.markFailing(failure)) {
        throw failure.cause();
      }
    }
  }

  /**
   * Schedules a resync of every range in which a write completed after this node's lease had
   * expired. The members' data may differ after such a late write. A late write may also have
   * modified a bitmap slot that now belongs to another node. In that case, the whole array is
   * resynced.
   */
  private void markLateWritesForResync(LateWriteImpact lateWrites) throws IOException {
    List<SectorRange> needed =
        lateWrites.metadata()
            ? List.of(new SectorRange(0, members.current().sizeSectors()))
            : lateWrites.data().values().asList();
    for (SectorRange range : needed) {
      bitmap.markNeeded(range);
    }
  }

  /**
   * Increments the event count a second time if the array has no bitmap. Stale members are normally
   * detected by means of the rollback detection counter (trace) in the bitmap. An array without a
   * bitmap instead increments its event count twice at each start and each stop. A crash can leave
   * a member at most one increment behind, so a member that is two increments behind must be stale.
   */
  static void bumpEventsIfNoBitmap(BitmapKind kind, MemberSetManager members) throws IOException {
    if (kind == BitmapKind.NONE) {
      members.change(set -> set);
    }
  }
}
