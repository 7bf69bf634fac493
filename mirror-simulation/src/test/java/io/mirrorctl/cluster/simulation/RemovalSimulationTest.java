package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Reason;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Scripted schedules in which one node of a cluster replaces a disk, and another node removes the
 * old one. Times are virtual.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class RemovalSimulationTest {
  private static final Duration LIMIT = Duration.ofMinutes(1);

  private Simulation simulation;
  private SimulatedCluster world;
  private SimulatedSharedDisk old;
  private SimulatedSharedDisk other;
  private SimulatedSharedDisk fresh;
  private SimulatedHost copier;
  private SimulatedHost remover;

  private interface Command {
    void run(ClusterArray array) throws IOException;
  }

  @BeforeEach
  void replaceADisk() throws IOException {
    SimulationProfile base = SimulationProfile.find("checksums").orElseThrow();
    // This kind of fault gives the array checksums. The schedules inject no random faults.
    var faults = ImmutableList.of(SimulatedFaultType.REPAIRING_CHECK);
    var load =
        new SimulationProfile.Load(
            SimulationProfile.AccessPattern.SAME_REGION, 3, 60_000, 1_000_000, 2);
    var profile =
        new SimulationProfile(
            base.name(), faults, ImmutableList.of(), load, base.timing(), false, false);
    for (int seed = 0;
        world == null || world.disks().size() != 3 || world.hosts().size() != 2;
        seed++) {
      simulation = new Simulation(seed);
      world = new SimulatedCluster(profile, simulation, SimulationEventTrace.hashOnly(simulation));
      world.start();
    }
    old = world.disks().get(0);
    other = world.disks().get(1);
    fresh = world.disks().get(2);
    copier = world.hosts().getFirst();
    remover = world.hosts().getLast();
    assertThat(simulation.runUntil(() -> copier.hasServed() && remover.hasServed(), LIMIT))
        .isTrue();
    await(
            start(
                copier,
                array -> {
                  array.array().members().fail(fresh.name());
                  array.array().members().remove(fresh.name());
                  array.array().members().growMembers(2);
                  array.replace(
                      old.name(),
                      copier.incarnation().orElseThrow().open(fresh),
                      true,
                      SearchTime.limited(copier.env()));
                }))
        .join();
    for (int i = 0; i < 600 && !states(old).equals(List.of("faulty", "faulty")); i++) {
      simulation.run(Duration.ofMillis(100));
    }
    assertThat(states(fresh)).containsOnly("in-sync");
  }

  private <T> CompletableFuture<T> submit(SimulatedHost host, Await.Task<T> task) {
    return host.incarnation().orElseThrow().submit(task::run);
  }

  private CompletableFuture<?> start(SimulatedHost host, Command command) {
    return submit(
        host,
        () -> {
          command.run(host.array().orElseThrow());
          return true;
        });
  }

  private <T> CompletableFuture<T> await(CompletableFuture<T> result) {
    assertThat(simulation.runUntil(result::isDone, LIMIT)).isTrue();
    return result;
  }

  private CompletableFuture<?> startRemoval() {
    return start(
        remover, array -> array.array().members().removeReplaced(old.name(), fresh.name()));
  }

  /** Returns the disk's state on each node. */
  private List<String> states(SimulatedSharedDisk disk) {
    return world.hosts().stream()
        .map(host -> await(submit(host, () -> state(host.array().orElseThrow().array(), disk))))
        .map(CompletableFuture::join)
        .toList();
  }

  private static String state(MirrorArray array, SimulatedSharedDisk disk) {
    return array.status().members().stream()
        .filter(member -> member.disk().equals(disk.name()))
        .map(member -> member.state().word())
        .findFirst()
        .orElse("absent");
  }

  private void assertKept(CompletableFuture<?> removal, Reason reason) {
    var _ = await(removal);
    assertThat(states(old)).as("the old disk is kept").containsOnly("faulty");
    assertThat(removal.exceptionNow())
        .isInstanceOfSatisfying(
            ArrayException.class, e -> assertThat(e.reason()).isEqualTo(reason));
  }

  @Test
  void theOldDiskLeavesAllNodesUnchangedAndStaysOut() {
    int bytes = (int) old.storage().sizeBytes();
    byte[] before = old.storage().peek(0, bytes);
    await(startRemoval()).join();
    simulation.run(Duration.ofSeconds(12));

    assertThat(states(old)).containsOnly("absent");
    assertThat(old.storage().peek(0, bytes)).isEqualTo(before);
  }

  @Test
  void aFindingThatIsRecordedDuringTheCommandKeepsTheOldDisk() {
    // The other node holds the token, but cannot store its finding before the first check is over.
    List.of(other, fresh).forEach(disk -> copier.connectivity().stall(disk));
    var sectors = BadBlockLog.of(SectorRange.ofLength(SimulatedCluster.ARRAY_SECTORS - 8, 8));
    CompletableFuture<?> finding =
        start(copier, array -> array.array().damage().uncertain(sectors));
    simulation.run(Duration.ofMillis(200));
    CompletableFuture<?> removal = startRemoval();
    simulation.run(Duration.ofMillis(300));
    assertThat(List.of(finding, removal)).noneMatch(CompletableFuture::isDone);
    var servers = new SimulatedDiskServers(world);
    List.of(other, fresh).forEach(servers::restart);
    assertKept(removal, Reason.PROTECTED);

    await(start(remover, array -> array.array().damage().acknowledge())).join();
    await(startRemoval()).join();
    assertThat(states(old)).containsOnly("absent");
  }

  @Test
  void aNewDiskThatFailsDuringTheRemovalKeepsTheOldDisk() {
    var superblock = SectorRange.coveringBytes(SimulatedCluster.SUPERBLOCK_OFFSET, 512);
    fresh.inject(SimFault.writes(superblock, IoFailure.MEDIUM));
    assertKept(startRemoval(), Reason.FAILED);
    assertThat(states(fresh)).containsOnly("faulty");

    await(start(remover, array -> array.array().members().reAdd(old.name()))).join();
    for (int i = 0; i < 600 && !states(old).equals(List.of("in-sync", "in-sync")); i++) {
      simulation.run(Duration.ofMillis(100));
    }
    assertThat(states(old)).containsOnly("in-sync");
  }
}
