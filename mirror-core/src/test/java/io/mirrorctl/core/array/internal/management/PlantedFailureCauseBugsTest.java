package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Bugs that lose the cause of a failure or attribute it to the wrong disk, with the tests that
 * detect them.
 */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedFailureCauseBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "cause-rollback: a start marks a rolled-back disk before it stores an absence",
                "core/array/internal/lifecycle/ArrayStartupMetadataWriter",
                "members.failureLog().flush();",
                ""),
            "anAbsenceIsStoredBeforeARolledBackDiskIsMarked",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-omitted: a member that an operator has left out counts as unreachable",
                "core/array/internal/management/DiskFailureRecordUpdater",
                "isWanted.test(disk)",
                "true"),
            "aMemberThatMayHaveBeenLeftOutHasNoTransientCauseUntilItIsProbed",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-starting: a failure during the start is not stored",
                "core/array/internal/management/DiskFailureRecordUpdater",
                "recorder.open(recording.store());",
                ""),
            "aFailureDuringTheStartIsStored",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-identity: a start does not store the names of the members",
                "core/array/internal/management/DiskFailureRecordUpdater",
                ".withMember(disk, set.events())",
                ""),
            "anAbsenceIsStoredBeforeTheFirstSuperblock",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-new-member: the name of a new member is not stored",
                "core/array/internal/metadata/MemberSetChangeApplier",
                "members.failureLog().reportNewMembers(before, next);",
                ""),
            "theAbsenceOfANewMemberIsStoredUnderItsName",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-spare: a missing member still counts as a spare",
                "core/array/internal/management/DiskFailureRecordUpdater",
                ".withSpare(disk, false)",
                ""),
            "aSpareThatHasJustReceivedARoleIsMissedAsAMember",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-read: a read error of the last copy is not stored immediately",
                "core/array/internal/io/ReadRepair",
                "protectFailedDisks(errors.counted);",
                ""),
            "aReadErrorOfTheLastCopyIsStoredBeforeTheReadFails",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-rebuild: a rebuild without a readable source stores no cause",
                "core/array/internal/sync/SyncCopyPass",
                "DiskFailureCause.SOURCE_ERRORS",
                "DiskFailureCause.UNKNOWN"),
            "aRebuildThatCannotReadItsSourceStoresTheCause",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "number-absent: a new disk takes the number of an absent member",
                "core/array/internal/management/NewMemberDiskInitializer",
                "&& !isReserved.test(number)",
                ""),
            "anAbsentMemberKeepsItsNumberAcrossRestartsUntilItIsRemoved",
            "the device number"),
        Arguments.of(
            PlantedBug.of(
                "number-owner: a reused number is attributed to the removed disk",
                "core/readd/DiskFailureRecord",
                "entry -> entry.failure().before()",
                "entry -> entry.failure().after()"),
            "aReusedNumberBelongsToTheDiskThatWasUsedLast",
            "the device number"),
        Arguments.of(
            PlantedBug.of(
                "number-superseded: a member whose device number was reused counts as removed",
                "core/array/internal/metadata/MemberSetChangeApplier",
                "cluster.isShared() && !isNumberReused",
                "cluster.isShared()"),
            "aDiskWhoseNumberAnotherNodeReusesDoesNotCountAsRemoved",
            "the causes"),
        Arguments.of(
            PlantedBug.of(
                "cause-unfinished: a start replaces the failure of an interrupted takeover",
                "core/array/internal/management/DiskFailureRecordUpdater",
                "absence.cause(), before,",
                "absence.cause(), absence.before(),"),
            "anAbsenceContinuesTheFailureOfAnInterruptedTakeover",
            "the disk is unchanged"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("core.array.internal.management.FailureCausesAtCrashTest#" + test, symptom);
  }
}
