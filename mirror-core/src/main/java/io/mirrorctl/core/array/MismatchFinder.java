package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.integrity.MemberRangeBuffers;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumArea;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Describes, sector by sector, how the members' copies of a range differ. */
final class MismatchFinder {
  private MismatchFinder() {}

  /**
   * Returns the sectors that differ between members, plus the sectors that hold the same wrong data
   * on all members.
   *
   * @param wrong the members that do not match their checksums, by block
   * @param arraySectors the size of the array, beyond which differences are ignored
   */
  static List<Mismatch> find(
      MemberRangeBuffers copies, Map<Long, List<MirrorLeg>> wrong, long arraySectors) {
    List<Mismatch> found = new ArrayList<>();
    if (wrong.isEmpty() && copies.areEqual()) {
      return found;
    }
    SectorRange range = copies.range();
    for (long sector = range.start(); sector < Math.min(range.end(), arraySectors); sector++) {
      long block = sector * SectorRange.SECTOR_BYTES / ChecksumArea.BLOCK_BYTES;
      var next =
          new Mismatch(
              SectorRange.ofLength(sector, 1),
              groups(sector - range.start(), copies.images()),
              wrong.getOrDefault(block, List.of()).stream()
                  .map(leg -> leg.member().disk())
                  .collect(ImmutableList.toImmutableList()));
      if (next.differs() || next.isUnresolved()) {
        Optional<Mismatch> merged =
            found.isEmpty() ? Optional.empty() : found.getLast().joinedWith(next);
        merged.ifPresentOrElse(one -> found.set(found.size() - 1, one), () -> found.add(next));
      }
    }
    return found;
  }

  /** Returns the sectors of those mismatches in which the members differ. */
  static BadBlockLog differing(List<Mismatch> mismatches) {
    return BadBlockLog.of(
        mismatches.stream().filter(Mismatch::differs).map(Mismatch::range).toList());
  }

  private static ImmutableList<ImmutableList<String>> groups(
      long sector, Map<MirrorLeg, ByteBuffer> images) {
    Map<ByteBuffer, List<String>> groups = new LinkedHashMap<>();
    images.forEach((leg, image) ->
        groups
            .computeIfAbsent(sector(image, sector), _ -> new ArrayList<>())
            .add(leg.member().disk()));
    return groups.values().stream()
        .map(ImmutableList::copyOf)
        .collect(ImmutableList.toImmutableList());
  }

  private static ByteBuffer sector(ByteBuffer image, long sector) {
    return image.slice((int) sector * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
  }
}
