package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import org.junit.jupiter.api.Test;

/** Planted bugs in the resolution of partitions, which {@link PartitionSimulationTest} detects. */
@PlantsBugs
class PlantedPartitionBugsTest {
  private static final String RULE = "cluster/PartitionRule";
  private static final String RESOLVER = "cluster/PartitionResolver";
  private static final String PATH_CHECK = "cluster/DiskPathFailureCheck";
  private static final String SCHEDULES = "cluster.simulation.PartitionSimulationTest#";
  private static final String NO_SERVICE = "serve the array";

  @Test
  void noSideIsPicked() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a node leaves the array to any node that reaches its lost disk",
            RULE,
            ".filter(side -> !side.isComplete())",
            ".filter(side -> false)")
        .assertFoundBy(SCHEDULES + "theLivenessCheckerAcceptsAPartitionThatIsResolved", "I18");
  }

  @Test
  void clientsAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a side of a partition is picked without regard to its clients",
            RULE,
            ".mapToLong(PathReport::clients)",
            ".mapToLong(report -> 0)")
        .assertFoundBy(SCHEDULES + "theSideWithMoreClientsKeepsTheArray", NO_SERVICE);
  }

  @Test
  void failoverIsIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a disk is failed although the clients can use a node that reaches every copy",
            RULE,
            "nodes.stream().anyMatch(to -> canFailOver(report, to))",
            "false")
        .assertFoundBy(
            SCHEDULES + "aNodeThatReachesEveryCopyTakesTheClientsAndNoDiskIsFailed", "[0, 1]");
  }

  @Test
  void losersAreNotStopped() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "the winner of a partition changes the members before the losers have stopped",
            RESOLVER,
            "won.isPresent() && stopLosers(held, array, won.get().losers())",
            "won.isPresent()")
        .assertFoundBy(SCHEDULES + "oneChangeFailsBothDisksOfTheLosingSide", NO_SERVICE);
  }

  @Test
  void sessionsAreNotTerminated() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "the loser of a partition fails its requests before its session is terminated",
            RESOLVER,
            "if (terminateAll(held, array, loser.lostSessions())) {",
            "if (true) {")
        .assertFoundBy(
            SCHEDULES + "aLoserKeepsItsRequestsWhileTheDiskHasSomeOfThem", "the disks in sync");
  }

  @Test
  void silentSessionsStayOpen() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a leaving node waits for its requests on a connection that only looks alive",
            RESOLVER,
            "DiskServerSessionRecovery::disconnect",
            "DiskServerSessionRecovery::lostSession")
        .assertFoundBy(SCHEDULES + "aLoserLeavesEvenIfItsConnectionLooksAlive", NO_SERVICE);
  }

  @Test
  void slowDisksCountAsUnreachable() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a node in a partition reports its slow disk as unreachable",
            PATH_CHECK,
            "prober.probeAllowingSlowDisk(array, number, () -> isKnownUnreachable(array, number))",
            "prober.probe(array, number)")
        .assertFoundBy(SCHEDULES + "aSlowDiskDoesNotChangeTheWinner", NO_SERVICE);
  }

  @Test
  void silentDisksAreFailedEarly() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "the winner of a partition fails a connected disk before its timeout",
            RESOLVER,
            "pathCheck.mayStillRespond(array, number)",
            "false")
        .assertFoundBy(
            SCHEDULES + "aDiskThatRespondsBeforeItsTimeoutIsNotFailedWithThePartitionedOne",
            "no node has halted");
  }

  @Test
  void sharedDisksAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a partition strands clients although all nodes reach a common copy",
            RULE,
            "Sets.intersection(earlier, report.reached())",
            "earlier")
        .assertFoundBy(SCHEDULES + "bothNodesKeepTheirClientsOnTheDiskThatBothReach", NO_SERVICE);
  }

  @Test
  void aRecoveryWaitsForASilentDisk() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "the recovery of an unfinished change waits for a disk that has timed out",
            "cluster/MemberChangeCoordinator",
            "if (!silent.isEmpty()) {",
            "if (false) {")
        .assertFoundBy(SCHEDULES + "theWinnerServesEvenIfAThirdDiskHangs", NO_SERVICE);
  }
}
