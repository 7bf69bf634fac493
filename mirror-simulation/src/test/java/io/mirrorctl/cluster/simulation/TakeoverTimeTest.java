package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests how long it takes, in virtual time, until another node takes over a dead node's bitmap. */
@ExtendWith(SuppressLogging.class)
class TakeoverTimeTest {
  private static final Duration SESSION = SimulatedHost.SETTINGS.heartbeat().sessionTimeout();

  private static void await(Simulation simulation, BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, Duration.ofMinutes(1))).isTrue();
  }

  static LongStream seeds() {
    return Seeds.of(8);
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void theBitsAreTakenOverWithinTwoSessionTimeouts(long seed) throws IOException {
    var simulation = new Simulation(seed);
    var world =
        new SimulatedCluster(
            SimulationProfile.find("nodes").orElseThrow(),
            simulation,
            SimulationEventTrace.hashOnly(simulation));
    world.start();
    List<SimulatedHost> survivors = world.hosts().subList(1, world.hosts().size());
    SimulatedHost victim = world.hosts().getFirst();
    await(simulation, () -> world.hosts().stream().allMatch(SimulatedHost::hasServed));
    // The node dies at a random point between two lease renewals.
    simulation.run(Duration.ofMillis(simulation.random().nextInt(1000)));
    int slot = victim.array().orElseThrow().slot();
    Duration killed = simulation.time();

    victim.kill();
    await(simulation, () -> survivors.stream().allMatch(host -> isFree(slot, host)));

    assertThat(simulation.time().minus(killed)).isLessThan(SESSION.multipliedBy(2));
  }

  private static boolean isFree(int slot, SimulatedHost by) {
    return by.array().orElseThrow().lockspace().view().slots().get(slot) instanceof SlotState.Free;
  }
}
