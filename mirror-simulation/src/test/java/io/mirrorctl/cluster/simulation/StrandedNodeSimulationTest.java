package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Scripted runs in which the nodes that run the array lose its last copy but keep ZooKeeper. The
 * second disk has failed before, because a node that loses two copies under load halts anyway when
 * it tries to fail one of them. All times are virtual.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class StrandedNodeSimulationTest {
  /** A time that is sufficient for a handover and the start that follows it. */
  private static final Duration HANDOVER = Duration.ofSeconds(60);

  private Simulation simulation;
  private SimulatedCluster world;
  private LastingFaults network;

  private void start(int nodes) throws IOException {
    long seed = 0;
    do {
      simulation = new Simulation(++seed);
      world =
          new SimulatedCluster(
              SimulationProfile.find("partitions").orElseThrow(),
              simulation,
              SimulationEventTrace.hashOnly(simulation));
      world.start();
    } while (world.hosts().size() != nodes || world.disks().size() != 2);
    network = new LastingFaults(world, new SplittableRandom(seed));
    world.hosts().forEach(this::assertServes);
    simulation.run(Duration.ofSeconds(2)); // The nodes agree on the automatic re-add.
    world.hosts().forEach(host -> host.connectivity().cut(world.disks().get(1)));
    simulation.run(Duration.ofSeconds(10));
    assertThat(world.bitmapChecker().inSync()).containsExactly(copy());
  }

  private SimulatedHost host(int index) {
    return world.hosts().get(index);
  }

  private void assertServes(SimulatedHost host) {
    simulation.run(Duration.ofMillis(200)); // Earlier replies reach the clients.
    host.resetServed();
    assertThat(simulation.runUntil(() -> host.array().isPresent() && host.hasServed(), HANDOVER))
        .as("%s serves the array", host)
        .isTrue();
  }

  private void kill(SimulatedHost host) {
    host.kill();
    simulation.run(Duration.ofSeconds(5)); // The others take over.
  }

  private SimulatedSharedDisk copy() {
    return world.disks().getFirst();
  }

  private void strand(SimulatedHost host) {
    host.connectivity().cut(copy());
  }

  private void assertStays(SimulatedHost host) {
    ClusterArray array = host.array().orElseThrow();
    simulation.run(HANDOVER);
    assertThat(array.haltReason()).as("the reason why the stranded node has halted").isEmpty();
  }

  @Test
  void aNodeThatReachesTheCopyTakesTheArrayOnce() throws IOException {
    start(2);
    kill(host(1));
    strand(host(0));
    host(1).restart();

    new LivenessChecker(world).check(Optional.empty());

    assertThat(host(1).hasServed()).isTrue();
    var incarnations = world.hosts().stream().map(SimulatedHost::incarnation).toList();
    assertStays(host(1));
    assertThat(world.hosts().stream().map(SimulatedHost::incarnation).toList())
        .as("no node halts again")
        .isEqualTo(incarnations);
    world.recoverAndVerify();
  }

  @Test
  void aNodeMakesWayAlthoughItsRequestsWaitForTheLastCopy() throws IOException {
    start(2);
    kill(host(1));
    network.separate(host(0), host(0), false);
    host(1).restart();

    new LivenessChecker(world).check(Optional.empty());

    assertThat(host(1).hasServed()).isTrue();
    network.end();
    world.recoverAndVerify();
  }

  @Test
  void severalStrandedNodesMakeWay() throws IOException {
    start(3);
    kill(host(2));
    strand(host(0));
    strand(host(1));
    host(2).restart();

    new LivenessChecker(world).check(Optional.empty());

    assertThat(host(2).hasServed()).isTrue();
    world.recoverAndVerify();
  }

  @Test
  void aNodeThatFindsNoFreeSlotTakesTheArray() throws IOException {
    start(3);
    kill(host(2));
    strand(host(0));
    strand(host(1));
    useUpTheSlots(host(2));
    host(2).restart();

    new LivenessChecker(world).check(Optional.empty());

    assertThat(host(2).hasServed()).isTrue();
    world.recoverAndVerify();
  }

  @Test
  void aNodeDoesNotMakeWayForOneThatIsGivingUpItsWaitForASlot() throws IOException {
    start(3);
    kill(host(2));
    strand(host(0));
    strand(host(1));
    useUpTheSlots(host(2));
    simulation.run(HANDOVER); // The nodes make their offers.
    ClusterArray array = host(0).array().orElseThrow();
    host(2).restart();
    assertThat(simulation.runUntil(host(2)::isStartingArray, HANDOVER)).isTrue();

    // The node looks for offers every 10 s, and gives up after 60 s.
    simulation.run(Duration.ofSeconds(5));
    strand(host(2));
    simulation.run(Duration.ofSeconds(50));
    host(2).connectivity().restore(copy());
    assertThat(simulation.runUntil(() -> !host(2).isStartingArray(), HANDOVER)).isTrue();
    simulation.run(Duration.ofSeconds(5));

    assertThat(array.haltReason()).as("the reason why the stranded node has halted").isEmpty();
    new LivenessChecker(world).check(Optional.empty());
    assertThat(host(2).hasServed()).isTrue();
  }

  @Test
  void aNodeDoesNotMakeWayForOneWithoutASlotWhileAnotherOneWouldStay() throws IOException {
    strandBesideAnEarlierRelease();
    useUpTheSlots(host(2));
    host(2).restart();

    assertStays(host(0));
  }

  /** Kills a node whenever it has got a slot. The stranded nodes cannot take such a slot over. */
  private void useUpTheSlots(SimulatedHost host) {
    while (freeSlots() > 0) {
      long before = freeSlots();
      host.restart();
      assertThat(simulation.runUntil(() -> freeSlots() < before, HANDOVER)).isTrue();
      kill(host);
    }
  }

  private long freeSlots() {
    return host(0).array().orElseThrow().lockspace().view().slotsIn(SlotState.Free.class).size();
  }

  @Test
  void aNodeWhoseDiskIsAwayForEveryoneKeepsTheArray() throws IOException {
    start(2);
    kill(host(1));
    world.hosts().forEach(this::strand);
    host(1).restart();
    ClusterArray array = host(0).array().orElseThrow();

    assertStays(host(0));

    world.hosts().forEach(host -> host.connectivity().restore(copy()));
    world.hosts().forEach(this::assertServes);
    assertThat(host(0).array()).containsSame(array);
  }

  @Test
  void aNodeWhoseDiskRejectsAllWritesKeepsTheArray() throws IOException {
    start(2);
    kill(host(1));
    var wholeDisk = new SectorRange(0, copy().storage().sizeBytes() / 512);
    copy().inject(SimFault.writes(wholeDisk, IoFailure.NO_SPACE));
    simulation.run(HANDOVER); // The node makes its offer.
    host(1).restart();

    assertStays(host(0));
  }

  @Test
  void aNodeDoesNotMakeWayForAnOlderCopyOfItsDisk() throws IOException {
    start(2);
    kill(host(1));
    SimDisk disk = copy().storage();
    SectorRange claims = MemberMetadata.read(disk).claimArea().orElseThrow().range();
    byte[] older = disk.peek(512 * claims.start(), (int) (512 * claims.length()));
    simulation.run(Duration.ofSeconds(5));
    strand(host(0));
    simulation.run(Duration.ofSeconds(1));
    disk.corrupt(512 * claims.start(), older);
    host(1).restart();

    assertStays(host(0));
  }

  @Test
  void aNodeDoesNotMakeWayForAFailedDisk() throws IOException {
    start(2);
    kill(host(1));
    world.hosts().forEach(this::strand);
    host(1).connectivity().restore(world.disks().get(1));
    host(1).restart();

    assertStays(host(0));
  }

  @Test
  void aNodeDoesNotMakeWayWhileAnotherOneWouldStay() throws IOException {
    strandBesideAnEarlierRelease();
    host(2).restart();

    assertStays(host(0));
  }

  private void strandBesideAnEarlierRelease() throws IOException {
    start(3);
    host(1).actAsEarlierRelease(true);
    kill(host(1));
    host(1).restart();
    assertServes(host(1));
    kill(host(2));
    List.of(host(0), host(1)).forEach(this::strand);
  }

  @Test
  void aNodeWhoseRequestsNoServerCanStopKeepsTheArray() throws IOException {
    start(2);
    host(0).bypassDiskServers();
    kill(host(0));
    host(0).restart();
    assertServes(host(0));
    host(1).setArrayWanted(false);
    simulation.run(Duration.ofSeconds(5));
    host(0).connectivity().partition(copy());
    host(1).setArrayWanted(true);

    assertStays(host(0));
  }
}
