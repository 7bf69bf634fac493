package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.volume.VolumeRecord;
import io.mirrorctl.dlm.volume.VolumeRecord.State;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Runs random commands and writes under random faults, and then checks every volume. */
@SimulatesNodes
class VolumeRandomSimulationTest {
  private static final List<String> NAMES = List.of("a", "b", "c");

  static LongStream seeds() {
    return Seeds.of(48);
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void noNeededFileIsRemovedAndNoStaleDataIsServed(long seed) throws IOException {
    SimulatedVolumes world =
        seed % 4 == 3 ? SimulatedVolumes.singleHost(seed, 4) : SimulatedVolumes.cluster(seed, 4);
    SplittableRandom random = world.simulation().random();
    if (random.nextBoolean()) {
      world.setSyncSpeed(new SyncSpeed(64 << 10, 64 << 10));
    }
    var _ = world.create(NAMES.getFirst());
    // Some faults hit a node in the middle of an operation.
    world.setStepListener(step -> {
      if (random.nextInt(40) == 0) {
        injectBriefly(world, step.node());
      }
    });
    for (int round = 0; round < 40; round++) {
      act(world, NAMES.get(random.nextInt(NAMES.size())));
      world.run(Duration.ofMillis(random.nextInt(3000)));
    }

    world.setStepListener(_ -> {});
    world.heal();
    world.run(Duration.ofSeconds(30));
    for (SimulatedPool pool : world.pools()) {
      world.execute(node -> node.volumes().setDrained(pool.label(), false));
    }
    for (String name : NAMES) {
      if (world.record(name).isPresent()) {
        world.awaitInSync(name);
        world.verify(name);
        world.delete(name);
      }
    }
    world.await("nothing remains", () -> world.files().isEmpty() && !world.hasRecords());
    assertThat(world.report().volumes()).isEmpty();
  }

  private static void act(SimulatedVolumes world, String name) {
    SplittableRandom random = world.simulation().random();
    SimulatedNodeProcess node = world.anyNode();
    SimulatedPool pool = world.pools().get(random.nextInt(world.pools().size()));
    Optional<VolumeRecord> record =
        node.volumes().records().stream()
            .filter(one -> one.name().equals(name) && one.state() != State.DELETED)
            .findFirst();
    switch (random.nextInt(12)) {
      case 0, 1 -> start(world, node, world.creating(name));
      case 2 -> record.ifPresent(one -> start(world, node, world.deleting(name, one.uuid())));
      case 3 ->
          record.ifPresent(one ->
              start(
                  world, node, _ -> node.volumes().grow(name, one.sizeBytes() + SIZE / 4, false)));
      case 4 -> {
        boolean drained = random.nextInt(3) == 0;
        start(
            world,
            node,
            _ -> {
              node.volumes().setDrained(pool.label(), drained);
              return true;
            });
      }
      case 5 -> injectBriefly(world, node);
      case 6 -> {
        if (world.pools().stream().allMatch(SimulatedPool::isAvailable)) {
          pool.setReachable(false);
          world.simulation().after(Duration.ofSeconds(random.nextInt(1, 40)), pool::heal);
        }
      }
      default -> {
        // The writes are sequential, because the simulated clients do not order them.
        CompletableFuture<?> write = world.submit(node, world.writing(name));
        world.await("the write has ended", () -> write.isDone() || node.process().isKilled());
      }
    }
  }

  private static void start(
      SimulatedVolumes world, SimulatedNodeProcess node, SimulatedVolumes.Command<?> command) {
    var _ = world.submit(node, command);
  }

  private static void injectBriefly(SimulatedVolumes world, SimulatedNodeProcess node) {
    SplittableRandom random = world.simulation().random();
    Duration time = Duration.ofMillis(random.nextInt(100, 12_000));
    if (random.nextBoolean()) {
      node.process().pause();
      world.simulation().after(time, node.process()::resume);
    } else {
      node.process().kill();
      world.simulation().after(time, () -> world.restart(node.number()));
    }
  }
}
