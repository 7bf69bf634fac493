package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetCommitter;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * The component that applies a change of the member set to the rest of the array. This class writes
 * the bitmap slots and superblocks, and publishes the resulting events.
 */
public final class MemberSetChangeApplier implements MemberSetCommitter.Durability {
  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final MemberSetManager members;
  private final ResyncThreadCoordinator syncGate;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage storage;
  private final Consumer<ArrayEvent> events;
  private final ClusterPort cluster;
  private final SuperblockWriter superblocks;
  private final Executor io;
  private final Consumer<MemberSet> onSwitch;

  public MemberSetChangeApplier(
      ArrayAccessMode access,
      BitmapKind kind,
      MemberSetManager members,
      ResyncThreadCoordinator syncGate,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage storage,
      SuperblockWriter superblocks,
      Consumer<ArrayEvent> events,
      ClusterPort cluster,
      Env env,
      Consumer<MemberSet> onSwitch) {
    this.onSwitch = onSwitch;
    this.access = access;
    this.kind = kind;
    this.members = members;
    this.syncGate = syncGate;
    this.writes = writes;
    this.bitmap = bitmap;
    this.storage = storage;
    this.events = events;
    this.cluster = cluster;
    this.superblocks = superblocks;
    this.io = env.io();
  }

  @Override
  public BitmapGeometry bitmap(long sectors) {
    return new BitmapGeometry(sectors, bitmap.geometry().chunkBytes());
  }

  @Override
  public void prepare(long events) throws IOException {
    bitmap.updateHeader(header -> header.toBuilder().events(events).build());
  }

  @Override
  public List<ParallelMemberIo.Failure> introduce(
      MemberSet before, MemberSet next, Set<Member> incomplete) {
    if (access.isReadOnly()) {
      return List.of();
    }
    // Store the causes of failures first, because the other nodes need them if this node dies
    // during the change.
    if (cluster.isShared()) {
      members.failures().reportFailures(before, next);
      members.failures().flush();
    }
    if (kind == BitmapKind.CLUSTERED) {
      int slots = bitmap.header().slots();
      next.receiving().forEach(leg -> leg.member().dropUnusedLog(slots));
    }
    List<ParallelMemberIo.Failure> failures = writeSlots(before, next, incomplete);
    if (failures.isEmpty()) {
      failures = changeBitmap(next);
    }
    if (failures.isEmpty()) {
      failures =
          superblocks.resizeListener(before, next).map(one -> one.resizing(next)).orElse(List.of());
    }
    return failures.isEmpty() ? superblocks.catchUp(next) : failures;
  }

  @Override
  public List<ParallelMemberIo.Failure> writeSuperblocks(MemberSet before, MemberSet next) {
    return access.isReadOnly() ? List.of() : superblocks.write(before, next, cluster.isShared());
  }

  @Override
  public List<ParallelMemberIo.Failure> conclude(MemberSet set) {
    return superblocks.conclude(set);
  }

  @Override
  public boolean canRetry(ParallelMemberIo.Failure last) {
    if (!last.isCacheLoss()) {
      writes.doubt(last, MirroredWriteOperation.Durable.NOTHING);
      return false;
    }
    return !writes.lose(last);
  }

  /**
   * Writes the new bitmap if a switch to another kind of bitmap is pending. The switch happens
   * while the array is stopping, as part of its final superblock update.
   */
  private List<ParallelMemberIo.Failure> changeBitmap(MemberSet next) {
    Optional<BitmapReplacement> change = superblocks.bitmapChange();
    if (change.isEmpty() || change.get().kind() == kind) {
      return List.of();
    }
    boolean clean = superblocks.resyncOffset() == Superblock.MAX_SECTOR;
    return ParallelMemberIo.run(
        next.notFaulty(), leg -> change.get().write(leg.member(), next, clean), io);
  }

