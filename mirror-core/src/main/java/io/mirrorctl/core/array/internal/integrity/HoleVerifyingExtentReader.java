package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.AllocationMapReader;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * An extent reader that verifies holes before it reports them. A member that has lost data might
 * report a false hole, and a backup tool would skip that range. If the array has checksums, a hole
 * must therefore be confirmed by all other in-sync members or by the checksums. An unconfirmed hole
 * is reported as data, so that it is verified when a client reads it. So is a hole with damaged
 * sectors.
 *
 * <p>Threading: may be called from any thread that has not entered the {@link MemberIoQuiesceGate}.
 */
public record HoleVerifyingExtentReader(
    MemberSetManager members,
    MemberIoQuiesceGate gate,
    Supplier<Optional<ChecksumSubsystem>> checksums,
    DamageLog damage,
    boolean isShared)
    implements AllocationMapReader {
  /**
   * The maximum number of bytes that one extent query covers. The limit bounds the number of
   * checksums that a query has to read. A client that asked about a longer range sends another
   * query for the remainder.
   */
  private static final long MAX_VERIFIED_BYTES = 256L << 20;

  /** Returns at least one extent, starting at the beginning of the given part of the array. */
  @Override
  public List<Extent> readExtents(ReadMemberSelector.Part part) throws IOException {
    ChecksumSubsystem subsystem = checksums.get().orElse(null);
    if (subsystem == null) {
      return query(part.leg(), part.offset(), part.length());
    }
    List<Extent> verified = new ArrayList<>();
    long at = part.offset();
    for (Extent extent : query(part.leg(), at, Math.min(part.length(), MAX_VERIFIED_BYTES))) {
      boolean isData = !extent.hole() && !extent.zero();
      verified.add(
          isData || isConfirmed(subsystem, part.leg(), at, extent.length())
              ? extent
              : new Extent(extent.length(), false, false));
      at += extent.length();
    }
    return verified;
  }

  @Override
  public long commonHoleBytes(long offset, long length) throws IOException {
    List<MirrorLeg> legs = members.readable();
    // Only the checksums can confirm the hole of a single member.
    if (legs.size() < 2 || legs.stream().anyMatch(HoleVerifyingExtentReader::isSlow)) {
      return 0;
    }
    long common = length;
    for (MirrorLeg leg : legs) {
      Extent first = query(leg, offset, length).getFirst();
      common = Math.min(common, first.length());
      if (!first.hole() || !first.zero() || !leg.member().canRead(offset, common)) {
        return 0;
      }
    }
    // A member that has failed in the meantime confirms nothing.
    return members.readable().equals(legs)
            && !damage.isDamaged(SectorRange.coveringBytes(offset, common))
        ? common
        : 0;
  }

  private static boolean isSlow(MirrorLeg leg) {
    return leg.member().isWriteMostly() || leg.member().device().isLagging();
  }

  private boolean isConfirmed(
      ChecksumSubsystem subsystem, MirrorLeg reporter, long offset, long length)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (damage.isDamaged(range)) {
      return false;
    }
    List<MirrorLeg> others;
    gate.enter();
    try {
      others =
          members.readable().stream().filter(leg -> leg.member() != reporter.member()).toList();
      if (!others.isEmpty()
          && others.stream().allMatch(leg -> ParallelMemberIo.isHole(leg, range))) {
        return true;
      }
    } finally {
      gate.exit();
    }
    if (isShared) {
      // Another node's write may have made the checksums obsolete, so they can cast doubt on a hole
      // but cannot confirm it.
      return others.isEmpty()
          && !LastKnownChecksums.read(subsystem, range).unmarked().contradictsZeroes();
    }
    BlockChecksums values = subsystem.lookup().expected(range, true);
    return !values.contradictsZeroes()
        && (others.isEmpty() || ChecksumBlockSectorConverter.areAllKnown(values));
  }

  /**
   * Returns a member's extents. A member that cannot report its extents is assumed to hold data
   * everywhere.
   */
  private List<Extent> query(MirrorLeg leg, long offset, long length) throws IOException {
    gate.enter();
    try {
      return leg.member().extents(offset, length);
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      return List.of(new Extent(length, false, false));
    } finally {
      gate.exit();
    }
  }
}
