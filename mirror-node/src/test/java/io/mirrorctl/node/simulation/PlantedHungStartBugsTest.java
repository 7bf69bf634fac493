package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Plants a bug that lets an array write its superblocks before its start has prepared them. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedHungStartBugsTest {
  @Test
  void theSimulationFindsTheBug() throws Exception {
    PlantedBug.of(
            "volume-early-timeout: a member is failed before the start may write",
            "core/array/MirrorArray",
            "events.add(note::onEvent);",
            "events.add(note::onEvent); watchdog.setTimeoutHandler(membership.unresponsivePolicy()::onTimeout);")
        .assertFoundBy(
            "node.simulation.HungStartSimulationTest#aVolumeKeepsItsChecksumsAndRegainsTheCopy",
            "the checksum flag is cleared");
  }
}
