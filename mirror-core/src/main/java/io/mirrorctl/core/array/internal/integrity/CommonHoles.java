package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * Finds the ranges that are holes on all in-sync members. A check, a copy and the computation of
 * checksums handle such a range in one step, without reading it.
 *
 * <p>Threading: any thread that has not entered the {@link MemberIoQuiesceGate}.
 */
public record CommonHoles(
    MemberSetManager members, MemberIoQuiesceGate gate, ArrayChecksumManager checksums) {
  /** The length from which a hole is worth a step of its own. */
  public static final long MIN_SECTORS = (16L << 20) / SectorRange.SECTOR_BYTES;

  /**
   * Returns common holes within a range, in ascending order. The result may be incomplete, and a
   * write may fill a hole at any time.
   */
  public List<SectorRange> find(SectorRange range) throws IOException {
    gate.enter();
    try {
      List<MirrorLeg> legs = members.readable();
      BadBlockLog common = legs.isEmpty() ? BadBlockLog.EMPTY : BadBlockLog.of(range);
      for (MirrorLeg leg : legs) {
        if (!common.isEmpty()) {
          common = common.intersection(BadBlockLog.of(ParallelMemberIo.holes(leg, range)));
        }
      }
      return common.ranges();
    } finally {
      gate.exit();
    }
  }

  /**
   * Confirms that a whole range is a common hole, that its checksums describe zeroes, and that no
   * damage or bad block is recorded in it. The caller holds the range lock and a resync window.
   *
   * @return the checksums that the range has so far, or empty if it must be read
   */
  public Optional<BlockChecksums> confirm(SectorRange range) throws IOException {
    boolean hasBadBlocks =
        members.current().writable().stream()
            .anyMatch(leg -> !leg.member().canRead(range.startBytes(), range.lengthBytes()));
    if (hasBadBlocks || checksums.damage().isListed(range) || !find(range).contains(range)) {
      return Optional.empty();
    }
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    BlockChecksums expected =
        subsystem == null ? BlockChecksums.EMPTY : subsystem.lookup().expected(range);
    return expected.contradictsZeroes() ? Optional.empty() : Optional.of(expected);
  }
}
