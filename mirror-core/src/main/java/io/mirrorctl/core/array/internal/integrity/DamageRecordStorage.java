package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.format.DamageRecordArea;
import io.mirrorctl.core.format.DamageRecordArea.Stored;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;

/**
 * The component that reads and writes the damage record on the members. Members without room for
 * the record are skipped.
 *
 * <p>Threading: any thread may call this class, unless it has entered the {@link
 * MemberIoQuiesceGate}.
 *
 * @param areas locates the record on a member; called inside the I/O gate
 */
public record DamageRecordStorage(
    UUID array,
    MemberSetManager members,
    MemberIoQuiesceGate gate,
    MemberWriteDispatcher writes,
    DiskIdentityMonitor identityMonitor,
    Function<Member, Optional<DamageRecordArea>> areas) {
  /**
   * Returns the newest damage record on the in-sync members. This method fails only if no in-sync
   * member can be read.
   */
  Stored read() throws IOException {
    List<Stored> found = new ArrayList<>();
    List<ParallelMemberIo.Failure> failures = new ArrayList<>();
    gate.enter();
    try {
      for (MirrorLeg leg : members.readable()) {
        areas
            .apply(leg.member())
            .flatMap(area ->
                ParallelMemberIo.attempt(
                    leg, _ -> found.add(area.read(leg.member().device(), array))))
            .ifPresent(failures::add);
      }
    } finally {
      gate.exit();
    }
    if (found.isEmpty() && !failures.isEmpty()) {
      throw failures.getFirst().cause();
    }
    return found.stream().max(Comparator.comparingLong(Stored::sequence)).orElse(Stored.NONE);
  }

  /** Writes the record durably to all members that receive writes. */
  void write(Stored stored) throws IOException {
    // Flush first, because a sector may be removed from the record only after its new data is
    // durable.
    writes.flushWritableMembers();
    writes.runOnWritableMembers(leg -> {
      Optional<DamageRecordArea> area = areas.apply(leg.member());
      if (area.isPresent()) {
        identityMonitor.check(leg);
        area.get().write(leg.member().device(), array, stored);
      }
    });
  }
}
