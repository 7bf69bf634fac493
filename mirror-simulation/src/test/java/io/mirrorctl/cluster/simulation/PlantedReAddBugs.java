package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Bugs in the automatic re-add, one for each guard, with the schedules that detect them. */
final class PlantedReAddBugs {
  private PlantedReAddBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
              "readd-never",
              "a disk that has returned is never re-added",
              "core/array/internal/management/AutomaticReAdd",
              "attempt(found.get(), history, locator);",
              ""),
          bug(
              "readd-medium",
              "a disk with medium errors is re-added automatically",
              "core/readd/DiskFailureCause",
              "default -> DISK_ERROR;",
              "default -> UNREACHABLE;"),
          bug(
              "readd-forgotten",
              "a restart discards the recorded causes",
              "core/array/internal/management/DiskFailureRecordUpdater",
              "(forced && entry.cause().isTransient())",
              "entry.cause().isTransient()"),
          bug(
              "readd-announced",
              "a failure is announced before its cause is stored",
              "cluster/MemberChangeCoordinator",
              "change.recordCauses(failing);",
              ""),
          bug(
              "readd-recovered",
              "the recovery of a change ignores the stored cause",
              "core/array/internal/membership/DiskFailureRecorder",
              "member.recordFailureCause(entry.cause())",
              "{}"),
          bug(
              "readd-start",
              "the first node stores no absence before its first superblock write",
              "core/array/internal/management/DiskFailureRecordUpdater",
              "if (firstNode) {",
              "if (false) {"),
          bug(
              "readd-fail",
              "fail does not cancel the re-add of a faulty disk",
              "core/array/Members",
              "!cancelReAdd(id, DiskFailureCause.OPERATOR)",
              "false"),
          bug(
              "readd-race",
              "fail does not wait for a re-add that is in progress",
              "core/array/Members",
              "set = members.awaitChanges();",
              ""),
          bug(
              "readd-removed",
              "a disk that another node has removed is re-added",
              "core/array/internal/metadata/MemberSetChangeApplier",
              "DiskFailureCause.REMOVED",
              "DiskFailureCause.UNREACHABLE"),
          bug(
              "readd-reused",
              "a recorded cause also counts for a later failure",
              "core/readd/DiskFailure",
              "&& diskEvents <= after",
              ""),
          bug(
              "readd-mixed",
              "a disk is re-added beside a node of an earlier release",
              "core/array/internal/membership/DiskReAddConsensus",
              "return history.readyNodes().containsAll(otherNodes());",
              "return true;"),
          bug(
              "readd-link",
              "a node is ready after a single successful probe",
              "core/readd/FailedDiskMonitor",
              "&& confirmedAt - foundAt >= time.toMillis()",
              ""),
          bug(
              "readd-backoff",
              "repeated failures do not delay the re-add",
              "core/readd/DiskFailureHistory",
              "failureTimes.size() - 1",
              "0"),
          bug(
              "readd-flapping",
              "a flapping disk is re-added indefinitely",
              "core/readd/DiskFailureHistory",
              "next.isFlapping() ?",
              "false ?"),
          bug(
              "readd-source",
              "the old copy is overwritten from a disk with read errors",
              "core/readd/DiskFailureRecord",
              ".withCause(DiskFailureCause.SOURCE_ERRORS)",
              ""),
          bug(
              "readd-full",
              "a full disk is re-added without a trial write",
              "core/array/internal/management/ReAddAttempt",
              "checkSpace(disk);",
              ""),
          bug(
              "readd-snapshot",
              "a snapshot in place of the disk is overwritten",
              "core/array/internal/management/ReAddAttempt",
              "hasBitmap && !coveredByBitmap",
              "false"));

  static final List<DirectedCheck> CHECKS =
      List.of(
          new DirectedCheck(
              "readd-never",
              "cluster.simulation.AutomaticReAddTest#theCauseSurvivesARestartOfAllNodesWithoutTheDisk",
              "the disk is re-added"),
          new DirectedCheck(
              "readd-medium",
              "cluster.simulation.AutomaticReAddTest#aDiskWithMediumErrorsStaysOut",
              "the disk stays out"),
          new DirectedCheck(
              "readd-forgotten",
              "cluster.simulation.AutomaticReAddTest#theCauseSurvivesARestartOfAllNodesWithoutTheDisk",
              "the disk is re-added"),
          new DirectedCheck(
              "readd-announced",
              "cluster.simulation.AutomaticReAddTest#theCauseSurvivesTheDeathOfTheNodeThatAnnouncedTheFailure",
              "the disk is re-added"),
          new DirectedCheck(
              "readd-recovered",
              "cluster.simulation.AutomaticReAddTest#theCauseOfACacheLossSurvivesADeathAfterTheSuperblockWrites",
              "the disk is re-added"),
          new DirectedCheck(
              "readd-start",
              "cluster.simulation.AutomaticReAddTest#theCauseSurvivesADeathOfAllNodesDuringADegradedStart",
              "the disk is re-added"),
          new DirectedCheck(
              "readd-fail",
              "cluster.simulation.AutomaticReAddTest#failCancelsTheReAddOfAFaultyDisk",
              "the disk stays out"),
          new DirectedCheck(
              "readd-race",
              "cluster.simulation.AutomaticReAddTest#failWinsAgainstAReAddInProgress",
              "the disk stays out"),
          new DirectedCheck(
              "readd-removed",
              "cluster.simulation.AutomaticReAddTest#aRemovalByAnEarlierReleaseCancelsTheReAdd",
              "the disk stays out"),
          new DirectedCheck(
              "readd-reused",
              "cluster.simulation.AutomaticReAddTest#aRecordedCauseCountsForOneFailureOnly",
              "the disk stays out"),
          new DirectedCheck(
              "readd-mixed",
              "cluster.simulation.AutomaticReAddTest#aNodeOfAnEarlierReleaseSuspendsTheReAdd",
              "the disk stays out"),
          new DirectedCheck(
              "readd-link",
              "cluster.simulation.AutomaticReAddTest#anUnstableLinkOfOneNodeDelaysTheReAdd",
              "the disk stays out"),
          new DirectedCheck(
              "readd-backoff",
              "cluster.simulation.AutomaticReAddTest#aFlappingDiskBacksOffAndIsLockedOut",
              "the disk stays out"),
          new DirectedCheck(
              "readd-flapping",
              "cluster.simulation.AutomaticReAddTest#aFlappingDiskBacksOffAndIsLockedOut",
              "the disk stays out"),
          new DirectedCheck(
              "readd-source",
              "cluster.simulation.AutomaticReAddTest#readErrorsOfTheInSyncDiskProtectTheOldCopy",
              "the disk stays out"),
          new DirectedCheck(
              "readd-full",
              "cluster.simulation.AutomaticReAddTest#aFullDiskReturnsOnlyAfterATrialWriteSucceeds",
              "the disk stays out"),
          new DirectedCheck(
              "readd-snapshot",
              "core.array.internal.management.ReAddContentsTest#aSnapshotInPlaceOfTheDiskIsNotOverwritten",
              "the disk stays out"));
}
