package io.mirrorctl.nbd.client;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Verifies that a test fails when a rule for the requests of an ended incarnation is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedEndedIncarnationBugsTest {
  private static final String TESTS = "nbd.client.EndedIncarnationTest#";

  @Test
  void aRetriedRefusalIsFound() throws Exception {
    PlantedBug.of(
            "a fenced node keeps reconnecting to the disk server",
            "nbd/client/ReconnectingServerLink",
            "e instanceof ClientHandshake.NodeRefusedException && !closing",
            "false")
        .assertFoundBy(TESTS + "aFencedNodeDoesNotRetry", "[the connection]");
  }

  @Test
  void aTrustedRefusalIsFound() throws Exception {
    PlantedBug.of(
            "a refused node fails a write that the disk is still executing",
            "nbd/client/ReconnectingServerLink",
            "&& !parked.hasSentWrites()",
            "")
        .assertFoundBy(
            TESTS + "aRefusalDoesNotFailAWriteThatTheDiskIsExecuting", "[the connection]");
  }

  @Test
  void anErrorBeforeTheFenceIsFound() throws Exception {
    PlantedBug.of(
            "a halted node fails its writes before it is fenced",
            "cluster/ClusterNode",
            "all.forEach(array -> array.halt(reason));",
            "all.forEach(array -> array.halt(reason)); onSuperseded();")
        .assertFoundBy(
            TESTS + "aHaltedNodeWaitsForAWriteOnASlowServer", "[the slow server is awaited]");
  }

  @Test
  void aWaitOfASupersededNodeIsFound() throws Exception {
    PlantedBug.of(
            "a node that has rejoined waits for old requests to unreachable disk servers",
            "cluster/ClusterNode",
            "fencers.forEach(DiskServerNodeFencer::onIncarnationFenced);",
            "")
        .assertFoundBy(
            TESTS + "aSupersededNodeDoesNotWaitForUnreachableServers", "[the connections]");
  }

  @Test
  void aNeedlessRepairIsFound() throws Exception {
    PlantedBug.of(
            "a write to a disk server is repaired as a late write",
            "core/block/LeasedDevice",
            "if (!excludesLateWrites()) {",
            "if (true) {")
        .assertFoundBy(TESTS + "aWriteToADiskServerNeedsNoRepair", "[the late writes]");
  }

  @Test
  void aForgottenWriteIsFound() throws Exception {
    PlantedBug.of(
            "a halted node does not wait for its writes to a server that cannot fence",
            "nbd/client/NbdDevice",
            "if (adminClient.isPresent()) { link.abortSession(",
            "if (true) { link.abortSession(")
        .assertFoundBy(
            TESTS + "anOldWriteOnAServerThatCannotFenceIsAwaited",
            "[the failure of the old write]");
  }
}
