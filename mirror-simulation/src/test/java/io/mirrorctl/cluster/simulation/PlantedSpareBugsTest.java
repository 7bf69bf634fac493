package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that scripted schedules detect bugs in the handling of spares. */
@PlantsBugs
class PlantedSpareBugsTest {
  private static Arguments bug(
      String name,
      String source,
      String original,
      String patched,
      String schedule,
      String symptom) {
    return Arguments.of(
        PlantedBug.of(name, "core/array/internal/" + source, original, patched), schedule, symptom);
  }

  static Stream<Arguments> bugs() {
    return Stream.of(
        bug(
            "a spare prevents the release of a disk whose server stops",
            "membership/DiskServerShutdownHandler",
            "other.role() == leg.role());",
            "other.role() == leg.role()) && set.spares().isEmpty();",
            "aPlannedRebootNeitherStallsClientsNorUsesTheSpare",
            "clients are served"),
        bug(
            "a planned reboot uses up the spare",
            "management/SpareHoldPolicy",
            "case SHUTDOWN -> PLANNED_ABSENCE;",
            "case SHUTDOWN -> UNPLANNED_ABSENCE;",
            "aPlannedRebootNeitherStallsClientsNorUsesTheSpare",
            "the spare is unused"),
        bug(
            "a spare waits indefinitely for a member",
            "management/SpareHoldPolicy",
            "env.millis() - since < limit.toMillis()",
            "true",
            "aReplacedDiskBecomesTheSpareAfterARestartWithoutIt",
            "the disk becomes in-sync"),
        bug(
            "a spare waits for a defective member",
            "management/SpareHoldPolicy",
            "default -> Duration.ZERO;",
            "default -> UNPLANNED_ABSENCE;",
            "aDefectiveDiskIsReplacedImmediatelyAndStaysOut",
            "the disk becomes in-sync"),
        bug(
            "a starting node uses the spare before it knows why a role is vacant",
            "membership/SpareAssigner",
            "awaitsPolicy = true;",
            "",
            "aBriefAbsenceDoesNotUseTheSpareEvenIfAllNodesRestart",
            "the spare is unused"),
        bug(
            "a disk that an operator adds waits like a spare",
            "membership/SpareAssigner",
            "added = disk;",
            "",
            "aDiskThatAnOperatorAddsDoesNotWait",
            "the disk becomes in-sync"),
        bug(
            "a membership change waits for a silent spare",
            "membership/IdleDiskWaitLimiter",
            "wasStalled && isStalled",
            "false",
            "aSilentSpareDelaysNoChangeAndTakesARoleWhenItResponds",
            "the command ends in time"),
        bug(
            "the superblock of a returning spare stays outdated",
            "management/AutomaticReAdd",
            "spares.refreshSuperblocks();",
            "",
            "aRebootingSpareDelaysNoChangeAndCatchesUp",
            "the spare catches up"),
        bug(
            "a spare that is absent at the start is forgotten",
            "management/DiskFailureRecordUpdater",
            "withSpare(disk, leg.isSpare())",
            "withSpare(disk, false)",
            "aSpareThatIsAbsentAtTheStartIsReportedAndReturns",
            "the spare is reported"),
        bug(
            "a spare that was removed while absent returns",
            "management/SpareRestorer",
            "entry.isDismissedSpare() &&",
            "false &&",
            "aSpareThatWasRemovedWhileAbsentStaysOut",
            "the disk becomes absent"),
        bug(
            "a replaced disk becomes a spare although it may hold the only readable copy",
            "management/SpareRestorer",
            "&& !damage.isDamaged(set)",
            "",
            "aReplacedDiskStaysOutIfOneNodeCouldReadNoCopy",
            "the disk stays out"),
        bug(
            "a snapshot of a replaced disk becomes a spare",
            "management/SpareReturnAttempt",
            "one.isReachedBy(own.events(), traces)",
            "true",
            "aSnapshotOfAReplacedDiskStaysOut",
            "the disk stays out"),
        bug(
            "a replaced disk becomes a spare without the consent of all nodes",
            "management/SpareRestorer",
            "&& consensus.allReady(history)",
            "",
            "aReplacedDiskStaysOutBesideANodeOfAnEarlierRelease",
            "the disk stays out"));
  }

  @ParameterizedTest(name = "{0}")
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String schedule, String symptom) throws Exception {
    bug.assertFoundBy("cluster.simulation.SpareSimulationTest#" + schedule, symptom);
  }
}
