package io.mirrorctl.cluster.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import org.junit.jupiter.api.Test;

/** Planted bugs in the handover of an array, which {@link StrandedNodeSimulationTest} detects. */
@PlantsBugs
class PlantedStrandedNodeBugsTest {
  private static final String HANDOVER = "cluster/StrandedNodeHandover";
  private static final String OFFERS = "cluster/HandoverOffers";
  private static final String SCHEDULES = "cluster.simulation.StrandedNodeSimulationTest#";
  private static final String HALTED = "the stranded node has halted";

  @Test
  void theNodeNeverMakesWay() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node keeps the array from a node that reaches a copy",
            HANDOVER,
            "haltUnlessRecovered(array.get());",
            "")
        .assertFoundBy(SCHEDULES + "aNodeThatReachesTheCopyTakesTheArrayOnce", "I18");
  }

  @Test
  void anyDiskIsAccepted() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node makes way for a node that has an older copy of its disk",
            OFFERS,
            ".anyMatch(offer::isProvedBy);",
            ".anyMatch(claim -> true);")
        .assertFoundBy(SCHEDULES + "aNodeDoesNotMakeWayForAnOlderCopyOfItsDisk", HALTED);
  }

  @Test
  void otherNodesAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node makes way although another node keeps the array",
            OFFERS,
            "offers.keySet().containsAll(slots.peekActiveSlots())",
            "true")
        .assertFoundBy(SCHEDULES + "aNodeDoesNotMakeWayWhileAnotherOneWouldStay", HALTED);
  }

  @Test
  void aNodeWithoutASlotNeverAnswers() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node keeps the array from a node that finds no free slot",
            OFFERS,
            "offers.keySet().containsAll(occupied)",
            "false")
        .assertFoundBy(SCHEDULES + "aNodeThatFindsNoFreeSlotTakesTheArray", "I18");
  }

  @Test
  void aNodeWithoutASlotIgnoresOtherNodes() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node makes way for a node without a slot although another node keeps the array",
            OFFERS,
            "offers.keySet().containsAll(occupied)",
            "true")
        .assertFoundBy(
            SCHEDULES + "aNodeDoesNotMakeWayForOneWithoutASlotWhileAnotherOneWouldStay", HALTED);
  }

  @Test
  void unstoppableRequestsAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "a stranded node makes way although no fence can stop its requests",
            HANDOVER,
            "array.sessions(number).isEmpty()",
            "false")
        .assertFoundBy(SCHEDULES + "aNodeWhoseRequestsNoServerCanStopKeepsTheArray", HALTED);
  }
}
