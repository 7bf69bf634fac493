package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import org.junit.jupiter.api.Test;

/** Planted bugs in the locks of a sole writer, which {@link SoleWriterSimulationTest} detects. */
@PlantsBugs
class PlantedSoleWriterLockBugsTest {
  private static final String LOCKS = "cluster/SoleWriterLocks";
  private static final String SCHEDULES = "cluster.simulation.SoleWriterSimulationTest#";

  @Test
  void theWriterLockIsNotKept() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W1c: a node releases the writer lock before it yields again",
            LOCKS,
            "convertWriter(LockMode.CW);",
            "convertWriter(LockMode.CW); convertWriter(LockMode.NL);")
        .assertFoundBy(SCHEDULES + "aWriteBetweenTheYieldAndTheLockDefeatsTheClaim", "I19");
  }

  @Test
  void freeSlotsAreNotLocked() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W2: a sole writer does not lock the free slots",
            LOCKS,
            "LockRequest.to(LockMode.PR)",
            "LockRequest.to(LockMode.NL)")
        .assertFoundBy(SCHEDULES + "aNodeJoinsAndWritesImmediately", "I19");
  }

  @Test
  void aLeavingNodeKeepsThePeriod() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W3a: a node frees its slot during a period",
            "cluster/ClusterArray",
            "components.soleWriterLocks().endAnyPeriod();",
            "")
        .assertFoundBy(SCHEDULES + "aNodeLeavesAndReturns", "I19");
  }

  @Test
  void aTakeoverKeepsThePeriod() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W3b: a takeover frees a slot during a period",
            "cluster/DeadNodeTakeover",
            "soleWriter.get().endAnyPeriod();",
            "")
        .assertFoundBy(SCHEDULES + "aNodeDiesAndReturns", "I19");
  }

  @Test
  void deathsAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W4: a period begins although a node has died during the claim",
            LOCKS,
            "|| deaths.value() != deathsBefore",
            "")
        .assertFoundBy(SCHEDULES + "aNodeDiesDuringTheClaimAndReturns", "W4");
  }

  @Test
  void thePeriodOutlastsItsLocks() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "sole-W5: a sole writer releases its locks but continues its period",
            LOCKS,
            "array.endPeriod();",
            "")
        .assertFoundBy(SCHEDULES + "aWriteEndsAnotherNodesPeriod", "I19");
  }
}
