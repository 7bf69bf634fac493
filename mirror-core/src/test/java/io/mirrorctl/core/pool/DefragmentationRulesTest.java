package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.MEMBER;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.pool.DefragmentationRules.Verdict;
import java.util.List;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class DefragmentationRulesTest {
  /** Returns the rules of a pool of 1000 MiB, whose only volume has a snapshot. */
  private static DefragmentationRules rules(
      long sizeMib, long usedMib, double overcommit, boolean rotating) {
    var space =
        new PoolSpace(1000L * MIB, usedMib * MIB, usedMib * MIB, 2 * sizeMib * MIB, overcommit);
    return DefragmentationRules.of(
        new PoolStatus(
            512,
            List.of("sda"),
            space,
            List.of(new PoolFile(MEMBER, sizeMib * MIB, Math.min(sizeMib, usedMib) * MIB)),
            true,
            List.of(new PoolImage(MONDAY, false, sizeMib * MIB, "image"))),
        _ -> 0,
        rotating);
  }

  private static List<MappedExtent> region(int jumps, int flags) {
    return LongStream.rangeClosed(0, jumps)
        .mapToObj(block -> new MappedExtent(block * 4096, block * MIB, 4096, flags))
        .toList();
  }

  @ParameterizedTest
  @CsvSource({
    "100, 100, 1, true, 7, true, KEEP",
    "100, 100, 1, true, 8, true, REWRITE",
    "100, 100, 1, false, 31, true, KEEP",
    "100, 100, 1, false, 32, true, REWRITE",
    "300, 300, 1, true, 31, true, POSTPONE",
    "300, 300, 1, true, 32, true, REWRITE",
    "400, 400, 1, true, 63, true, POSTPONE",
    "400, 400, 1, true, 64, true, REWRITE",
    "400, 420, 1, true, 255, true, POSTPONE",
    "400, 420, 1, true, 8, false, REWRITE",
    "100, 780, 9, true, 255, true, POSTPONE",
    "100, 900, 9, true, 255, false, POSTPONE"
  })
  void aPoolToleratesMoreFragmentsAsItsRoomShrinks(
      long size,
      long used,
      double overcommit,
      boolean rotating,
      int jumps,
      boolean shared,
      Verdict expected) {
    List<MappedExtent> region = region(jumps, shared ? MappedExtent.SHARED : 0);

    assertThat(rules(size, used, overcommit, rotating).judge(region)).isEqualTo(expected);
  }

  /** Returns how many MiB are rewritten before the pool is listed again. */
  private static int affordableRegions(DefragmentationRules first) {
    List<MappedExtent> region = region(255, MappedExtent.SHARED);
    int count = 0;
    for (var rules = first; count < 1000 && rules.judge(region) == Verdict.REWRITE; count++) {
      rules = rules.after(region);
    }
    return count;
  }

  @Test
  void rewritesLeaveATenthOfTheLimitAndRoomForAnotherSnapshotAsLargeAsTheNext() {
    assertThat(affordableRegions(rules(400, 400, 1, true))).isEqualTo(10);
    assertThat(affordableRegions(rules(300, 300, 1, true))).isEqualTo(150);
  }

  @Test
  void theSharedBlocksOfACloneMakeNoRoom() {
    var clone =
        new PoolFile(new MemberFileName("clone", ImageRig.ARRAY, 2, false), 260L * MIB, 260L * MIB);
    // The volume has 20 MiB that its snapshot lacks.
    var status =
        new PoolStatus(
            512,
            List.of("sda"),
            new PoolSpace(1000L * MIB, 280L * MIB, 280L * MIB, 780L * MIB, 1),
            List.of(new PoolFile(MEMBER, 260L * MIB, 260L * MIB), clone),
            true,
            List.of(new PoolImage(MONDAY, false, 260L * MIB, "image")));

    assertThat(affordableRegions(DefragmentationRules.of(status, _ -> 0, true))).isEqualTo(10);
  }
}
