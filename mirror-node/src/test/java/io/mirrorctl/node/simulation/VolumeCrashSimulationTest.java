package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Injects a fault before and after every step of each operation on a volume. */
@Tag("slow")
@SimulatesNodes
class VolumeCrashSimulationTest {
  /** An ordinary build tests a sample of the steps, and a full run tests all of them. */
  private static final int STRIDE = Seeds.isFullRun() ? 1 : 5;

  /** What happens at a step. */
  enum Fault {
    KILL_NODE,
    PAUSE_NODE,
    LOSE_POOL,
    STOP_ZOOKEEPER,
    KILL_SINGLE_HOST;

    SimulatedVolumes world(long seed) {
      return this == KILL_SINGLE_HOST
          ? SimulatedVolumes.singleHost(seed, 3)
          : SimulatedVolumes.cluster(seed, 3);
    }

    int firstStep(long seed) {
      return Math.floorMod(seed + name().hashCode(), STRIDE);
    }

    void inject(SimulatedVolumes world, SimulatedVolumes.Step step) {
      switch (this) {
        case KILL_NODE, KILL_SINGLE_HOST -> step.node().process().kill();
        case PAUSE_NODE -> step.node().process().pause();
        case LOSE_POOL -> step.pool().ifPresent(pool -> pool.setReachable(false));
        case STOP_ZOOKEEPER -> world.zooKeeper().stop();
      }
    }
  }

