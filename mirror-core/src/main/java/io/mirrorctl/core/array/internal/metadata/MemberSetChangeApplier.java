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
public final class MemberSetChangeApplier implements MemberSetCommitter.ChangeApplier {
  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final MemberSetManager members;
  private final ResyncThreadCoordinator resyncCoordinator;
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
      ResyncThreadCoordinator resyncCoordinator,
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
    this.resyncCoordinator = resyncCoordinator;
    this.writes = writes;
    this.bitmap = bitmap;
    this.storage = storage;
    this.events = events;
    this.cluster = cluster;
    this.superblocks = superblocks;
    this.io = env.io();
  }

  @Override
  public BitmapGeometry bitmapGeometry(long sectors) {
    return new BitmapGeometry(sectors, bitmap.geometry().chunkBytes());
  }

  @Override
  public void prepare(long events) throws IOException {
    bitmap.updateHeader(header -> header.toBuilder().events(events).build());
  }

  @Override
  public List<ParallelMemberIo.Failure> writeBeforeSuperblocks(
      MemberSet before, MemberSet next, Set<Member> incomplete) {
    if (access.isReadOnly()) {
      return List.of();
    }
    // Store the causes of failures first, because the other nodes and the next start need them if
    // this node dies.
    members.failureLog().reportFailures(before, next);
    members.failureLog().reportNewMembers(before, next);
    members.failureLog().flush();
    if (cluster.isShared()) {
      recordMissedSpares(before, next);
    }
    if (kind == BitmapKind.CLUSTERED) {
      int slots = bitmap.header().slots();
      next.writable().forEach(leg -> leg.member().dropUnusedLog(slots));
    }
    List<ParallelMemberIo.Failure> failures = writeSlots(before, next, incomplete);
    if (failures.isEmpty()) {
      failures = changeBitmap(next);
    }
    if (failures.isEmpty()) {
      failures =
          superblocks
              .resizeListener(before, next)
              .map(one -> one.beforeResize(next))
              .orElse(List.of());
    }
    return failures.isEmpty() ? superblocks.catchUpEventCounts(next) : failures;
  }

  /**
   * Records a transient failure for each spare that is still faulty on this node, because the node
   * could not read it when it became a spare. This change marks it as faulty on all nodes.
   */
  private void recordMissedSpares(MemberSet before, MemberSet next) {
    var failure = new DiskFailure(DiskFailureCause.UNREACHABLE, before.events(), next.events());
    for (MirrorLeg leg : next.legs()) {
      Member member = leg.member();
      if (leg.isFaulty()
          && before.find(member).filter(MirrorLeg::isFaulty).isPresent()
          && before.superblock().roleOf(member.devNumber()) == Superblock.ROLE_SPARE
          && mayBecomeSpare(member)) {
        members.failureLog().report(member.id(), failure);
        members.failureLog().flush();
      }
    }
  }

  private boolean mayBecomeSpare(Member member) {
    try {
      return members
          .failureLog()
          .read()
          .find(member.uuid())
          .filter(entry -> entry.spare() && entry.mayBecomeSpare())
          .isPresent();
    } catch (IOException unknown) {
      return false;
    }
  }

  @Override
  public List<ParallelMemberIo.Failure> writeSuperblocks(MemberSet before, MemberSet next) {
    if (access.isReadOnly()) {
      return List.of();
    }
    List<MirrorLeg> idle = next.spares().stream().filter(before.spares()::contains).toList();
    return members
        .idleDisks()
        .write(idle, () -> superblocks.write(before, next, cluster.isShared()));
  }

  @Override
  public List<ParallelMemberIo.Failure> conclude(MemberSet set) {
    return superblocks.finalizeRemovals(set);
  }

  @Override
  public boolean canRetry(ParallelMemberIo.Failure last) {
    if (!last.isCacheLoss()) {
      writes.recordDurabilityFailure(last, MirroredWriteOperation.Durability.NONE);
      return false;
    }
    return !writes.failMember(last);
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
              next.writable(),
              leg ->
                  storage.resizeVacantSlots(
                      leg.member(), bitmap.header(), bitmapGeometry(next.sizeSectors()), others),
              io);
      if (!failures.isEmpty()) {
        return failures;
      }
    }
    if (!cluster.isShared()) {
      return List.of(); // The slot is written when the rebuild begins.
    }
    Set<Integer> inUse = cluster.otherSlots();
    List<MirrorLeg> first = next.newlyWritable(before);
    return next.writable().stream()
        .filter(leg -> first.contains(leg) || incomplete.contains(leg.member()))
        .flatMap(leg ->
            ParallelMemberIo.attempt(
                leg, one -> introduce(one.member(), inUse, first.contains(leg)))
                .stream())
        .toList();
  }

  private void introduce(Member member, Set<Integer> inUse, boolean first) throws IOException {
    if (first) {
      storage.initializeSlots(member, bitmap, Optional.of(inUse));
    } else {
      // Rewrite the slots, because the member may still have bits that were cleared while it
      // received no writes, and may lack bits that were set.
      storage.clearUnusedSlots(member, bitmap.header(), inUse);
      member.withBitmapWriteLock(() -> storage.initializeSlots(member, bitmap, Optional.empty()));
    }
  }

  @Override
  public void onActivated(MemberSet before, MemberSet after, Set<Member> incomplete) {
    members.failureLog().reportFailures(before, after);
    for (MirrorLeg leg : after.legs()) {
      MemberState previous = before.find(leg.member()).map(MirrorLeg::state).orElse(null);
      if (previous == null || (previous instanceof MemberState.Faulty && leg.isSpare())) {
        events.accept(new ArrayEvent.MemberAdded(leg.member().disk()));
      }
      boolean sameKind = previous != null && leg.state().getClass() == previous.getClass();
      if (!sameKind || incomplete.contains(leg.member())) {
        onStateChanged(leg);
      }
      BadBlocks bad = leg.member().badBlocks();
      boolean rebuiltWithBadBlocks = !sameKind && leg.isInSync() && !bad.isEmpty();
      if (leg.member().logsMissingData() ? rebuiltWithBadBlocks : bad.commit()) {
        events.accept(new ArrayEvent.BadBlocksLogged(leg.member().disk(), bad.log().sectors()));
      }
    }
    for (MirrorLeg leg : before.legs()) {
      if (!after.has(leg.member().uuid())) {
        // A node that lacks a faulty member can give its number to a new disk. That is no removal.
        boolean isNumberReused = after.findByNumber(leg.member().devNumber()).isPresent();
        // A node of an earlier release does not record its removals.
        if (cluster.isShared() && !isNumberReused) {
          members
              .failureLog()
              .report(
                  leg.member().id(),
                  new DiskFailure(DiskFailureCause.REMOVED, before.events(), after.events()));
        }
        events.accept(new ArrayEvent.MemberRemoved(leg.member().disk()));
      }
    }
    superblocks
        .resizeListener(before, after)
        .ifPresent(SuperblockWriter.ResizeListener::afterResize);
    onSwitch.accept(after);
    events.accept(new ArrayEvent.SuperblocksWritten(after.events()));
    resyncCoordinator.wake();
  }

  private void onStateChanged(MirrorLeg leg) {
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
        leg.member().device().excludeFromDrain();
        events.accept(new ArrayEvent.MemberFailed(disk, faulty.cause()));
      }
    }
  }
}
