package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.Simulation;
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
  private static final Duration DETECTION_DELAY = Duration.ofMillis(1500);
  private static final Duration LIMIT = Duration.ofMinutes(1);

  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("cut-way").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));

  private SimulatedSharedDisk disk;
  private SimulatedHost host;
  private SimulatedHost.Incarnation incarnation;
  private ClusterArray array;
  private List<SimulatedHost> others;

  @BeforeEach
  void begin() throws IOException {
    world.start();
    assertThat(simulation.runUntil(() -> areServing(world.hosts()), LIMIT)).isTrue();
    disk = world.disks().getFirst();
    host = world.hosts().getFirst();
    incarnation = host.incarnation().orElseThrow();
    array = host.array().orElseThrow();
    others = world.hosts().subList(1, world.hosts().size());
  }

  private static boolean areServing(List<SimulatedHost> hosts) {
    return hosts.stream().allMatch(one -> one.array().isPresent() && one.hasServed());
  }

  /**
   * Returns whether the condition becomes true within the limit. No disk may be failed in the
   * meantime.
   */
  private boolean becomesTrue(BooleanSupplier condition, Duration limit) {
    return simulation.runUntil(
        () -> {
          assertThat(world.disks()).allMatch(world.bitmapChecker()::isInSync);
          return condition.getAsBoolean();
        },
        limit);
  }

  private boolean isArrayHalted() {
    return array.haltReason().isPresent();
  }

  private void cut(List<SimulatedHost> hosts, List<SimulatedSharedDisk> disks) {
    hosts.forEach(one -> disks.forEach(one.connectivity()::stall));
    simulation.run(DETECTION_DELAY);
    hosts.forEach(one -> disks.forEach(one.connectivity()::detectDisconnection));
    world.hosts().forEach(SimulatedHost::resetServed);
  }

  private void restorePathsAndAssertServing() {
    world.hosts().forEach(one -> world.disks().forEach(one.connectivity()::restore));
    world.hosts().forEach(SimulatedHost::resetServed);
    assertThat(becomesTrue(() -> areServing(world.hosts()), LIMIT)).isTrue();
    assertThat(host.incarnation()).as("the node has not halted").containsSame(incarnation);
  }

  @Tag("slow")
  @Test
  void theOtherNodesResumeWithinFiveSecondsAndNoDiskIsFailed() {
    cut(List.of(host), List.of(disk));

    assertThat(
            becomesTrue(
                () -> isArrayHalted() && areServing(others),
                Duration.ofSeconds(5).minus(DETECTION_DELAY)))
        .isTrue();

    simulation.run(Duration.ofSeconds(12));
    restorePathsAndAssertServing();
  }

  @Test
  void theOtherNodesResumeEvenIfTheNodeHasLostAllItsPaths() {
    cut(List.of(host), world.disks());

    assertThat(becomesTrue(() -> isArrayHalted() && areServing(others), Duration.ofSeconds(5)))
        .isTrue();

    restorePathsAndAssertServing();
  }

  @Test
  void theNodeKeepsItsRequestsWhileTheDiskHasSomeOfThem() {
    host.connectivity().setDiskBusy(disk, true);
    cut(List.of(host), List.of(disk));

    assertThat(becomesTrue(this::isArrayHalted, Duration.ofSeconds(10))).isFalse();

    host.connectivity().setDiskBusy(disk, false);
    assertThat(becomesTrue(() -> isArrayHalted() && areServing(others), Duration.ofSeconds(6)))
        .isTrue();
    restorePathsAndAssertServing();
  }

  @Tag("slow")
  @Test
  void noNodeLeavesWhileTheServerIsUnreachableForAll() {
    List<ClusterArray> arrays =
        world.hosts().stream().map(one -> one.array().orElseThrow()).toList();
    cut(world.hosts(), List.of(disk));

    simulation.run(Duration.ofSeconds(5)); // DiskServerLossTest covers longer outages.

    restorePathsAndAssertServing();
    assertThat(arrays).allMatch(one -> one.haltReason().isEmpty());
  }
}
