package io.mirrorctl.cluster.shutdown;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one rule of the order in which hosts shut down. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedShutdownBugsTest {
  private static final String RULE = "cluster/shutdown/ShutdownWaitRule";
  private static final String ANNOUNCEMENTS = "cluster/shutdown/ShutdownAnnouncements";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "shutdown-window: a host does not wait for further announcements",
                RULE,
                "listened.compareTo(WINDOW) < 0",
                "elapsed.isNegative()"),
            "hostsThatBeginWithinTwoSecondsStopInOrder",
            "nodes stop after all attachments"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-stages: servers do not wait for the nodes of other hosts",
                ANNOUNCEMENTS,
                "other.compareTo(stage) < 0",
                "other == ShutdownStage.ATTACHMENTS"),
            "hostsThatBeginWithinTwoSecondsStopInOrder",
            "servers stop after all nodes"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-election: a lost connection ends the wait",
                RULE,
                "sawWindow && !view.connected() && !view.needed()",
                "!view.connected()"),
            "theOrderSurvivesAnElectionAndLostResponses",
            "stop after all"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-reconnect: the first host to reconnect does not wait for the others",
                RULE,
                "Comparators.min(elapsed, view.sinceConnecting())",
                "elapsed"),
            "theOrderSurvivesAnElectionAndLostResponses",
            "stop after all"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-limit: a hung host delays the others indefinitely",
                RULE,
                "elapsed.compareTo(stage.limit()) >= 0",
                "false"),
            "aHungHostDelaysTheOthersOnlyUntilTheLimit",
            "every wait is limited"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-zookeeper: a host waits for a ZooKeeper that has no majority",
                RULE,
                "unconfirmed.compareTo(ZOOKEEPER_TIMEOUT) >= 0",
                "false"),
            "hostsThatLoseZooKeeperDoNotWaitUntilTheLimit",
            "no ZooKeeper"),
        Arguments.of(
            PlantedBug.of(
                "shutdown-ephemeral: an announcement outlives its host",
                ANNOUNCEMENTS,
                "StoreOp.Lifetime.EPHEMERAL",
                "StoreOp.Lifetime.PERSISTENT"),
            "aHostThatLosesPowerDelaysTheOthersOnlyUntilItsSessionExpires",
            "a dead host"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("cluster.shutdown.ShutdownSimulationTest#" + test, symptom);
  }
}
