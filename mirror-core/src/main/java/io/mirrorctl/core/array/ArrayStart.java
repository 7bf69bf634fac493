package io.mirrorctl.core.array;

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
final class ArrayStart {
  private final MirrorArray array;
  private final MemberChanges members;
  private final MemberWrites writes;
  private final ClusterPort cluster;
  private final ArrayOptions options;
  private final Superblocks superblocks;
  private final Assembly assembly;
  private final Env env;

  ArrayStart(MirrorArray array, ArrayParts parts, Superblocks superblocks, Assembly assembly) {
    this.array = array;
    this.members = parts.members();
    this.writes = parts.writes();
    this.cluster = parts.cluster();
    this.options = parts.options();
    this.superblocks = superblocks;
    this.assembly = assembly;
    this.env = parts.env();
  }

  void run() throws IOException {
    long leastTrace = ChronoUnit.MICROS.between(Instant.EPOCH, env.wallClock().instant());
    if (array.kind() != BitmapKind.NONE) {
      array.bitmap().follow(assembly.lastTrace(cluster.slot()), leastTrace);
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
      array.stop().leaveTraceWithoutBitmap();
    }
    Optional<LateEffects> late = cluster.late();
    if (late.filter(LateEffects::metadata).isPresent()) {
      long events = members.current().events(); // no slot shows for sure what was cleared below
      array
          .bitmap()
          .updateHeader(header ->
              header.toBuilder().eventsCleared(Math.max(events, header.eventsCleared())).build());
    }
    array.bitmap().rewriteAll();
    if (late.isPresent()) {
      markLate(late.get());
    }
    if (assembly.isBitmapLost()) {
      array.bitmap().updateHeader(header -> header.toBuilder().state(0).build());
    }
    assembly.clearAdoptedSlots(writes, cluster.slot(), leastTrace);
    if (!cluster.isShared()) {
      array.storage().ownAllSlots();
    }
  }

  /**
   * Records which members are filled: their slots show their older state only until something is
   * written there. An absent member may record something else with the current events.
   */
  private void recordFilling() throws IOException {
    MemberSet set = members.current();
    // an internal bitmap counts only if it has the events of the superblocks, and is written later
    boolean rises = set.isDegraded() && array.kind() == BitmapKind.CLUSTERED;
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
      array.bitmap().markNeeded(range);
    }
  }
}
