package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.cluster.ClusterArray;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Simulates the loss of the path to a disk server. All times are virtual. */
@ExtendWith(SuppressLogging.class)
class PathLossSimulationTest {
  private static final Duration NOTICED = Duration.ofMillis(1500);
  private static final Duration LIMIT = Duration.ofMinutes(1);

  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("cut-way").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));

  private SimulatedSharedDisk disk;
  private SimulatedHost host;
  private SimulatedHost.Life life;
  private ClusterArray array;
  private List<SimulatedHost> others;

  @BeforeEach
  void begin() throws IOException {
    world.begin();
    assertThat(simulation.runUntil(() -> serve(world.hosts()), LIMIT)).isTrue();
    disk = world.disks().getFirst();
    host = world.hosts().getFirst();
    life = host.life().orElseThrow();
    array = host.array().orElseThrow();
    others = world.hosts().subList(1, world.hosts().size());
  }

  private static boolean serve(List<SimulatedHost> hosts) {
    return hosts.stream().allMatch(one -> one.array().isPresent() && one.hasServed());
  }

  /**
   * Returns whether the condition becomes true within the limit. No disk may be failed in the
   * meantime.
   */
  private boolean happens(BooleanSupplier condition, Duration limit) {
    return simulation.runUntil(
        () -> {
          assertThat(world.disks()).allMatch(world.bitmaps()::isInSync);
          return condition.getAsBoolean();
        },
        limit);
  }

  private boolean isGivenUp() {
    return array.halted().isPresent();
  }

  private void cut(List<SimulatedHost> hosts, List<SimulatedSharedDisk> disks) {
    hosts.forEach(one -> disks.forEach(one.ways()::clog));
    simulation.run(NOTICED);
    hosts.forEach(one -> disks.forEach(one.ways()::detectDisconnection));
    world.hosts().forEach(SimulatedHost::beginToServe);
  }

  private void allServeWhenTheWaysAreBack() {
    world.hosts().forEach(one -> world.disks().forEach(one.ways()::restore));
    world.hosts().forEach(SimulatedHost::beginToServe);
    assertThat(happens(() -> serve(world.hosts()), LIMIT)).isTrue();
    assertThat(host.life()).as("the node has not halted").containsSame(life);
  }

  @Test
  void theOtherNodesResumeWithinFiveSecondsAndNoDiskIsFailed() {
    cut(List.of(host), List.of(disk));

    assertThat(happens(() -> isGivenUp() && serve(others), Duration.ofSeconds(5).minus(NOTICED)))
        .isTrue();

    simulation.run(Duration.ofSeconds(12));
    allServeWhenTheWaysAreBack();
  }

  @Test
  void theOtherNodesResumeEvenIfTheNodeHasLostAllItsPaths() {
    cut(List.of(host), world.disks());

    assertThat(happens(() -> isGivenUp() && serve(others), Duration.ofSeconds(5))).isTrue();

    allServeWhenTheWaysAreBack();
  }

  @Test
  void theNodeKeepsItsRequestsWhileTheDiskHasSomeOfThem() {
    host.ways().inDisk(disk, true);
    cut(List.of(host), List.of(disk));

    assertThat(happens(this::isGivenUp, Duration.ofSeconds(10))).isFalse();

    host.ways().inDisk(disk, false);
    assertThat(happens(() -> isGivenUp() && serve(others), Duration.ofSeconds(6))).isTrue();
    allServeWhenTheWaysAreBack();
  }

  @Tag("slow")
  @Test
  void noNodeLeavesWhileTheServerIsUnreachableForAll() {
    List<ClusterArray> arrays =
        world.hosts().stream().map(one -> one.array().orElseThrow()).toList();
    cut(world.hosts(), List.of(disk));

    simulation.run(Duration.ofSeconds(5)); // DiskServerLossTest covers longer outages.

    allServeWhenTheWaysAreBack();
    assertThat(arrays).allMatch(one -> one.halted().isEmpty());
  }
}
