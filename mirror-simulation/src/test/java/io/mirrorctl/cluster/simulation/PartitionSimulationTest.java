package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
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

  private long seed;
  private Simulation simulation;
  private SimulatedCluster world;
  private LastingFaults network;

  private void start(int nodes, int disks) throws IOException {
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

  /**
   * Makes a disk respond only once per interval, on every path that is intact. After the given
   * number of intervals, the disk is fast again.
   */
  private void slowDown(int index, Duration interval, int intervals) {
    SimulatedSharedDisk disk = world.disks().get(index);
    List<HostDiskConnectivity> paths =
        world.hosts().stream()
            .map(SimulatedHost::connectivity)
            .filter(path -> !path.isCut(disk))
            .toList();
    paths.forEach(path -> path.stall(disk));
    simulation.after(
        interval,
        () -> {
          paths.forEach(path -> path.restore(disk));
          if (intervals > 1) {
            slowDown(index, interval, intervals - 1);
          }
        });
  }

  private void assertOnlyTheLostDiskIsFailed(Duration interval, int intervals) throws IOException {
    start(2, 3);
    host(1).reportClients(1, true);
    long before = events(1);

    network.partition(host(0), host(1), false);
    slowDown(2, interval, intervals);

    assertKeepsArray(1, LIMIT);
    assertThat(inSync()).as("the disks in sync").containsExactly(1, 2);
    assertThat(events(1)).as("the disks in sync changed once").isEqualTo(before + 1);
  }

  private void makeSpare(SimulatedSharedDisk disk) {
    SimulatedHost.Incarnation node = host(0).incarnation().orElseThrow();
    ClusterArray array = host(0).array().orElseThrow();
    CompletableFuture<Void> done =
        node.submit(() -> {
          array.array().members().fail(disk.name());
          array.array().members().remove(disk.name());
          array.array().members().growMembers(2);
          array.add(node.open(disk), true, SearchTime.limited(host(0).env()));
          return null;
        });
    assertThat(simulation.runUntil(done::isDone, LIMIT)).isTrue();
    done.join();
    simulation.run(Duration.ofSeconds(2)); // The nodes record the spare.
  }

  private void assertHeals() {
    network.end();
    for (int second = 0; !world.isInSyncOnAllNodes(); second++) {
      assertThat(second).as("seconds until the array has healed").isLessThan(60);
      simulation.run(Duration.ofSeconds(1));
    }
  }

  @Tag("slow")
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

  @Tag("slow")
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
    ClusterArray array = host(2).array().orElseThrow();
    var incarnations = world.hosts().stream().map(SimulatedHost::incarnation).toList();

    network.partition(host(0), host(1), false);

    // The third node may never stall, so its progress does not show that the others have reacted.
    Duration start = simulation.time();
    boolean _ = simulation.runUntil(() -> host(0).array().isEmpty() || inSync().size() < 2, LIMIT);
    assertThat(inSync()).containsExactly(0, 1);
    assertThat(simulation.time().minus(start))
        .as("the time until the node that lacks a copy has left the array")
        .isLessThan(Duration.ofSeconds(5));
    assertKeepsArray(2, STALL.minusSeconds(5));
    assertThat(host(2).array()).containsSame(array);
    assertThat(world.hosts().stream().map(SimulatedHost::incarnation).toList())
        .isEqualTo(incarnations);
    assertThat(inSync()).containsExactly(0, 1);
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

  @Test
  void aSlowDiskIsNotFailedWithThePartitionedOne() throws IOException {
    assertOnlyTheLostDiskIsFailed(Duration.ofSeconds(3), 10);
  }

  /** The risk arises only in some schedules, so several are tried. */
  @Test
  void aDiskThatRespondsBeforeItsTimeoutIsNotFailedWithThePartitionedOne() throws IOException {
    for (int run = 0; run < 5; run++) {
      assertOnlyTheLostDiskIsFailed(Duration.ofSeconds(17), 1);
    }
  }

  @Test
  void aSlowDiskDoesNotChangeTheWinner() throws IOException {
    start(2, 2);
    host(1).reportClients(1, true);

    network.partition(host(0), host(1), false);
    slowDown(1, Duration.ofSeconds(3), 10);

    assertKeepsArray(1, LIMIT);
    assertThat(inSync()).containsExactly(1);
  }

  @Test
  void bothNodesKeepTheirClientsOnTheDiskThatBothReach() throws IOException {
    start(2, 3);
    world.hosts().forEach(host -> host.reportClients(1, false));
    var arrays = world.hosts().stream().map(SimulatedHost::array).toList();
    long before = events(2);

    network.partition(host(0), host(1), false);

    assertServe(world.hosts(), STALL);
    assertThat(world.hosts().stream().map(SimulatedHost::array).toList()).isEqualTo(arrays);
    assertThat(inSync()).containsExactly(2);
    assertThat(events(2)).isEqualTo(before + 1);
    assertHeals();
  }

  @Tag("slow")
  @Test
  void theWinnerOfALastingPartitionRebuildsOntoTheSpare() throws IOException {
    start(2, 3);
    makeSpare(world.disks().get(2));
    host(1).reportClients(1, true);

    network.partition(host(0), host(1), false);

    assertKeepsArray(1, STALL);
    assertThat(inSync()).containsExactly(1);
    assertLeaves(0);
    for (int second = 0; !inSync().equals(List.of(1, 2)); second += 5) {
      assertThat(second).as("seconds until the spare is in sync").isLessThan(900);
      simulation.run(Duration.ofSeconds(5));
      assertKeepsArray(1, Duration.ofSeconds(2));
    }
    network.end();
    assertServe(world.hosts(), LIMIT);
    assertThat(inSync()).containsExactly(1, 2);
  }

  /** Only some schedules interrupt a change of members, so several are tried. */
  @Test
  void theWinnerServesEvenIfAThirdDiskHangs() throws IOException {
    for (int schedule = 0; schedule < 5; schedule++) {
      partitionWhileAThirdDiskHangs();
    }
  }

  private void partitionWhileAThirdDiskHangs() throws IOException {
    start(2, 3);
    host(1).reportClients(1, true);

    network.partition(host(0), host(1), false);
    world.disks().get(2).hang();

    assertServe(List.of(host(1)), LIMIT.multipliedBy(2));
    assertThat(inSync()).containsExactly(1);
  }

  /**
   * Crashes all nodes, and one of them again between entering the cluster and counting its join.
   */
  private void crashAllAndInterruptAJoin() {
    world.hosts().forEach(SimulatedHost::crash);
    simulation.run(Duration.ofSeconds(10));
    assertThat(world.interruptedJoins().hasVoidedSeal()).isFalse();
    host(0).restart();
    assertThat(
            simulation.runUntil(
                () -> !world.zooKeeper().peekChildren("/cluster/nodes").isEmpty(), LIMIT))
        .isTrue();
    host(0).crash();
  }

  @Test
  void afterAnInterruptedJoinTheArrayStartsWithoutADiskThatHadFailed() throws IOException {
    start(3, 2);
    SimulatedSharedDisk failed = world.disks().getLast();
    world.hosts().forEach(host -> host.connectivity().cut(failed));
    simulation.run(Duration.ofSeconds(10));
    assertThat(inSync()).containsExactly(0);
    crashAllAndInterruptAJoin();
    simulation.run(Duration.ofSeconds(10));
    assertThat(world.interruptedJoins().hasVoidedSeal()).isTrue();
    world.hosts().forEach(SimulatedHost::restart);

    new LivenessChecker(world).check(Optional.empty());

    assertThat(world.hosts()).anyMatch(SimulatedHost::hasServed);
  }

  @Test
  void afterAnInterruptedJoinTheArrayWaitsForAllMembers() throws IOException {
    start(3, 2);
    crashAllAndInterruptAJoin();
    SimulatedSharedDisk missing = world.disks().getLast();
    world.hosts().forEach(host -> host.connectivity().cut(missing));
    world.hosts().forEach(SimulatedHost::restart);

    new LivenessChecker(world).check(Optional.empty());
    simulation.run(LIMIT);

    assertThat(world.hosts()).allMatch(host -> host.array().isEmpty());
    world.hosts().forEach(host -> host.connectivity().restore(missing));
    assertServe(world.hosts(), LIMIT);
    assertThat(world.interruptedJoins().hasVoidedSeal()).isFalse();
  }
}
