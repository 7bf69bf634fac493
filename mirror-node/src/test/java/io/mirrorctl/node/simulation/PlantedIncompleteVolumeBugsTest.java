package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that let a cluster use a volume whose rollback is incomplete. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedIncompleteVolumeBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "incomplete-snapshot: a flagged volume gets a snapshot",
                "volume/snapshot/SnapshotRules",
                "array.incomplete().checkClear(\"get a new snapshot\");",
                ""),
            "simulation.IncompleteFlagSimulationTest#aFlaggedVolumeHealsButDoesNotChange",
            "a snapshot of a mixture"),
        Arguments.of(
            PlantedBug.of(
                "incomplete-lease: a standby acquires a flagged volume",
                "node/daemon/failover/ServedArrays",
                "!one.mirror().incomplete().refusesClients()",
                "true"),
            "daemon.failover.FailoverSimulationTest#standbysWaitForAnIncompleteRollback",
            "terms"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node." + test, symptom);
  }
}