  private List<ParallelMemberIo.Failure> writeSlots(
      MemberSet before, MemberSet next, Set<Member> incomplete) {
    if (kind == BitmapKind.CLUSTERED && next.sizeSectors() != before.sizeSectors()) {
      // The nodes that occupy these slots resize the slots themselves.
      Set<Integer> others = cluster.otherSlots();
      List<ParallelMemberIo.Failure> failures =
          ParallelMemberIo.run(
              next.receiving(),
              leg ->
                  storage.resizeVacantSlots(
                      leg.member(), bitmap.header(), bitmap(next.sizeSectors()), others),
              io);
      if (!failures.isEmpty()) {
        return failures;
      }
    }
    if (!cluster.isShared()) {
      return List.of(); // The slot is written when the rebuild begins.
    }
    Set<Integer> inUse = cluster.otherSlots();
    List<MirrorLeg> first = next.newlyReceiving(before);
    return next.receiving().stream()
        .filter(leg -> first.contains(leg) || incomplete.contains(leg.member()))
        .flatMap(leg ->
            ParallelMemberIo.attempt(
                leg, one -> introduce(one.member(), inUse, first.contains(leg)))
                .stream())
        .toList();
  }

  private void introduce(Member member, Set<Integer> inUse, boolean first) throws IOException {
    if (first) {
      storage.introduce(member, bitmap, Optional.of(inUse));
    } else {
      // Rewrite the slots, because the member may still have bits that were cleared while it
      // received no writes, and may lack bits that were set.
      storage.vacate(member, bitmap.header(), inUse);
      member.exclusively(() -> storage.introduce(member, bitmap, Optional.empty()));
    }
  }

  @Override
  public void switched(MemberSet before, MemberSet after, Set<Member> incomplete) {
    members.failures().reportFailures(before, after);
    for (MirrorLeg leg : after.legs()) {
      MemberState was = before.find(leg.member()).map(MirrorLeg::state).orElse(null);
      if (was == null) {
        events.accept(new ArrayEvent.MemberAdded(leg.member().disk()));
      }
      boolean sameKind = was != null && leg.state().getClass() == was.getClass();
      if (!sameKind || incomplete.contains(leg.member())) {
        changed(leg);
      }
      BadBlocks bad = leg.member().badBlocks();
      boolean hasLacks = !sameKind && leg.isInSync() && !bad.isEmpty();
      if (leg.member().logsMissingData() ? hasLacks : bad.commit()) {
        events.accept(new ArrayEvent.BadBlocksLogged(leg.member().disk(), bad.log().sectors()));
      }
    }
    for (MirrorLeg leg : before.legs()) {
      if (!after.has(leg.member().uuid())) {
        if (cluster.isShared()) { // A node of an earlier release does not record its removals.
          members
              .failures()
              .report(
                  leg.member().id(),
                  new DiskFailure(DiskFailureCause.REMOVED, before.events(), after.events()));
        }
        events.accept(new ArrayEvent.MemberRemoved(leg.member().disk()));
      }
    }
    superblocks.resizeListener(before, after).ifPresent(SuperblockWriter.ResizeListener::resized);
    onSwitch.accept(after);
    events.accept(new ArrayEvent.SuperblocksWritten(after.events()));
    syncGate.wake();
  }

  private void changed(MirrorLeg leg) {
    String disk = leg.member().disk();
    if (!leg.isRecovering()) {
      leg.member().resumeOffset(0);
    }
    switch (leg.state()) {
      case MemberState.Spare _ -> {}
      case MemberState.Recovering recovering -> {
        // In a clustered array, the copying node marks the dirty chunks of all slots instead.
        if ((recovering.byBitmap() || leg.member().resumeOffset() > 0) && !cluster.isShared()) {
          bitmap.markDirtyNeeded();
        }
        events.accept(new ArrayEvent.RecoveryStarted(disk, recovering.byBitmap()));
      }
      case MemberState.InSync _ -> events.accept(new ArrayEvent.MemberInSync(disk));
      case MemberState.Faulty faulty -> {
        leg.member().device().leaveBehind();
        events.accept(new ArrayEvent.MemberFailed(disk, faulty.cause()));
      }
    }
  }
}
