package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that scripted schedules detect bugs in the handling of stopped and dead hosts. */
@PlantsBugs
class PlantedStopBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "a disk server exits before the nodes have released its disk",
                "core/array/internal/membership/DiskServerShutdownHandler",
                "} return Vote.IN_USE;",
                "} return Vote.PROCEED;"),
            "clientsDoNotWaitForAServerThatAnnouncedItsShutdown",
            "the disk is in use"),
        Arguments.of(
            PlantedBug.of(
                "a disk is released in favor of one that is also stopping",
                "core/array/internal/membership/DiskServerShutdownHandler",
                "other != except && other.device().isAvailable()",
                "other != except"),
            "serversThatStopTogetherAreNeitherFailedNorDelayed",
            "all disks stay in sync"),
        Arguments.of(
            PlantedBug.of(
                "the last current copy stops during a rebuild",
                "core/array/internal/membership/DiskServerShutdownHandler",
                "return Vote.REBUILDING;",
                "return Vote.PROCEED;"),
            "theLastCopyIsKeptUntilAReturningDiskIsRebuilt",
            "another copy is current"),
        Arguments.of(
            PlantedBug.of(
                "the last current copy waits for a rebuild that cannot start",
                "core/array/internal/membership/DiskServerShutdownHandler",
                "returning || anyAvailable(set.recovering())",
                "set.isDegraded()"),
            "theLastCopyIsNotDelayedIfNoOtherDiskCanBeRebuilt",
            "vote PROCEED"),
        Arguments.of(
            PlantedBug.of(
                "a regroup waits for the disk of a dead host",
                "core/array/internal/membership/UnreachableDiskHandler",
                "device.excludeFromDrain();",
                ""),
            "aHostThatDiesWithANodeAndADiskCostsOneTimeout",
            "clients are served"),
        Arguments.of(
            PlantedBug.of(
                "a disk is failed early although another node reaches it",
                "cluster/LostConnectionHandler",
                "held.propose(new ClusterMessage.Probe(number)).isEmpty()",
                "true"),
            "aServerThatAnotherNodeReachesIsNotFailed",
            "all disks stay in sync"),
        Arguments.of(
            PlantedBug.of(
                "a disk is failed because of a ZooKeeper outage",
                "core/array/internal/membership/UnreachableDiskHandler",
                "!device.hasLease() ||",
                ""),
            "aZooKeeperOutageAddsOnlyAShortGracePeriod",
            "all disks stay in sync"),
        Arguments.of(
            PlantedBug.of(
                "the last disk to return from an outage of all disk servers is failed",
                "core/array/internal/membership/UnreachableDiskHandler",
                "|| availableCopies().findAny().isEmpty()",
                ""),
            "anOutageOfAllServersFailsNoDisk",
            "all disks stay in sync"));
  }

  @ParameterizedTest(name = "{0}")
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String schedule, String symptom) throws Exception {
    bug.assertFoundBy("cluster.simulation.DiskServerLossTest#" + schedule, symptom);
  }

  @Test
  void aReleaseWithoutAnAutomaticReturnIsFound() throws Exception {
    PlantedBug.of(
            "a disk is released although it will not be re-added",
            "core/array/internal/membership/DiskServerShutdownHandler",
            "&& reAddsByBitmap.getAsBoolean()",
            "")
        .assertFoundBy(
            "cluster.simulation.DiskServerLossTest#aDiskIsNotReleasedBesideANodeOfAnEarlierRelease",
            "all disks stay in sync");
  }

  @Test
  void aVacantSlotWithoutATraceIsFound() throws Exception {
    PlantedBug.of(
            "a returning disk gets no traces in vacant slots",
            "core/array/internal/metadata/BitmapSlotStorage",
            "vacant, traces[number]",
            "vacant, RollbackDetectionCounter.NONE")
        .assertFoundBy(
            "core.array.internal.management.ReAddContentsTest#aVacantSlotDoesNotMakeADiskLookLikeASnapshot",
            "copied chunks");
  }

  @Test
  void aTraceThatAFailedDiskMissedIsFound() throws Exception {
    PlantedBug.of(
            "a sweep requires a trace that a failed disk has missed",
            "core/bitmap/IdleBitmapBitCleaner",
            "slot.advanceTrace();",
            "slot.advanceTrace(); slot.recordClearInTrace();")
        .assertFoundBy(
            "core.array.internal.management.ReAddContentsTest#aFailureDuringASweepDoesNotMakeADiskLookLikeASnapshot",
            "copied chunks");
  }

  @Test
  void anIgnoredLeaseVersionIsFound() throws Exception {
    PlantedBug.of(
            "a renewal that was missed during a reconnection is ignored",
            "dlm/member/LeaseVersionTracker",
            "&& previous.version() == version",
            "")
        .assertFoundBy(
            "dlm.member.LeaseVersionTrackerTest#aMissedRenewalRestartsTheWait", "lease age");
  }

  @Test
  void anUnverifiedLeaseVersionIsFound() throws Exception {
    PlantedBug.of(
            "a lease keeps its age across a reconnection without being read",
            "dlm/member/LeaseVersionTracker",
            "upToDate.clear();",
            "")
        .assertFoundBy(
            "dlm.member.LeaseVersionTrackerTest#aDeletedEntryProvesNothing", "lease age");
  }
}
