package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Runs the reconciler in a simulated cluster through schedules that random runs rarely produce.
 * {@link SimulatedArrayHost} checks invariant I16 throughout.
 */
@ExtendWith(SuppressLogging.class)
class ReconcilerSimulationTest {
  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("nodes").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private SimulatedHost host;

  @BeforeEach
  void start() throws IOException {
    world.start();
    host = world.hosts().getFirst();
    await(
        "all nodes serve the array beside their blocked one",
        () -> world.hosts().stream().allMatch(SimulatedHost::hasServed));
  }

  @Tag("slow")
  @Test
  void aStopOvertakesAnAssembly() {
    host.kill();
    world.disks().forEach(host.connectivity()::stall);
    host.restart();
    await("the assembly has begun", host::isStartingArray);
    host.setArrayWanted(false);
    simulation.run(Duration.ofMillis(500));
    assertThat(host.isStartingArray()).isTrue();
    assertStaysStoppedWhenTheDisksReturn();
  }

  @Tag("slow")
  @Test
  void aStopEndsTheRetries() {
    host.kill();
    world.disks().forEach(host.connectivity()::cut);
    host.restart();
    await("an attempt has failed", () -> host.refusal().isPresent());
    host.setArrayWanted(false);
    simulation.run(Duration.ofMillis(500));
    assertStaysStoppedWhenTheDisksReturn();
  }

  private void assertStaysStoppedWhenTheDisksReturn() {
    world.disks().forEach(host.connectivity()::restore);
    simulation.run(Duration.ofSeconds(3));
    assertThat(host.isStartingArray()).isFalse();
    assertThat(host.array()).isEmpty();
    host.setArrayWanted(true);
    awaitService("the operator has started the array");
  }

  @Test
  void aWaitingArrayStartsWhenItsDisksReturn() {
    host.kill();
    world.disks().forEach(host.connectivity()::cut);
    host.restart();
    await("an attempt has failed", () -> host.refusal().isPresent());
    world.disks().forEach(host.connectivity()::restore);
    awaitService("the array has started");
  }

  @Test
  void aRestartAfterARejoinDoesNotRepeatRun() {
    world.hosts().forEach(SimulatedHost::crash);
    simulation.run(Duration.ofSeconds(10));
    host.restartWithOnly(world.disks().getFirst());
    awaitService("the operator has started the array degraded");
    host.leave();
    await("the array is offline", () -> host.array().isEmpty());
    await("the array has restarted", () -> host.array().isPresent());
  }

  private void awaitService(String what) {
    await(what, () -> host.array().isPresent());
    host.resetServed();
    await(what, host::hasServed);
  }

  private void await(String what, BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, Duration.ofSeconds(30))).as(what).isTrue();
  }
}
