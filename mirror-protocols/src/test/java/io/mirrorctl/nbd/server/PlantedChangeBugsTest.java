package io.mirrorctl.nbd.server;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each hide a change between two snapshots, or the damage of a copy. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedChangeBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "changes-by-checksum: equal checksums count as equal blocks",
                "core/copy/ChangedRanges",
                "RangeFinder.union(sources)",
                "sources.getLast()"),
            "SnapshotDifferenceTest#aWriteThatTheOnlyCommonPoolDroppedIsCarried",
            "missed blocks"),
        Arguments.of(
            PlantedBug.of(
                "changes-by-address: a shared block counts as unchanged although its checksums differ",
                "core/copy/ChangedRanges",
                "sources.add(offset -> nextDifferentChecksum(base, target, offset));",
                ""),
            "SnapshotDifferenceTest#aWriteThatTheOnlyCommonPoolDroppedIsCarried",
            "missed blocks"),
        Arguments.of(
            PlantedBug.of(
                "changes-of-one-pool: only the first common pool is asked for changes",
                "core/copy/ChangedRanges",
                "RangeFinder.union(sources)",
                "RangeFinder.union(List.of(sources.getFirst(), sources.getLast()))"),
            "SnapshotDifferenceTest#aDroppedWriteThatNoChecksumShowsIsRefused",
            "missed blocks"),
        Arguments.of(
            PlantedBug.of(
                "changes-without-pool: snapshots without a common pool are compared by their checksums",
                "core/copy/ChangedRanges",
                "sources.isEmpty() ||",
                ""),
            "SnapshotDifferenceTest#aChangeThatKeepsItsChecksumIsCarriedAcrossEveryKindOfMaintenance",
            "missed blocks"),
        Arguments.of(
            PlantedBug.of(
                "check-forgets-damage: a check skips the damaged blocks that a later snapshot shares",
                "core/copy/SnapshotVerifier",
                "if (!piece.intact()) {",
                "if (piece.length() < 0) {"),
            "SnapshotVerifierTest#sharedBlocksAreReadOnceButTheirDamageCountsForEverySnapshot",
            "damaged copies"),
        Arguments.of(
            PlantedBug.of(
                "check-skips-new-pool: a check reads only the changes of the first image in a pool",
                "core/copy/SnapshotVerifier",
                "allMatch(last::hasCoveredPoolOf)",
                "anyMatch(last::hasCoveredPoolOf)"),
            "SnapshotVerifierTest#damageOutsideTheChangesIsFound",
            "damaged copies"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void aTestFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.xfs", "xfs_io");
    bug.assertFoundBy("core.copy." + test, symptom);
  }
}
