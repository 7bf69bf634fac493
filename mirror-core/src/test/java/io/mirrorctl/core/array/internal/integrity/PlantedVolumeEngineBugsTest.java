package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Bugs in the handling of added space and of holes, with the tests that detect them. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedVolumeEngineBugsTest {
  private static final String INTEGRITY = "core/array/internal/integrity/";
  private static final String POWER_CUT =
      "ZeroedGrowTest#aPowerCutAtAnyWriteLeavesZeroesAndChecksums";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "zero1: the zeroes are not durable before the superblocks have the new size",
                INTEGRITY + "AddedSpaceEraser",
                "member.flush();",
                ""),
            POWER_CUT,
            "the added space is zero"),
        Arguments.of(
            PlantedBug.of(
                "zero2: a repeated grow zeroes space that a superblock already covers",
                "core/array/internal/management/ArrayResizer",
                "grow(set, next, true)); }",
                "grow(set, next, true)); } else { for (MirrorLeg leg : set.writable()) { leg.member().writeZeroes(64 << 10, sectors * 512 - (64 << 10), java.util.Set.of()); } }"),
            POWER_CUT,
            "are damaged"),
        Arguments.of(
            PlantedBug.of(
                "zero3: an assembly does not restore the label that a grow has zeroed",
                INTEGRITY + "ArrayChecksumManager",
                "label = ChecksumStorage.recreateErasedLabel(uuid, slots(), members.current());",
                ""),
            POWER_CUT,
            "the volume has checksums"),
        Arguments.of(
            PlantedBug.of(
                "zero4: a takeover does not restore the label that a grow has zeroed",
                INTEGRITY + "ArrayChecksumManager",
                "writeLabel(active, active.table().kind()); active.coverage().rescan();",
                "active.coverage().rescan();"),
            "ZeroedGrowTest#aDeathAtAnyWriteLeavesZeroesAndChecksums",
            "no checksum label"),
        Arguments.of(
            PlantedBug.of(
                "zero5: marks are written to the zeroed space between two attempts of a grow",
                INTEGRITY + "ChecksumStorage",
                "&& !into.equals(abandoned)",
                ""),
            "ZeroedGrowTest#marksAreNotWrittenToTheZeroedSpaceBetweenTwoAttempts",
            "the added space is zero"),
        Arguments.of(
            PlantedBug.of(
                "hole1: a rebuild passes a large hole without zeroing the target",
                "core/array/internal/sync/ResyncRangeCopier",
                "if (isHoleOnTargets(range, isTarget) &&",
                "if ("),
            "LargeHolesTest#aRebuildPreservesHolesAndErasesOldData",
            "allocated ranges"),
        Arguments.of(
            PlantedBug.of(
                "hole2: a large hole is trusted although a write has filled it since it was found",
                INTEGRITY + "CommonHoles",
                "|| !find(range).contains(range)",
                ""),
            "LargeHolesTest#aHoleThatHasBeenFilledIsRead",
            "the mismatches"),
        Arguments.of(
            PlantedBug.of(
                "hole3: a large hole is trusted although its checksums describe data",
                INTEGRITY + "CommonHoles",
                "expected.contradictsZeroes() ?",
                "false ?"),
            "LargeHolesTest#dataThatAllMembersHaveLostIsReported",
            "the lost sectors"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("core.array.internal.integrity." + test, symptom);
  }
}
