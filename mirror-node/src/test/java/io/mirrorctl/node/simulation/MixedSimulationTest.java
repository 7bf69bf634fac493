package io.mirrorctl.node.simulation;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.node.daemon.failover.FailoverSimulation;
import io.mirrorctl.node.daemon.sharing.SharingSimulation;
import io.mirrorctl.tiers.RepetitionsAfter;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Runs random commands and clients under random faults, and then checks every volume. */
@SimulatesNodes
class MixedSimulationTest {
  private static final List<String> NAMES = List.of("a", "b", "c");

  static LongStream seeds() {
    return Seeds.of(48);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @MethodSource("seeds")
  void noDataIsLostAndEveryVolumeRecovers(long seed) throws IOException {
    SimulatedVolumes world =
        seed % 4 == 3
            ? SimulatedVolumes.singleHost(seed, 4)
            : SimulatedVolumes.cluster(seed, seed % 8 == 2 ? 4 : 3);
    SplittableRandom random = world.simulation().random();
    if (random.nextBoolean()) {
      world.setSyncSpeed(new SyncSpeed(64 << 10, 64 << 10));
    }
    UUID array = world.create("a");
    List<VolumeClients> clients =
        world.isClustered()
            ? List.of(
                new FailoverSimulation(world, "a", array),
                new SharingSimulation(world, "b", world.create("b")))
            : List.of();
    // In some runs, a disk stays dead until the volumes have recovered without it.
    SimulatedPool first = world.pools().getFirst();
    SimulatedPool.Disk disk = first.disk();
    if (random.nextBoolean()) {
      first.mount(world.blankDisk());
    }
    var faults = new RandomFaults(world);
    var operator = new RandomOperator(world);
    // Some faults hit a node in the middle of an operation.
    world.setStepListener(step -> {
      if (random.nextInt(60) == 0) {
        faults.strike(step.node());
      }
    });
    for (int round = 0; round < 40; round++) {
      SimulatedNodeProcess node = world.anyNode();
      String name = NAMES.get(random.nextInt(NAMES.size()));
      switch (random.nextInt(8)) {
        case 0 -> faults.strike(node);
        case 1, 2, 3, 4 -> operator.act(node, name);
        case 5 -> {
          if (!clients.isEmpty()) {
            // Sharers attach only through these events, so they get most of them.
            clients.get(Math.min(1, random.nextInt(4))).injectRandomEvent();
          }
        }
        default -> write(world, node, name);
      }
      world.run(Duration.ofMillis(random.nextInt(3000)));
    }
    world.setStepListener(_ -> {});
    faults.awaitEnd();
    operator.resolveExceptions(() -> first.mount(disk));
    operator.awaitCommands();
    clients.forEach(VolumeClients::awaitService);
    world.run(Duration.ofSeconds(10));
    operator.cancelDrains();
    VolumeLivenessChecker.awaitRecovery(world);
    first.mount(disk);
    world.awaitTidy();
    VolumeLivenessChecker.awaitRecovery(world);
    clients.forEach(VolumeClients::detach);

    for (String name : NAMES) {
      if (world.record(name).isPresent()) {
        operator.checkSize(name);
        world.verifyAndDelete(name);
      }
    }
    operator.deleteSnapshots();
    world.await(
        "nothing remains",
        () ->
            world.files().isEmpty()
                && !world.hasRecords()
                && world.pools().stream().allMatch(pool -> pool.images().list().isEmpty()));
  }

  @Tag("nightly")
  @Test
  void theSameHoldsInThousandsOfRuns() {
    Shard.current()
        .runSeeds(0, 2000, run -> noDataIsLostAndEveryVolumeRecovers(Seeds.first() + run));
  }

  /** The writes are sequential, because the simulated clients do not order them. */
  private static void write(SimulatedVolumes world, SimulatedNodeProcess node, String name) {
    CompletableFuture<?> write = world.submit(node, world.writing(name));
    world.await("the write has ended", () -> write.isDone() || node.process().isKilled());
  }
}
