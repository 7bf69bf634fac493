package io.mirrorctl.nbd.client;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Verifies that a test fails when a rule for the requests of an ended incarnation is removed. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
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
  void aWaitOfAHaltedNodeIsFound() throws Exception {
    PlantedBug.of(
            "a halted node waits for its requests to unreachable disk servers",
            "dlm/cluster/ClusterNode",
            "fencers.forEach(DiskServerNodeFencer::onIncarnationEnded);",
            "")
        .assertFoundBy(TESTS + "aHaltedNodeDoesNotWaitForUnreachableServers", "[the connections]");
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
