package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Simulates a disk that stops responding to all nodes. */
@ExtendWith(SuppressLogging.class)
class HungDiskSimulationTest {
  private static final Duration LIMIT = Duration.ofMinutes(2);

  private Simulation simulation = new Simulation(6);
  private SimulatedCluster world = newWorld(simulation);

  private static SimulatedCluster newWorld(Simulation simulation) {
    return new SimulatedCluster(
        SimulationProfile.find("nodes").orElseThrow(),
        simulation,
        SimulationEventTrace.hashOnly(simulation));
  }

  /** Whether a write is in flight when a path stalls depends on the schedule. */
  static LongStream schedules() {
    return LongStream.range(6, 12);
  }

  private void useSeed(long seed) {
    simulation = new Simulation(seed);
    world = newWorld(simulation);
  }

  private void await(BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, LIMIT)).isTrue();
  }

  private static boolean areServing(List<SimulatedHost> hosts) {
    return hosts.stream().allMatch(host -> host.array().isPresent() && host.hasServed());
  }

  /** Makes a disk hang while all of the given nodes are using it. */
  private SimulatedSharedDisk hang(List<SimulatedHost> users) {
    await(() -> areServing(users));
    SimulatedSharedDisk disk = world.disks().getFirst();
    disk.hang();
    return disk;
  }

  /** Verifies that the nodes keep running without the disk, and that none has left the array. */
  private void assertContinueWithout(SimulatedSharedDisk disk, List<SimulatedHost> hosts) {
    List<ClusterArray> arrays = hosts.stream().map(host -> host.array().orElseThrow()).toList();
    await(() -> !world.bitmapChecker().isInSync(disk));
    hosts.forEach(SimulatedHost::resetServed);
    await(() -> areServing(hosts));
    assertThat(hosts.stream().map(host -> host.array().orElseThrow())).isEqualTo(arrays);
  }

  @Test
  void allNodesContinueWithoutTheDisk() throws IOException {
    world.start();
    assertContinueWithout(hang(world.hosts()), world.hosts());
  }

  /** The node dies before the disk is failed, and all I/O has to be paused at that point. */
  @Test
  void theNodesContinueEvenIfOneDiesMeanwhile() throws IOException {
    world.start();
    SimulatedSharedDisk disk = hang(world.hosts());
    simulation.run(Duration.ofSeconds(5));
    world.hosts().getLast().crash();
    assertContinueWithout(disk, world.hosts().subList(0, 2));
  }

  @Test
  void theNodesContinueEvenIfOneJoinsMeanwhile() throws IOException {
    world.start();
    List<SimulatedHost> first = world.hosts().subList(0, 2);
    SimulatedHost last = world.hosts().getLast();
    last.crash();
    SimulatedSharedDisk disk = hang(first);
    simulation.run(Duration.ofSeconds(5));
    last.restart();
    assertContinueWithout(disk, first);
    assertThat(last.incarnation()).isPresent();
  }

  /** The node probes the disk before it starts the array. */
  @Test
  void aNodeThatWaitsForTheDiskBlocksNoOtherNode() throws IOException {
    world.start();
    List<SimulatedHost> first = world.hosts().subList(0, 2);
    SimulatedHost last = world.hosts().getLast();
    last.crash();
    SimulatedSharedDisk disk = hang(first);
    assertContinueWithout(disk, first);
    last.restart();
    await(() -> last.incarnation().isPresent());
    simulation.run(Duration.ofSeconds(1));
    first.getLast().crash();
    simulation.run(Duration.ofSeconds(5));
    assertContinueWithout(disk, first.subList(0, 1));
  }

  /**
   * The other nodes can reach the disk, but the writes that the first node has sent to it could
   * overwrite newer data.
   */
  @Test
  void allNodesContinueWithoutTheDiskEvenIfItHangsForOnlyOne() throws IOException {
    world.start();
    await(() -> areServing(world.hosts()));
    SimulatedSharedDisk disk = world.disks().getFirst();
    world.hosts().getFirst().connectivity().stall(disk);
    assertContinueWithout(disk, world.hosts());
  }

  @ParameterizedTest
  @MethodSource("schedules")
  void anOperatorNeedNotWaitUntilTheNodeFailsTheDiskAutomatically(long seed) throws IOException {
    useSeed(seed);
    world.start();
    await(() -> areServing(world.hosts()));
    SimulatedSharedDisk disk = world.disks().getFirst();
    SimulatedHost host = world.hosts().getFirst();
    host.connectivity().stall(disk);
    simulation.run(Duration.ofSeconds(1));
    CompletableFuture<Void> failed =
        host.incarnation()
            .orElseThrow()
            .submit(() -> {
              host.array().orElseThrow().array().members().fail(disk.name());
              return null;
            });
    assertContinueWithout(disk, world.hosts());
    assertThat(failed).isCompleted();
  }

  /** Those writes could reach the disk after its rebuild, and overwrite newer data. */
  @ParameterizedTest
  @MethodSource("schedules")
  void aDiskIsNotReAddedWhileAStoppingNodeHasWritesInFlightToIt(long seed) throws IOException {
    useSeed(seed);
    world.start();
    await(() -> areServing(world.hosts()));
    SimulatedSharedDisk disk = world.disks().getFirst();
    SimulatedHost stopping = world.hosts().getFirst();
    stopping.connectivity().stall(disk);
    assertContinueWithout(disk, world.hosts());
    stopping.setArrayWanted(false);
    simulation.run(Duration.ofSeconds(10));

    SimulatedHost other = world.hosts().getLast();
    CompletableFuture<Void> reAdd =
        other
            .incarnation()
            .orElseThrow()
            .submit(() -> {
              other.array().orElseThrow().array().members().reAdd(disk.name());
              return null;
            });
    await(reAdd::isDone);

    assertThat(reAdd).isCompletedExceptionally();
  }

  /**
   * One disk must stay. The simulation checks that no membership change overtakes its writes. The
   * risk arises only if the nodes time out almost simultaneously, so several schedules are tried.
   */
  @Tag("slow")
  @Test
  void theLastDiskIsAwaitedWhenEachDiskHangsForADifferentNode() throws IOException {
    for (long seed = 0; seed < 4; seed++) {
      useSeed(seed);
      hangEachDiskForADifferentNode();
    }
  }

  private void hangEachDiskForADifferentNode() throws IOException {
    world.start();
    await(() -> areServing(world.hosts()));
    List<SimulatedSharedDisk> members = world.bitmapChecker().inSync();
    for (int i = 0; i < members.size(); i++) {
      world.hosts().get(i).connectivity().stall(members.get(i));
    }
    simulation.run(Duration.ofSeconds(30));

    for (int i = 0; i < members.size(); i++) {
      world.hosts().get(i).connectivity().restore(members.get(i));
    }

    world.hosts().forEach(SimulatedHost::resetServed);
    await(() -> areServing(world.hosts()));
  }
}
