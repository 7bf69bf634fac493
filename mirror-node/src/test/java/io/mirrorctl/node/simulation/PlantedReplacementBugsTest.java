package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each keep a replacement from finishing, or let it remove a needed file. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedReplacementBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "volume-replaced-late: a paused node can still remove a kept file",
                "core/pool/RemovalTimer",
                "age > LIMIT.toMillis()",
                "false"),
            "aPausedNodeDoesNotActOnAnOldCheck",
            "a needed file was removed"),
        Arguments.of(
            PlantedBug.of(
                "volume-stranded: a new file that a power failure has left faulty is never given up",
                "volume/replacement/ReplacementRules",
                "&& !isStranded(file)",
                ""),
            "anAnnouncedReplacementResumesAfterAPowerFailure",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "volume-leftover: only the maintainer releases a replaced file",
                "volume/VolumeReconciler",
                "!replacer.leftovers(record, members.get()).isEmpty()",
                "false"),
            "aNodeThatReturnsDuringAReplacementReleasesTheOldFile",
            "nothing is left over"),
        Arguments.of(
            PlantedBug.of(
                "volume-uncertain-kept: uncertain sectors keep every replaced file",
                "volume/replacement/ReplacedFileRule",
                "!findings.differing().isEmpty()",
                "!findings.uncertain().isEmpty()"),
            "uncertainSectorsKeepNeitherALostNorAnIdenticalFile",
            "nothing is left over"),
        Arguments.of(
            PlantedBug.of(
                "volume-uncertain-removed: a file with another version of uncertain sectors is removed",
                "volume/replacement/ReplacedFileRule",
                "replaced.wasMoved()",
                "false"),
            "aMovedFileWithAnotherVersionOfUncertainSectorsIsKept",
            "the kept file"),
        Arguments.of(
            PlantedBug.of(
                "volume-moved-peer: a lost file is kept because its peer has moved",
                "volume/state/Departures",
                "entry.failure().before() >= events",
                "false"),
            "aFileThatIsLostWhileItsPeerMovesIsRemoved",
            "nothing is left over"),
        Arguments.of(
            PlantedBug.of(
                "volume-own-pool: a member that cannot be re-added blocks the only suitable pool",
                "volume/space/Placement",
                "&& !isSpent",
                ""),
            "aMemberThatCannotBeReAddedIsReplacedInItsOwnPool",
            "every volume has its copies"),
        Arguments.of(
            PlantedBug.of(
                "volume-false-peer: a file without a role counts as the peer of a stale one",
                "core/array/internal/assembly/SplitBrainDetection",
                "placement.superblock().isActive()",
                "true"),
            "anAnnouncedFileIsNotMistakenForTheFormerPeerOfALostOne",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "volume-refused-removed: a file is removed although the re-add found it changed",
                "volume/state/Departures",
                "entry.wasFoundChanged()",
                "false"),
            "aFileThatWasRestoredFromABackupIsKept",
            "the kept file"),
        Arguments.of(
            PlantedBug.of(
                "volume-moved-twice: a second move hides that the first one has finished",
                "volume/replacement/ReplacementRules",
                "|| hasFinished(record, file)",
                "|| members.isInSync(file)"),
            "aCopyThatMovesTwiceInQuickSuccessionLeavesNoFile",
            "nothing is left over"),
        Arguments.of(
            PlantedBug.of(
                "volume-revived-move: a move that a takeover revives leaves its old file",
                "volume/replacement/ReplacementRules",
                "members.isMoved(file, revived)",
                "false"),
            "aMoveThatATakeoverRevivesLeavesNoFile",
            "nothing is left over"),
        Arguments.of(
            PlantedBug.of(
                "volume-unrecorded-failure: only a write repeats the recording of a failure",
                "core/array/internal/lifecycle/ArrayLifecycle",
                "members.hasRecordingFailed()",
                "false"),
            "anIdleVolumeRecoversAfterBothPoolsWereLost",
            "is unreachable"),
        Arguments.of(
            PlantedBug.of(
                "volume-crossed-traces: each copy counts as a snapshot of the other",
                "core/array/MirrorArray",
                "!crossed",
                "true"),
            "aVolumeStartsAlthoughEachCopyIsAheadInAnotherSlot",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "volume-merely-old: a file is kept because its peers were replaced too",
                "volume/replacement/ReplacedFileRule",
                "companions.containsAll(peers)",
                "true"),
            "aFileIsRemovedAfterBothMembersWereReplacedInTurn",
            "the oldest file is removed"),
        Arguments.of(
            PlantedBug.of(
                "volume-separate-array: replaced files are removed although they formed an array",
                "volume/replacement/ReplacedFileRule",
                "companions.containsAll(peers)",
                "false"),
            "replacedFilesThatWereLastUsedTogetherAreKept",
            "the kept file"),
        Arguments.of(
            PlantedBug.of(
                "volume-used-elsewhere: a file is removed although it was used with another disk",
                "volume/replacement/TrashCollector",
                "!rule.isMerelyOld(",
                "false && !rule.isMerelyOld("),
            "aFileThatWasUsedElsewhereWithAnotherDiskIsKept",
            "the kept file"),
        Arguments.of(
            PlantedBug.of(
                "volume-erased-superblock: a file without a superblock counts as blank",
                "volume/replacement/ReplacedFile",
                "!extent.zero()",
                "false"),
            "aCopyWhoseSuperblockWasErasedIsNotMistakenForAFailedAttempt",
            "the kept file"),
        Arguments.of(
            PlantedBug.of(
                "volume-failed-attempts: the files of failed attempts stay while the volume is degraded",
                "volume/replacement/ReplacedFileRule",
                "degraded() && !replaced.unfinished()",
                "degraded()"),
            "failedAttemptsDoNotUseUpTheOnlySuitablePool",
            "the rebuild runs"),
        Arguments.of(
            PlantedBug.of(
                "volume-endless-join: a new file that cannot be added is tried for ever",
                "volume/replacement/MemberReplacer",
                "rules.withoutAttempt(record, file)",
                "record"),
            "aPoolWhoseNewFilesFailIsPassedOver",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "volume-forgotten-cause: a member is not replaced again once the array has been complete",
                "volume/replacement/ReplacementRules",
                "!copy.excluded() && lacksCause(copy.file())",
                "false"),
            "aNewCopyThatIsLostBeforeItsRecordIsUpdatedIsReplaced",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "volume-displaced: a lost member stays after another one has returned to its role",
                "volume/replacement/ReplacementRules",
                "!members.isInUse(successor)",
                "true"),
            "aMemberThatReturnsToTheRoleOfAnotherLostOneLeavesNoFile",
            "the displaced file is removed"),
        Arguments.of(
            PlantedBug.of(
                "volume-forgotten-peers: an interrupted re-add erases the peers of a departure",
                "volume/state/Departures",
                "left -> !hasReturnedAfter(left, failures)",
                "left -> false"),
            "aFileIsRemovedAfterItsPeerHasMovedAndItsReAddWasInterrupted",
            "may hold writes"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.ReplacementLivenessSimulationTest#" + test, symptom);
  }
}
