package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ReadPolicy;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * Chooses the member that serves a read, by applying the {@link ReadPolicy} to the members that
 * have valid data.
 */
public final class ReadMemberSelector {
  private final MemberSetManager members;
  private final RangeLock rangeLock;
  private final WriteIntentBitmap bitmap;
  private final ReadBalancingStrategy policy;

  public ReadMemberSelector(
      ReadBalancingStrategy policy,
      MemberSetManager members,
      RangeLock rangeLock,
      WriteIntentBitmap bitmap) {
    this.members = members;
    this.rangeLock = rangeLock;
    this.bitmap = bitmap;
    this.policy = policy;
  }

  /** A contiguous range of bytes that is read from one member. */
  public record Part(MirrorLeg leg, long offset, long length) {}

  /**
   * Splits the range that starts at the given offset into at most the given number of parts.
   *
   * @param mayDiffer true to assume that the members may differ in the range; false to let this
   *     method check
   */
  public List<Part> splitByMember(
      MemberSet set, long offset, long length, int maxParts, boolean mayDiffer) throws IOException {
    List<Part> parts = new ArrayList<>(2);
    long at = offset;
    while (at < offset + length) {
      long end = Math.min(endOfRun(set, at), offset + length);
      boolean identical = !mayDiffer && areCopiesIdentical(set, at, end - at);
      MirrorLeg leg = chooseMember(set, at, end - at, identical);
      Part last = parts.isEmpty() ? null : parts.getLast();
      if (last != null && last.leg().member() == leg.member()) {
        parts.set(parts.size() - 1, new Part(leg, last.offset(), last.length() + end - at));
      } else if (parts.size() == maxParts) {
        return parts;
      } else {
        parts.add(new Part(leg, at, end - at));
      }
      at = end;
    }
    return parts;
  }

  /**
   * Returns the end offset of the segment that starts at {@code at}. A segment is a contiguous
   * range that is read from one member. Near bad blocks, a segment is limited to {@code
   * BadBlocks.PIECE_BYTES}.
   */
  private static long endOfRun(MemberSet set, long at) {
    if (set.inSync().size() == 1) {
      return Long.MAX_VALUE;
    }
    long unit = ReadBalancingStrategy.UNIT_BYTES;
    long start = at / unit * unit;
    boolean bad =
        set.inSync().stream().anyMatch(leg -> !leg.member().hasNoStoredBadBlocks(start, unit));
    long run = bad ? BadBlocks.PIECE_BYTES : unit;
    return (at / run + 1) * run;
  }

  private MirrorLeg chooseMember(MemberSet set, long offset, long length, boolean identical)
      throws IOException {
    long unitNumber = offset / ReadBalancingStrategy.UNIT_BYTES;
    Predicate<MirrorLeg> usable = leg -> isUsable(leg, offset, length);
    Predicate<MirrorLeg> better =
        identical
            ? leg -> !policy.needsIdenticalCheck() || !leg.member().device().isLagging()
            : leg -> leg.member().hasNoStoredBadBlocks(offset, length);
    long bytes = BadBlocks.PIECE_BYTES;
    long start = offset / bytes * bytes;
    long end = Math.ceilDiv(offset + length, bytes) * bytes;
    // Prefer the member from which a resync would copy these pieces.
    Predicate<MirrorLeg> best =
        identical ? better : leg -> leg.member().hasNoStoredBadBlocks(start, end - start);
    Optional<MirrorLeg> reader = policy.choose(set, unitNumber, identical, usable.and(best));
    return reader
        .or(() -> policy.choose(set, unitNumber, identical, usable.and(better)))
        .or(() -> policy.choose(set, unitNumber, identical, usable))
        .orElseThrow(() ->
            new DeviceException(
                IoFailure.MEDIUM,
                "sectors %s are in the bad-block log of every in-sync member"
                    .formatted(SectorRange.coveringBytes(offset, length))));
  }

  private boolean isUsable(MirrorLeg leg, long offset, long length) {
    return leg.member().canRead(offset, length) && !members.isFailing(leg.member());
  }

  /**
   * Returns whether another responsive member has the same data, so that the read need not wait for
   * the selected member. The result is false if other nodes may be writing, because the members may
   * then differ.
   */
  boolean hasAlternative(MemberSet set, Part part) {
    return set.inSync().size() > 1
        && policy.needsIdenticalCheck()
        && areCopiesIdentical(set, part.offset(), part.length())
        && set.inSync().stream()
            .filter(leg -> leg.member() != part.leg().member())
            .anyMatch(leg ->
                isUsable(leg, part.offset(), part.length()) && !leg.member().device().isLagging());
  }

  /**
   * Returns whether all in-sync members have the same data in the range. If the {@link ReadPolicy}
   * does not need this information to choose a member, the result is always true.
   */
  boolean areCopiesIdentical(MemberSet set, long offset, long length) {
    if (set.inSync().size() == 1 || !policy.needsIdenticalCheck()) {
      return true;
    }
    SectorRange range = SectorRange.coveringBytes(offset, length);
    return rangeLock.isFree(range) && !bitmap.isAnyNeeded(range);
  }

  /**
   * Returns whether the given part of a read might contain new data that a failed member lacks.
   * Until the member's failure is recorded on disk, a restart of the array could bring back the
   * member's old data.
   */
  boolean mayBeRolledBack(MemberSet set, Part part) {
    return set.inSync().size() > 1
        && (!policy.needsIdenticalCheck()
            || !areCopiesIdentical(set, part.offset(), part.length()));
  }
}
