package io.mirrorctl.node.simulation;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.resync.SyncSpeed;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Runs random commands and clients under random faults, and then checks every volume. */
@SimulatesNodes
class MixedSimulationTest {
  private static final List<String> NAMES = List.of("a", "b", "c");

  static LongStream seeds() {
    return Seeds.of(48);
  }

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
    var _ = world.create(NAMES.getFirst());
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
        default -> write(world, node, name);
      }
      world.run(Duration.ofMillis(random.nextInt(3000)));
    }
    world.setStepListener(_ -> {});
    faults.awaitEnd();
    world.run(Duration.ofSeconds(10));
    operator.finish();
    VolumeLivenessChecker.awaitRecovery(world);
    first.mount(disk);
    world.awaitTidy();
    VolumeLivenessChecker.awaitRecovery(world);

    for (String name : NAMES) {
      if (world.record(name).isPresent()) {
        world.awaitInSync(name);
        world.verify(name);
        operator.checkSize(name);
        world.delete(name);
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

  /** The writes are sequential, because the simulated clients do not order them. */
  private static void write(SimulatedVolumes world, SimulatedNodeProcess node, String name) {
    CompletableFuture<?> write = world.submit(node, world.writing(name));
    world.await("the write has ended", () -> write.isDone() || node.process().isKilled());
  }
}
