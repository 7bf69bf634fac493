package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Scripted schedules in which disk servers shut down or die under load. Times are virtual. */
@ExtendWith(SuppressLogging.class)
class DiskServerLossTest {
  private static final Duration LIMIT = Duration.ofMinutes(1);
  private static final Duration TIMEOUT =
      Timeouts.unreachableDisk(SimulatedHost.SETTINGS.heartbeat().sessionTimeout());

  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("cut-way").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private final SimulatedDiskServers servers = new SimulatedDiskServers(world);
  private SimulatedSharedDisk disk;
  private List<SimulatedSharedDisk> otherDisks;

  @BeforeEach
  void begin() throws IOException {
    world.start();
    assertServes(world.hosts(), LIMIT);
    simulation.run(Duration.ofSeconds(2)); // The nodes agree on the automatic re-add.
    disk = world.disks().getFirst();
    otherDisks = world.disks().subList(1, world.disks().size());
  }

  private void assertServes(List<SimulatedHost> hosts, Duration limit) {
    hosts.forEach(SimulatedHost::resetServed);
    assertThat(
            simulation.runUntil(
                () -> hosts.stream().allMatch(host -> host.array().isPresent() && host.hasServed()),
                limit))
        .as("clients are served")
        .isTrue();
  }

  private boolean isInSync(SimulatedSharedDisk member) {
    return world.bitmapChecker().isInSync(member);
  }

  private void awaitVote(List<SimulatedSharedDisk> disks, Vote vote, Duration limit) {
    long end = simulation.nanos() + limit.toNanos();
    while (!servers.announce(disks).equals(Set.of(vote))) {
      assertThat(simulation.nanos()).as("all nodes vote %s in time", vote).isLessThan(end);
    }
  }

  private void shutDown(List<SimulatedSharedDisk> disks) {
    awaitVote(disks, Vote.PROCEED, Timeouts.DISK_RELEASE);
    disks.forEach(member -> servers.disconnect(world.hosts(), member));
  }

  @Test
  void clientsDoNotWaitForAServerThatAnnouncedItsShutdown() {
    shutDown(List.of(disk));

    assertThat(isInSync(disk)).as("the disk is in use").isFalse();
    assertServes(world.hosts(), Timeouts.RECONNECT);
  }

  @Test
  void aDiskIsNotReleasedBesideANodeOfAnEarlierRelease() {
    SimulatedHost old = world.hosts().getLast();
    old.actAsEarlierRelease(true);
    old.kill();
    old.restart();
    assertServes(world.hosts(), LIMIT);

    shutDown(List.of(disk));

    assertThat(world.disks()).as("all disks stay in sync").allMatch(this::isInSync);
  }

  @Test
  void aReleaseSurvivesTheDeathOfANode() {
    var _ = servers.announce(List.of(disk));
    world.hosts().getFirst().crash();
    shutDown(List.of(disk));

    assertServes(world.hosts().subList(1, world.hosts().size()), TIMEOUT.dividedBy(2));
  }

  @Test
  void serversThatStopTogetherAreNeitherFailedNorDelayed() {
    shutDown(world.disks());

    assertThat(world.disks()).as("all disks stay in sync").allMatch(this::isInSync);
  }

  @Test
  void theLastCopyIsNotDelayedIfNoOtherDiskCanBeRebuilt() {
    shutDown(otherDisks);
    shutDown(List.of(disk));

    assertThat(isInSync(disk)).isTrue();
  }

  @Tag("slow")
  @Test
  void theLastCopyIsKeptUntilAReturningDiskIsRebuilt() {
    shutDown(otherDisks);
    assertServes(world.hosts(), LIMIT);
    servers.restart(otherDisks.getFirst());

    awaitVote(List.of(disk), Vote.PROCEED, LIMIT);

    assertThat(isInSync(otherDisks.getFirst())).as("another copy is current").isTrue();
    servers.disconnect(world.hosts(), disk);
    assertServes(world.hosts(), Timeouts.RECONNECT);
  }

  @Test
  void aDeadServerIsFailedAfterOneTimeout() {
    servers.disconnect(world.hosts(), disk);
    simulation.run(TIMEOUT.minusSeconds(1));
    assertThat(isInSync(disk)).isTrue();

    assertServes(world.hosts(), Duration.ofSeconds(4));
    assertThat(isInSync(disk)).isFalse();
  }

  @Test
  void aHostThatDiesWithANodeAndADiskCostsOneTimeout() {
    world.hosts().getFirst().crash();
    servers.disconnect(world.hosts(), disk);
    simulation.run(TIMEOUT.minusSeconds(1));

    assertServes(world.hosts().subList(1, world.hosts().size()), Duration.ofSeconds(4));
  }

  @Test
  void aServerThatDiesDuringATakeoverCostsOneTimeout() {
    Lockspace lockspace = world.hosts().getLast().array().orElseThrow().lockspace();
    world.hosts().getFirst().crash();
    assertThat(
            simulation.runUntil(
                () -> !lockspace.view().slotsIn(SlotState.NeedsTakeover.class).isEmpty(), LIMIT))
        .isTrue();
    servers.disconnect(world.hosts(), disk);
    simulation.run(TIMEOUT.minusSeconds(1));

    assertServes(world.hosts().subList(1, world.hosts().size()), Duration.ofSeconds(4));
  }

  @Test
  void aServerThatAnotherNodeReachesIsNotFailed() {
    SimulatedHost host = world.hosts().getFirst();
    host.connectivity().setDiskBusy(disk, true);
    servers.disconnect(List.of(host), disk);
    simulation.run(TIMEOUT.plusSeconds(5));

    assertThat(world.disks()).as("all disks stay in sync").allMatch(this::isInSync);
  }

  @Test
  void aZooKeeperOutageAddsOnlyAShortGracePeriod() {
    servers.disconnect(world.hosts(), disk);
    simulation.run(TIMEOUT.minusSeconds(2));
    world.zooKeeper().stop();
    assertThat(
            simulation.runUntil(
                () ->
                    world.hosts().stream()
                        .noneMatch(host -> host.incarnation().orElseThrow().isLeased()),
                LIMIT))
        .isTrue();
    simulation.run(Duration.ofMillis(120));
    world.zooKeeper().start();
    simulation.run(Timeouts.RECONNECT_AFTER_OUTAGE.minusSeconds(1));

    assertThat(world.disks()).as("all disks stay in sync").allMatch(this::isInSync);
    assertServes(world.hosts(), Duration.ofSeconds(3));
  }

  @Test
  void anOutageOfAllServersFailsNoDisk() {
    world.disks().forEach(member -> servers.disconnect(world.hosts(), member));
    simulation.run(TIMEOUT.plusSeconds(4));
    servers.restart(disk);
    simulation.run(Duration.ofSeconds(1));
    otherDisks.forEach(servers::restart);
    assertServes(world.hosts(), LIMIT);

    assertThat(world.disks()).as("all disks stay in sync").allMatch(this::isInSync);
  }
}
