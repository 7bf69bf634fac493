package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Executor;

/**
 * A comparison of the in-sync members' data that takes no lock. If the copies are equal, no resync
 * can change the data. Differing copies do not prove corruption, because another node may be in the
 * middle of a write.
 *
 * <p>Threading: any thread that is not inside the {@link MemberIoQuiesceGate}.
 */
final class LocklessMirrorComparison {
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final Executor io;

  LocklessMirrorComparison(MemberSetManager members, MemberIoQuiesceGate gate, Executor io) {
    this.members = members;
    this.gate = gate;
    this.io = io;
  }

  /** The data that some number of copies have in common. */
  record Common(ByteBuffer data, int copies) {}

  boolean hasSeveralCopies() {
    return members.current().inSync().size() > 1;
  }

  /**
   * Returns the data that all members hold. The result is empty if the copies differ or a member
   * cannot be read.
   */
  Optional<Common> commonData(SectorRange range) throws IOException {
    gate.enter();
    try {
      List<MirrorLeg> legs =
          members.readable().stream()
              .filter(leg -> leg.member().canRead(range.startBytes(), range.lengthBytes()))
              .toList();
      List<ByteBuffer> copies =
          legs.stream().map(_ -> ByteBuffer.allocate((int) range.lengthBytes())).toList();
      boolean allRead =
          ParallelMemberIo.run(
                  legs,
                  leg ->
                      leg.member()
                          .read(range.startBytes(), copies.get(legs.indexOf(leg)).duplicate()),
                  io)
              .isEmpty();
      // A member whose failure is not recorded yet may lack the data, and may still be read later.
      return copies.stream()
          .findFirst()
          .filter(first ->
              allRead && !members.hasPendingFailures() && copies.stream().allMatch(first::equals))
          .map(data -> new Common(data, copies.size()));
    } finally {
      gate.exit();
    }
  }
}