  static Stream<Arguments> faults() {
    return Seeds.of(1)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  /**
   * Runs a command with a fault at one step, lets the other nodes act, and ends the fault.
   *
   * @param finished whether the work that the command has caused is complete
   * @return false if the work has fewer steps
   */
  static boolean interrupt(
      SimulatedVolumes world,
      Fault fault,
      int step,
      SimulatedVolumes.Command<?> command,
      BooleanSupplier finished) {
    var remaining = new AtomicInteger(step);
    world.setStepListener(reached -> {
      if (remaining.getAndDecrement() == 0) {
        fault.inject(world, reached);
      }
    });
    SimulatedNodeProcess node = world.anyNode();
    CompletableFuture<?> result = world.submit(node, command);
    world.await(
        "the step is reached",
        () -> remaining.get() < 0 || (result.isDone() && finished.getAsBoolean()));
    world.setStepListener(_ -> {});
    if (remaining.get() >= 0) {
      return false;
    }
    world.run(Duration.ofSeconds(world.simulation().random().nextBoolean() ? 1 : 12));
    world.heal();
    world.await("the command has ended", () -> result.isDone() || node.process().isKilled());
    world.run(Duration.ofSeconds(1));
    world.heal();
    return true;
  }

  /** Repeats a command, as an operator would while the nodes are still rejoining. */
  private static void repeat(SimulatedVolumes world, SimulatedVolumes.Command<?> command)
      throws IOException {
    for (int attempt = 1; ; attempt++) {
      try {
        var _ = world.call(world.anyNode(), command);
        return;
      } catch (IOException e) {
        if (attempt == 10) {
          throw e;
        }
        world.run(Duration.ofSeconds(2));
      }
    }
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedCreateLeavesOneVolumeOrNone(Fault fault, long seed) throws IOException {
    SimulatedVolumes world = fault.world(seed);
    int step = fault.firstStep(seed);
    for (; interrupt(world, fault, step, world.creating("v"), () -> true); step += STRIDE) {
      if (world.simulation().random().nextBoolean()) {
        world.awaitTidy();
        assertThat(world.files().size()).isIn(0, 2);
      }
      repeat(world, world.creating("v"));
      world.awaitInSync("v");
      world.write("v");
      world.verify("v");
      world.awaitTidy();
      assertThat(world.files()).hasSize(2);
      world.delete("v");
      world.awaitTidy();
    }
    assertThat(step).isGreaterThanOrEqualTo(12);
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedDeleteIsFinished(Fault fault, long seed) throws IOException {
    SimulatedVolumes world = fault.world(seed);
    world.setReplaceAfter(Optional.empty());
    var _ = world.create("other");
    int step = fault.firstStep(seed);
    for (boolean interrupted = true; interrupted; step += STRIDE) {
      UUID array = world.create("v");
      interrupted =
          interrupt(world, fault, step, world.deleting("v", array), () -> world.isPurged(array));
      if (world.record("v").isPresent()) {
        world.verify("v");
        world.delete("v");
      }
      world.awaitTidy();
      assertThat(world.poolsOf(array)).isEmpty();
      world.await("the entries of the array are removed", () -> world.isPurged(array));
    }
    assertThat(step).isGreaterThanOrEqualTo(12);
    world.verify("other");
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedGrowKeepsWhatWasWrittenToTheNewSpace(Fault fault, long seed)
      throws IOException {
    SimulatedVolumes world = fault.world(seed);
    world.setReplaceAfter(Optional.empty());
    var _ = world.create("v");
    int step = fault.firstStep(seed);
    for (boolean interrupted = true; interrupted; step += STRIDE) {
      long size = SIZE + (step + 1L) * (16 << 10);
      SimulatedVolumes.Command<Long> grow = node -> node.volumes().grow("v", size, false);
      world.setCountsFileWrites(fault == Fault.KILL_NODE || fault == Fault.KILL_SINGLE_HOST);
      interrupted = interrupt(world, fault, step, grow, () -> true);
      world.setCountsFileWrites(false);
      world.awaitInSync("v");
      long recorded = world.record("v").orElseThrow().sizeBytes();
      world.await(
          "the loop has grown it",
          () -> world.status("v").orElseThrow().sizeSectors() * 512 == recorded);
      world.write("v");
      repeat(world, grow);
      assertThat(world.status("v").orElseThrow().sizeSectors() * 512).isEqualTo(size);
      world.verify("v");
    }
    assertThat(step).isGreaterThanOrEqualTo(10);
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedMoveIsFinished(Fault fault, long seed) throws IOException {
    SimulatedVolumes world = fault.world(seed);
    UUID array = world.create("v");
    int step = fault.firstStep(seed);
    for (boolean interrupted = true; interrupted; step += STRIDE) {
      String pool = world.poolsOf(array).getFirst();
      SimulatedVolumes.Command<Boolean> drain =
          node -> {
            node.volumes().setDrained(pool, true);
            return true;
          };
      BooleanSupplier isEmpty = () -> !world.poolsOf(array).contains(pool);
      interrupted = interrupt(world, fault, step, drain, isEmpty);
      world.await("the pool is empty", isEmpty);
      world.awaitTidy();
      world.awaitInSync("v");
      world.write("v");
      world.verify("v");
      world.execute(node -> node.volumes().setDrained(pool, false));
      world.run(Duration.ofSeconds(6));
    }
    assertThat(step).isGreaterThanOrEqualTo(12);
  }

  /** The paused node has checked everything, and is about to give the first file its final name. */
  @Test
  void aPausedCreatorIsFencedBeforeItsFilesAreDiscarded() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);
    SimulatedNodeProcess creator = world.node(3);
    var paused = new AtomicBoolean();
    world.setStepListener(step -> {
      if (step.what().equals("before rename") && !paused.getAndSet(true)) {
        creator.process().pause();
      } else if (step.what().equals("before remove") && !creator.process().isRunning()) {
        step.node().process().pause();
        world.simulation().after(Duration.ZERO, creator.process()::resume);
        world.simulation().after(Duration.ofMillis(200), step.node().process()::resume);
      }
    });
    CompletableFuture<?> first = world.submit(creator, world.creating("v"));
    world.await("the creator has given up", first::isDone);
    world.run(Duration.ofSeconds(20));

    assertThat(first).isCompletedExceptionally();
    assertThat(world.files()).as("the files of the abandoned create").isEmpty();
  }

  @Test
  void pausedCreatorsAndDeletersDoNotTouchALaterVolumeOfTheSameName() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);
    world.setCountsFileWrites(true);
    for (int step = 0; step < 24; step += STRIDE) {
      boolean isCreator = step % 2 == 0;
      SimulatedVolumes.Command<?> command =
          isCreator ? world.creating("v") : world.deleting("v", world.create("v"));
      SimulatedNodeProcess slow = world.anyNode();
      var remaining = new AtomicInteger(isCreator ? step : step / 2);
      world.setStepListener(reached -> {
        if (reached.node() == slow && remaining.getAndDecrement() == 0) {
          slow.process().pause();
        }
      });
      CompletableFuture<?> result = world.submit(slow, command);
      world.await("the node is paused", () -> result.isDone() || !slow.process().isRunning());
      world.setStepListener(_ -> {});
      world.run(Duration.ofSeconds(12));
      if (world.record("v").isPresent()) {
        world.delete("v");
      }
      UUID later = world.create("v");

      world.heal();
      world.await("the command has ended", result::isDone);
      world.awaitTidy();
      assertThat(world.record("v").orElseThrow().uuid()).isEqualTo(later);
      world.verify("v");
      world.delete("v");
      world.awaitTidy();
    }
  }
}
