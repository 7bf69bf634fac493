package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateEffects;
import io.mirrorctl.core.array.internal.assembly.Assembly;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.SlotStorage;
import io.mirrorctl.core.array.internal.metadata.Superblocks;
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
 * The first changes that this node makes to an array: the superblocks say that it may be written,
 * and this node's slot has the bits of all slots that it answers for.
 */
public final class ArrayStart {
  private final BitmapKind kind;
  private final ArrayOptions options;
  private final MemberWrites writes;
  private final WriteIntentBitmap bitmap;
  private final SlotStorage storage;
  private final Env env;
  private final MemberChanges members;
  private final ClusterPort cluster;
  private final Superblocks superblocks;

  public ArrayStart(
      BitmapKind kind,
      ArrayOptions options,
      MemberChanges members,
      MemberWrites writes,
      WriteIntentBitmap bitmap,
      SlotStorage storage,
      Superblocks superblocks,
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

  void run(Assembly assembly) throws IOException {
    long leastTrace = ChronoUnit.MICROS.between(Instant.EPOCH, env.wallClock().instant());
    if (kind != BitmapKind.NONE) {
      bitmap.follow(assembly.lastTrace(cluster.slot()), leastTrace);
    }
    boolean saysWritten = assembly.plan().freshest().resyncOffset() == 0;
    superblocks.resyncOffset(0);
    if (assembly.isAnyOlder()) {
      recordFilling();
    }
    if (options.force()) { // only now: it shows which disks have to be filled
      for (AssemblyPlan.Placed place : assembly.plan().placed()) {
        place.candidate().eraseLaterOwner();
      }
    }
    if (cluster.otherSlots().isEmpty() || !saysWritten) {
      members.change(set -> set);
      leaveTraceWithoutBitmap(kind, members);
    }
    Optional<LateEffects> late = cluster.late();
    if (late.filter(LateEffects::metadata).isPresent()) {
      long events = members.current().events(); // no slot shows for sure what was cleared below
      bitmap.updateHeader(header ->
          header.toBuilder().eventsCleared(Math.max(events, header.eventsCleared())).build());
    }
    bitmap.rewriteAll();
    if (late.isPresent()) {
      markLate(late.get());
    }
    if (assembly.isBitmapLost()) {
      bitmap.updateHeader(header -> header.toBuilder().state(0).build());
    }
    assembly.clearAdoptedSlots(writes, cluster.slot(), leastTrace);
    if (!cluster.isShared()) {
      storage.ownAllSlots();
    }
  }

  /**
   * Records which members are filled: their slots show their older state only until something is
   * written there. An absent member may record something else with the current events.
   */
  private void recordFilling() throws IOException {
    MemberSet set = members.current();
    // an internal bitmap counts only if it has the events of the superblocks, and is written later
    boolean rises = set.isDegraded() && kind == BitmapKind.CLUSTERED;
    MemberSet told = rises ? set.withEvents(members.commits().nextEvents()) : set;
    List<Legs.Failure> failures = new ArrayList<>(superblocks.catchUp(set));
    failures.addAll(superblocks.write(set, told, false));
    for (Legs.Failure failure : failures) {
      if (!members.condemn(failure)) {
        throw failure.cause();
      }
    }
  }

  /**
   * The first bits that this node sets: where its late writes may have left members different, or
   * everywhere if one may have hit a slot, whose owner may have changed since.
   */
  private void markLate(LateEffects late) throws IOException {
    List<SectorRange> needed =
        late.metadata()
            ? List.of(new SectorRange(0, members.current().sizeSectors()))
            : late.data().values().asList();
    for (SectorRange range : needed) {
      bitmap.markNeeded(range);
    }
  }

  /**
   * A crash costs a member one rise of events at most. So where no slot has a trace they rise twice
   * when the array starts and stops, and a member that has neither is known to be stale.
   */
  static void leaveTraceWithoutBitmap(BitmapKind kind, MemberChanges members) throws IOException {
    if (kind == BitmapKind.NONE) {
      members.change(set -> set);
    }
  }
}
