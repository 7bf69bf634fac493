package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;

/** Verifies that scripted schedules detect a gap between the check of a disk and its removal. */
@PlantsBugs
class PlantedRemovalBugsTest {
  private static final String GUARD = "core/array/internal/management/RemovalGuard";
  private static final String SCHEDULES = "cluster.simulation.RemovalSimulationTest#";
  private static final String SYMPTOM = "the old disk is kept";

  @Test
  void outdatedFindingsAreFound() throws Exception {
    PlantedBug.of(
            "a removal does not read the findings again when it holds the token",
            GUARD,
            "!refreshed.getAndSet(true)",
            "false")
        .assertFoundBy(
            SCHEDULES + "aFindingThatIsRecordedDuringTheCommandKeepsTheOldDisk", SYMPTOM);
  }

  @Test
  void aSingleCheckIsFound() throws Exception {
    PlantedBug.of(
            "a removal continues although the new disk fails during it",
            GUARD,
            "} condition.check(set); return",
            "condition.check(set); } return")
        .assertFoundBy(SCHEDULES + "aNewDiskThatFailsDuringTheRemovalKeepsTheOldDisk", SYMPTOM);
  }
}
