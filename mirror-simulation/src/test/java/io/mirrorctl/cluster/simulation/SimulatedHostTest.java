package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(SuppressLogging.class)
class SimulatedHostTest {
  private static final Duration LIMIT = Duration.ofSeconds(20);

  private final Simulation simulation = new Simulation(1);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.of(1), simulation, SimulationEventTrace.hashOnly(simulation));

  /** Changes the members after every event until the condition holds. */
  private boolean changeMembersUntil(BooleanSupplier end) {
    return simulation.runUntil(
        () -> {
          world.hosts().forEach(host -> host.checkQuiesced("the members change", _ -> false));
          return end.getAsBoolean();
        },
        LIMIT);
  }

  private boolean isInUse() {
    return world.hosts().stream().anyMatch(host -> host.array().isPresent());
  }

  @Test
  void aMemberChangeWaitsForNodesThatUseTheArrayButNotForNodesThatProbeTheDisks()
      throws IOException {
    world.start();
    assertThat(changeMembersUntil(this::isInUse)).isTrue();
    assertThatThrownBy(() -> changeMembersUntil(() -> false))
        .isInstanceOf(AssertionError.class)
        .hasMessageStartingWith("I11: the members change while");
  }
}
