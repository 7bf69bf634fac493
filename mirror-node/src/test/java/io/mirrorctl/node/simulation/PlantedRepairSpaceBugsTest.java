package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules for the space of rebuilds, imports and clones. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedRepairSpaceBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "space-unchecked-start: a rebuild starts where its data does not fit",
                "volume/space/CopyAdmission",
                "dataBytes <= room",
                "true"),
            "aRebuildStartsOnlyWhereItsDataFits",
            "the move is refused"),
        Arguments.of(
            PlantedBug.of(
                "space-concurrent-rebuilds: two rebuilds count on the same room",
                "volume/space/CopyAdmission",
                ": missingBytes(record, file, pools)",
                ": 0"),
            "concurrentRebuildsDoNotCountOnTheSameRoom",
            "the attempts"),
        Arguments.of(
            PlantedBug.of(
                "space-concurrent-imports: an import does not reserve its room",
                "volume/lifecycle/VolumeCreator",
                "fill.bytes() > 0",
                "false"),
            "anImportReservesItsRoomOnAllNodes",
            "the import is refused"),
        Arguments.of(
            PlantedBug.of(
                "space-backed-pool: a pool that backs its promises stops its rebuild",
                "volume/space/CopyMeter",
                "status.space().backsPromises(status.files(), 0)",
                "false"),
            "aPoolThatBacksItsPromisesTakesItsRebuildAboveTheLimits",
            "every volume has its copies"),
        Arguments.of(
            PlantedBug.of(
                "space-unmetered-rebuild: a rebuild continues while its pool fills",
                "core/array/internal/sync/SyncCopyPass",
                "refusal.isPresent()",
                "false"),
            "aRebuildGivesWayAndResumes",
            "the highest use"),
        Arguments.of(
            PlantedBug.of(
                "space-not-returned: a rebuild that has given way keeps its file",
                "volume/replacement/ReplacementRules",
                "isWorthResuming.test(record, fresh)",
                "true"),
            "aRebuildGivesWayAndResumes",
            "the unfinished files"),
        Arguments.of(
            PlantedBug.of(
                "space-endless-attempts: a copy that outgrows its source is repeated for ever",
                "volume/space/CopyAdmission",
                "bytes -> bytes > 0",
                "bytes -> false"),
            "aCopyThatOutgrowsItsSourceIsNotRepeated",
            "the attempts"),
        Arguments.of(
            PlantedBug.of(
                "space-filled-holes: a rebuild fills small holes in an overcommitted pool",
                "core/array/internal/sync/SparseRangeWriter",
                "saves ? BLOCK_SECTORS : HOLE_UNIT_SECTORS",
                "HOLE_UNIT_SECTORS"),
            "aRebuildPreservesSmallHoles",
            "the size of the copy"),
        Arguments.of(
            PlantedBug.of(
                "space-rewritten-blocks: a catch-up rewrites blocks that snapshots may share",
                "volume/space/VolumeSyncSpace",
                "status.reflinks()",
                "false"),
            "aSmallCatchUpInAFullPoolWritesOnlyWhatDiffers",
            "the written bytes"),
        Arguments.of(
            PlantedBug.of(
                "space-unchecked-re-add: a member returns without room for what it has missed",
                "volume/space/VolumeSyncSpace",
                "missing + others",
                "0"),
            "aReturningMemberWaitsForRoomAndKeepsItsData",
            "the first change"),
        Arguments.of(
            PlantedBug.of(
                "space-unchecked-clone: a clone is copied to a pool without room for it",
                "volume/restore/VolumeCopies",
                "snapshot.reader().dataBytes()",
                "0"),
            "anImportOrACopyingCloneIsRefusedUnlessItsDataFits",
            "the clone is refused"),
        Arguments.of(
            PlantedBug.of(
                "space-unmetered-import: an import continues until its pool is full",
                "volume/restore/VolumeCopies",
                "refusal.isPresent()",
                "false"),
            "anImportOfUnknownSizeEndsBeforeItFillsThePool",
            "the import is ended"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.RepairSpaceSimulationTest#" + test, symptom);
  }
}
