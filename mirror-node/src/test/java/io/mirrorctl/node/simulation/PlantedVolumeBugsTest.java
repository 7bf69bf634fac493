package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one of the rules under which volumes remove and start files. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedVolumeBugsTest {
  private static final String RECOVERY = "VolumeRecoverySimulationTest#";
  private static final String REPLACEMENT = "VolumeReplacementSimulationTest#";
  private static final String NEEDED_FILE = "a needed file was removed";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "volume-trash-name: a trash entry matches every file with the volume's name",
                "volume/replacement/TrashCollector",
                "pool -> pool.remove(file.fileName())",
                "pool -> { for (var one : pool.list()) { if (one.name().volume().equals(file.fileName().volume())) pool.remove(one.name()); } }"),
            RECOVERY + "deletingTheOldVolumeOfAReusedNameKeepsTheNewOne",
            NEEDED_FILE),
        Arguments.of(
            PlantedBug.of(
                    "volume-abandoned-final: an abandoned create discards files with final names",
                    "volume/lifecycle/VolumeCreator",
                    "record.memberFiles().stream().anyMatch(present::contains)",
                    "present.size() < 0")
                .with(
                    "volume/lifecycle/VolumeCreator",
                    "new Trash(file.asTemporary(),",
                    "new Trash(file,"),
            RECOVERY + "aUsedVolumeThatIsRestoredAsCreatingKeepsItsFiles",
            NEEDED_FILE),
        Arguments.of(
            PlantedBug.of(
                    "volume-replaced-degraded: a replaced file is removed whatever state its array is in",
                    "volume/replacement/TrashCollector",
                    "return reason == Reason.DELETED ||",
                    "return reason == Reason.REPLACED || reason == Reason.DELETED ||")
                .with(
                    "volume/VolumeReconciler",
                    "entry.reason() == Reason.REPLACED && pools.listed(file).isPresent()",
                    "false"),
            REPLACEMENT + "aReplacedFileIsKeptWhileTheCurrentCopiesAreLost",
            NEEDED_FILE),
        Arguments.of(
            PlantedBug.of(
                "volume-replaced-damaged: a replaced file is removed although the array has damaged sectors",
                "volume/replacement/ReplacedFileRule",
                "if (mayLackData())",
                "if (false)"),
            REPLACEMENT + "aReplacedFileIsKeptIfBothCurrentCopiesAreDamaged",
            NEEDED_FILE),
        Arguments.of(
            PlantedBug.of(
                    "volume-replaced-diverged: a replaced file is removed although it was used alone",
                    "volume/replacement/ReplacedFileRule",
                    "if (mayHaveDiverged(array.status()))",
                    "if (false)")
                .with(
                    "volume/replacement/ReplacedFileRule", "companions.containsAll(peers)", "false")
                .with(
                    "volume/replacement/TrashCollector",
                    "!rule.isMerelyOld(",
                    "false && !rule.isMerelyOld("),
            REPLACEMENT + "aReplacedFileThatWasUsedAloneIsKept",
            "the diverged file"),
        Arguments.of(
            PlantedBug.of(
                "volume-operator-failed: a member that an operator has failed is discarded",
                "volume/replacement/ReplacementRules",
                "cause -> cause.isCommand() || cause == DiskFailureCause.EXCLUDED",
                "cause -> false"),
            REPLACEMENT + "aMemberThatAnOperatorFailsDuringItsReplacementIsNotDiscarded",
            "after an operator's fail"),
        Arguments.of(
            PlantedBug.of(
                "volume-left-out: a member that was left out with --run is replaced",
                "volume/replacement/ReplacementRules",
                "&& (copy.excluded() || (copy.replaces()",
                "&& ((copy.replaces()"),
            REPLACEMENT + "aMemberThatWasLeftOutIsNotReplaced",
            "after a start with --run"),
        Arguments.of(
            PlantedBug.of(
                    "volume-adopt-name: an adopted file keeps the name that a trash list has",
                    "volume/lifecycle/FileAdopter",
                    "Copy.of(context.newFile(volume, file.fileName().array(), file.pool())).withFormerName(Optional.of(file.name()))",
                    "Copy.of(file).withFormerName(Optional.of(file.asTemporary().name()))")
                .with("node/daemon/volumes/VolumeStarter", "deleted.checkStart(name, uuid);", ""),
            RECOVERY + "aRestoredTrashListDoesNotMatchAdoptedFiles",
            NEEDED_FILE),
        Arguments.of(
            PlantedBug.of(
                "volume-blank-file: a start includes a file without an intact superblock",
                "volume/lifecycle/FileAdopter",
                "members.isEmpty() ? listed : members",
                "listed"),
            REPLACEMENT + "anOperatorStartsAVolumeWithoutAFileWithADamagedSuperblock",
            "intact files"),
        Arguments.of(
            PlantedBug.of(
                "volume-late-cause: a single host stores the cause of a failure after the superblocks",
                "core/array/internal/metadata/MemberSetChangeApplier",
                "members.failureLog().flush(); if (cluster.isShared()) {",
                "if (cluster.isShared()) { members.failureLog().flush();"),
            REPLACEMENT + "aSingleHostThatIsKilledRightAfterAFailureHealsTheVolume",
            "after a kill"),
        Arguments.of(
            PlantedBug.of(
                    "volume-namesake: a restored record starts the old volume of a reused name",
                    "volume/lifecycle/NamesakeRule",
                    "&& !parts.array().equals(array)",
                    "&& false")
                // Like an earlier release, the nodes then remember no deletion.
                .with("node/daemon/volumes/VolumeStarter", "deleted.checkStart(name, uuid);", ""),
            RECOVERY + "aRestoredRecordDoesNotStartTheOldVolumeOfAReusedName",
            "was served instead of the new one"),
        Arguments.of(
            PlantedBug.of(
                "volume-unfenced: the loop acts on a pool without fencing the departed nodes",
                "volume/state/PoolInventory",
                "known.pool().fence(departed);",
                ""),
            "VolumeCrashSimulationTest#aPausedCreatorIsFencedBeforeItsFilesAreDiscarded",
            "the files of the abandoned create"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation." + test, symptom);
  }
}
