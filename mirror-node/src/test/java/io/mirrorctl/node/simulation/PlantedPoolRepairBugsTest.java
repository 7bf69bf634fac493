package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs in the steps that follow disk errors and a disk swap. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedPoolRepairBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "pool-endless-retries: a copy that keeps failing is always re-added",
                "volume/replacement/MemberRetries",
                "past.count() < MAX_RETRIES",
                "true"),
            "aCopyThatKeepsFailingStaysOut",
            "after the last retry"),
        Arguments.of(
            PlantedBug.of(
                "pool-swap-waits: a copy in a replaced pool is expected to return",
                "volume/replacement/ReplacementRules",
                "isReplaced.test(file.pool())",
                "false"),
            "aNewDiskReplacesACopyThatWasLeftOut",
            "v is in sync"),
        Arguments.of(
            PlantedBug.of(
                "pool-swap-erases: the files of a replaced disk are removed when it returns",
                "volume/VolumeReconciler",
                "|| hasLeftWithItsPool(entry, record)",
                ""),
            "aNewDiskGetsTheCopiesAndTheOldOneIsNotErased",
            "the old disk"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void theSimulationFindsTheBug(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("node.simulation.PoolRepairSimulationTest#" + test, symptom);
  }
}
