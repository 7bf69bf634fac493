package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks the liveness of a cluster whose disks are on disk servers. Once the faults end, {@link
 * SimulatedCluster#recoverAndVerify} requires that the array regains full redundancy without a
 * command and has lost nothing.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class SelfHealingTest {
  private static final Duration LIMIT = Duration.ofMinutes(2);

  /** The failures that can interrupt an automatic re-add. */
  enum SecondFailure {
    INITIATOR_DIES,
    PEER_DIES,
    BLACKOUT,
    SOURCE_DISCONNECTS,
    TARGET_DISCONNECTS
  }

  private Simulation simulation;
  private SimulatedCluster world;
  private SimulatedDiskServers servers;

  private void begin(long seed) throws IOException {
    SimulationProfile base = SimulationProfile.find("unattended").orElseThrow();
    var profile =
        new SimulationProfile(
            "unattended-remote",
            ImmutableList.of(
                SimulatedFaultType.OUTAGE,
                SimulatedFaultType.LONG_DISCONNECT,
                SimulatedFaultType.KILL,
                SimulatedFaultType.PAUSE,
                SimulatedFaultType.EXPIRE,
                SimulatedFaultType.ZOOKEEPER_OUTAGE,
                SimulatedFaultType.LEAVE,
                SimulatedFaultType.POWER_CUT),
            base.triggerPoints(),
            base.load(),
            base.timing(),
            base.isNew(),
            base.batchesRequests());
    simulation = new Simulation(seed);
    world = new SimulatedCluster(profile, simulation, SimulationEventTrace.hashOnly(simulation));
    servers = new SimulatedDiskServers(world);
    world.start();
    assertThat(
            simulation.runUntil(
                () -> world.hosts().stream().allMatch(SimulatedHost::hasServed), LIMIT))
        .isTrue();
    simulation.run(Duration.ofSeconds(2)); // The nodes agree on the automatic re-add.
  }

  static LongStream seeds() {
    return Seeds.of(36);
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void redundancyReturnsAfterRandomFaults(long seed) throws IOException {
    begin(seed);
    world.injectFaults();
    world.recoverAndVerify();
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @MethodSource("seeds")
  void redundancyReturnsAfterOverlappingReboots(long seed) throws IOException {
    begin(seed);
    for (int i = 0; i < 4; i++) {
      int number =
          simulation.random().nextInt(Math.min(world.hosts().size(), world.disks().size()));
      SimulatedHost host = world.hosts().get(number);
      SimulatedSharedDisk disk = world.disks().get(number);
      if (simulation.random().nextBoolean()) {
        announceShutdown(disk);
      }
      host.crash();
      servers.disconnect(world.hosts(), disk);
      simulation.after(
          upTo(25),
          () -> {
            servers.restart(disk);
            host.restart();
          });
      simulation.run(upTo(20));
    }
    world.recoverAndVerify();
  }

  private void announceShutdown(SimulatedSharedDisk disk) {
    long end = simulation.nanos() + Timeouts.DISK_RELEASE.toNanos();
    Set<Vote> votes;
    do {
      votes = servers.announce(List.of(disk));
    } while (!Set.of(Vote.PROCEED).containsAll(votes) && simulation.nanos() < end);
  }

  private Duration upTo(int seconds) {
    return Duration.ofMillis(simulation.random().nextInt(1000 * seconds));
  }

  static Stream<Arguments> secondFailures() {
    return Seeds.of(12)
        .boxed()
        .flatMap(
            seed -> Stream.of(SecondFailure.values()).map(failure -> Arguments.of(failure, seed)));
  }

  /** The seed selects the step: one of the superblock writes of the re-add, or of the rebuild. */
  @ParameterizedTest
  @MethodSource("secondFailures")
  void redundancyReturnsAfterASecondFailureDuringTheReAdd(SecondFailure failure, long seed)
      throws IOException {
    begin(seed);
    SimulatedSharedDisk target = world.disks().getFirst();
    announceShutdown(target);
    servers.disconnect(world.hosts(), target);
    simulation.run(Duration.ofSeconds(1));
    assertThat(world.bitmapChecker().isInUse(target)).isFalse();

    var injected = new AtomicBoolean();
    int step = Math.floorMod(seed + List.of(SecondFailure.values()).indexOf(failure), 6);
    world
        .triggers()
        .schedule(
            Optional.empty(),
            step == 5 ? TriggerPoint.FILLING : TriggerPoint.CHANGE,
            1 + step % 5,
            host -> {
              injected.set(true);
              inject(failure, host, target);
            });
    servers.restart(target);

    assertThat(simulation.runUntil(injected::get, LIMIT)).as("the disk is re-added").isTrue();
    simulation.run(upTo(40));
    world.recoverAndVerify();
  }

  /**
   * With this seed, the power fails when only the rebuilt member has the new superblock, and the
   * members lose different unflushed writes.
   */
  @Test
  void redundancyReturnsAfterAPowerCutAtTheEndOfTheRebuild() throws IOException {
    redundancyReturnsAfterASecondFailureDuringTheReAdd(SecondFailure.BLACKOUT, 22_610_252);
  }

  private void inject(SecondFailure failure, SimulatedHost initiator, SimulatedSharedDisk target) {
    switch (failure) {
      case INITIATOR_DIES -> initiator.crash();
      case PEER_DIES ->
          world.hosts().stream()
              .filter(host -> host != initiator)
              .findFirst()
              .orElseThrow()
              .crash();
      case BLACKOUT -> world.powerCut();
      case SOURCE_DISCONNECTS -> servers.disconnect(world.hosts(), world.disks().getLast());
      case TARGET_DISCONNECTS -> servers.disconnect(world.hosts(), target);
    }
  }
}
