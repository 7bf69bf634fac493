package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Checks a node whose claim as the sole writer shares the token with its own change of members. All
 * times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class ClaimDuringMemberChangeTest {
  private static final Duration LONG_ENOUGH = Duration.ofSeconds(60);
  private static final Duration STEP = Duration.ofMillis(100);

  @Test
  void aDiskFailsWhileAClaimAwaitsItsAnswers() throws IOException {
    long seed = 0;
    Simulation simulation;
    SimulatedCluster world;
    do {
      simulation = new Simulation(++seed);
      world =
          new SimulatedCluster(
              SimulationProfile.find("sole-writer").orElseThrow(),
              simulation,
              SimulationEventTrace.withSink(simulation, _ -> {}));
      world.start();
    } while (world.hosts().size() != 3 || world.disks().size() != 3);
    world.stopClients();
    for (SimulatedHost host : world.hosts()) {
      assertThat(simulation.runUntil(() -> host.array().isPresent(), LONG_ENOUGH)).isTrue();
    }
    simulation.run(Duration.ofSeconds(10));
    SimulatedHost.Incarnation node = world.hosts().getFirst().incarnation().orElseThrow();
    ClusterArray array = node.array().orElseThrow();
    SimulatedHost slow = world.hosts().getLast();
    String disk = world.disks().getFirst().name();

    slow.process().pause();
    CompletableFuture<?> read = node.submit(() -> SimulatedClient.read(array.device(), 0, 8));
    simulation.run(STEP);
    CompletableFuture<?> change =
        node.submit(() -> {
          array.array().members().fail(disk);
          return null;
        });
    simulation.run(STEP);
    assertThat(array.isSoleWriter()).as("the sole writer before all answers").isFalse();
    slow.process().resume();

    assertThat(simulation.runUntil(() -> read.isDone() && change.isDone(), LONG_ENOUGH)).isTrue();
    assertThat(read).isCompleted();
    assertThat(change).isCompleted();
    assertThat(array.isSoleWriter()).isTrue();
  }
}
