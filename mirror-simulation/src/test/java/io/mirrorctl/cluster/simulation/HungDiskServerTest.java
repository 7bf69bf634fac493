package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.time.Duration;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests how long clients wait for a disk server that is connected but silent. Times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class HungDiskServerTest {
  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("cut-way").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private SimulatedSharedDisk disk;

  @BeforeEach
  void hang() throws IOException {
    world.start();
    assertThat(servesWithin(Duration.ofMinutes(1))).isTrue();
    disk = world.disks().getFirst();
    disk.hang();
    simulation.run(Timeouts.SLOW_DISK.minusSeconds(1));
  }

  private boolean servesWithin(Duration limit) {
    world.hosts().forEach(SimulatedHost::resetServed);
    return simulation.runUntil(
        () -> world.hosts().stream().allMatch(host -> host.array().isPresent() && host.hasServed()),
        limit);
  }

  @Test
  void theDiskIsFailedAtTheTimeoutWithoutWaitingForProbes() {
    assertThat(
            simulation.runUntil(
                () -> !world.bitmapChecker().isInSync(disk), Duration.ofMillis(2800)))
        .as("the disk is failed")
        .isTrue();
    assertThat(servesWithin(Duration.ofSeconds(2))).isTrue();
  }

  @Test
  void aDiskThatRespondsJustBeforeTheTimeoutIsKept() {
    disk.heal();

    simulation.run(Duration.ofSeconds(6));

    assertThat(world.disks()).allMatch(world.bitmapChecker()::isInSync);
    assertThat(servesWithin(Duration.ofSeconds(2))).isTrue();
  }

  @PlantsBugs
  @Test
  void aProbeOfASilentDiskIsFound() throws Exception {
    PlantedBug.of(
            "clients wait for probes of a disk that has long been silent",
            "core/array/internal/member/HangDetector",
            "return hasWaiters() && silentNanos.get() >= nanos;",
            "return false;")
        .assertFoundBy(
            "cluster.simulation.HungDiskServerTest#theDiskIsFailedAtTheTimeoutWithoutWaitingForProbes",
            "[the disk is failed]");
  }
}
