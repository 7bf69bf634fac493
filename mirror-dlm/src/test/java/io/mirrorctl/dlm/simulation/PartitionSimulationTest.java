package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.dlm.cluster.ClusterArray;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Scripted partitions between hosts that each have a node and a disk. A host without a disk is a
 * witness with a node. All times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class PartitionSimulationTest {
  private static final Duration LIMIT = Duration.ofMinutes(1);

  /** The time for which a server may be unreachable, plus the time for the decision. */
  private static final Duration STALL = Duration.ofSeconds(14);

  private Simulation simulation;
  private SimulatedCluster world;
  private LastingFaults network;

  private void start(int nodes, int disks) throws IOException {
    long seed = 0;
    do {
      simulation = new Simulation(++seed);
      world =
          new SimulatedCluster(
              SimulationProfile.find("partitions").orElseThrow(),
              simulation,
              SimulationEventTrace.hashOnly(simulation));
      world.start();
    } while (world.hosts().size() != nodes || world.disks().size() != disks);
    network = new LastingFaults(world, new SplittableRandom(seed));
    assertServe(world.hosts(), LIMIT);
    simulation.run(Duration.ofSeconds(2)); // The nodes agree on the automatic re-add.
  }

  private SimulatedHost host(int index) {
    return world.hosts().get(index);
  }

  private void assertServe(List<SimulatedHost> hosts, Duration limit) {
    simulation.run(Duration.ofMillis(200)); // Earlier replies reach the clients.
    hosts.forEach(SimulatedHost::resetServed);
    assertThat(
            simulation.runUntil(
                () -> hosts.stream().allMatch(host -> host.array().isPresent() && host.hasServed()),
                limit))
        .as("%s serve the array", hosts)
        .isTrue();
  }

  private List<Integer> inSync() {
    return world.bitmapChecker().inSync().stream().map(world.disks()::indexOf).sorted().toList();
  }

  private long events(int disk) throws IOException {
    return MemberMetadata.readSuperblock(world.disks().get(disk).storage())
        .examinable()
        .orElseThrow()
        .events();
  }

  /** Checks that a host keeps its array without interruption, and that no node is ejected. */
  private void assertKeepsArray(int winner, Duration limit) {
    ClusterArray array = host(winner).array().orElseThrow();
    var incarnations = world.hosts().stream().map(SimulatedHost::incarnation).toList();
    assertServe(List.of(host(winner)), limit);
    assertThat(host(winner).array()).as("the winner has never left").containsSame(array);
    assertThat(world.hosts().stream().map(SimulatedHost::incarnation).toList())
        .as("no node has halted")
        .isEqualTo(incarnations);
  }

  private void assertLeaves(int loser) {
    assertThat(simulation.runUntil(() -> host(loser).array().isEmpty(), Duration.ofSeconds(3)))
        .as("the loser has left the array")
        .isTrue();
  }

  private void assertHeals() {
    network.end();
    for (int second = 0; !world.isInSyncOnAllNodes(); second++) {
      assertThat(second).as("seconds until the array has healed").isLessThan(60);
      simulation.run(Duration.ofSeconds(1));
    }
  }

  @Test
  void theSideWithMoreClientsKeepsTheArray() throws IOException {
    start(2, 2);
    for (int winner : List.of(1, 0)) {
      host(winner).reportClients(2, true);
      host(1 - winner).reportClients(1, true);

      network.partition(host(0), host(1), false);

      assertKeepsArray(winner, STALL);
      assertThat(inSync()).containsExactly(winner);
      assertLeaves(1 - winner);
      assertHeals();
      simulation.run(Duration.ofSeconds(2));
    }
  }

  @Tag("slow")
  @Test
  void theLoserNeverDisturbsTheWinner() throws IOException {
    start(2, 2);
    host(1).reportClients(1, true);
    network.partition(host(0), host(1), false);
    assertKeepsArray(1, STALL);
    long events = events(1);

    for (int second = 0; second < 70; second += 5) { // This outlasts every timeout of the loser.
      simulation.run(Duration.ofSeconds(5));
      assertKeepsArray(1, Duration.ofSeconds(2));
    }

    assertThat(events(1)).isEqualTo(events);
    assertThat(host(0).array()).isEmpty();
    assertHeals();
  }

  @Test
  void oneChangeFailsBothDisksOfTheLosingSide() throws IOException {
    start(3, 3);
    host(2).reportClients(1, true);
    long before = events(2);

    network.partition(host(2), host(0), false);
    network.partition(host(2), host(1), false);

    assertKeepsArray(2, STALL);
    assertThat(inSync()).containsExactly(2);
    assertThat(events(2)).isEqualTo(before + 1);
    assertHeals();
  }

  @Test
  void aNodeThatReachesEveryCopyTakesTheClientsAndNoDiskIsFailed() throws IOException {
    start(3, 2);
    host(0).reportClients(1, true);

    network.partition(host(0), host(1), false);

    assertKeepsArray(2, STALL);
    assertThat(inSync()).containsExactly(0, 1);
    assertLeaves(0);
  }

  @Test
  void aClientThatCannotFailOverKeepsItsNode() throws IOException {
    start(3, 2);
    host(1).reportClients(1, false);

    network.separate(host(1), host(0), false);

    assertKeepsArray(1, STALL);
    assertThat(inSync()).containsExactly(1);
    assertServe(world.hosts(), LIMIT);
    assertHeals();
  }

  @Test
  void aBriefPartitionChangesNothing() throws IOException {
    start(2, 2);
    var arrays = world.hosts().stream().map(SimulatedHost::array).toList();
    long before = events(0);

    network.partition(host(0), host(1), false);
    simulation.run(Duration.ofSeconds(7));
    network.end();

    assertServe(world.hosts(), LIMIT);
    assertThat(world.hosts().stream().map(SimulatedHost::array).toList()).isEqualTo(arrays);
    assertThat(events(0)).isEqualTo(before);
  }

  @Test
  void aLoserLeavesEvenIfItsConnectionLooksAlive() throws IOException {
    start(2, 2);
    host(1).reportClients(1, true);

    network.separate(host(0), host(1), true);
    network.separate(host(1), host(0), false);

    assertKeepsArray(1, STALL);
    assertHeals();
  }

  @Test
  void aNodeWhoseConnectionLooksAliveLeavesWithoutWaitingForItsRequests() throws IOException {
    start(2, 2);

    network.separate(host(0), host(1), true);

    assertKeepsArray(1, Duration.ofSeconds(28));
    assertThat(inSync()).containsExactly(0, 1);
    assertHeals();
  }

  @Test
  void aLoserKeepsItsRequestsWhileTheDiskHasSomeOfThem() throws IOException {
    start(2, 2);
    host(1).reportClients(1, true);
    host(0).connectivity().setDiskBusy(world.disks().get(1), true);

    network.partition(host(0), host(1), false);
    simulation.run(STALL);

    assertThat(inSync()).as("the disks in sync").containsExactly(0, 1);
    assertThat(host(0).array().orElseThrow().haltReason()).isEmpty();
    host(0).connectivity().setDiskBusy(world.disks().get(1), false);
    assertKeepsArray(1, STALL);
  }

  @Test
  void noSideIsPickedBesideANodeThatDoesNotTakePart() throws IOException {
    start(2, 2);
    host(0).actAsEarlierRelease(true);
    host(0).kill();
    host(0).restart();
    assertServe(world.hosts(), LIMIT);
    host(1).reportClients(1, false);

    network.separate(host(1), host(0), false);

    assertKeepsArray(0, STALL);
    assertThat(inSync()).containsExactly(0, 1);
  }

  @Test
  void theLivenessCheckerAcceptsAPartitionThatIsResolved() throws IOException {
    start(2, 2);
    host(1).reportClients(1, false);

    network.separate(host(1), host(0), false);

    new LivenessChecker(world).check(Optional.of(host(1)));
    assertThat(host(1).hasServed()).isTrue();
  }
}
