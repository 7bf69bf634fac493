package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.volume.state.SnapshotInfo;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Injects a fault before and after every step of a snapshot, while two nodes write. */
@Tag("slow")
@SimulatesNodes
class SnapshotCrashSimulationTest {
  /** An ordinary build tests a sample of the steps, and a full run tests all of them. */
  private static final int STRIDE = Seeds.isFullRun() ? 1 : 5;

  /** What happens at a step. */
  enum Fault {
    KILL_NODE,
    KILL_PEER,
    PAUSE_NODE,
    KILL_POOL,
    RESTART_POOL,
    HANG_POOL,
    STOP_ZOOKEEPER,
    KILL_SINGLE_HOST
  }

  static Stream<Arguments> faults() {
    return Seeds.of(1)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  private SimulatedVolumes world;
  private SimulatedSnapshots snapshots;

  /** The nodes whose clients may see errors, because a fault was injected into them. */
  private final List<SimulatedNodeProcess> victims = new ArrayList<>();

  private static int firstStep(Fault fault, long seed) {
    return Math.floorMod(seed + fault.name().hashCode(), STRIDE);
  }

  private void prepare(Fault fault, long seed) throws IOException {
    // A member that fails too often is not re-added, so each such fault gets a new cluster.
    if (world != null && fault != Fault.KILL_POOL && fault != Fault.HANG_POOL) {
      return;
    }
    world =
        fault == Fault.KILL_SINGLE_HOST
            ? SimulatedVolumes.singleHost(seed, 2)
            : SimulatedVolumes.cluster(seed, 2);
    world.setReplaceAfter(Optional.empty());
    snapshots = new SimulatedSnapshots(world);
  }

  private void inject(Fault fault, SimulatedVolumes.Step step) {
    SimulatedPool pool = step.pool().orElse(world.pools().getFirst());
    switch (fault) {
      case KILL_NODE -> step.node().process().kill();
      case KILL_PEER -> world.node(step.node() == world.node(1) ? 2 : 1).process().kill();
      case PAUSE_NODE -> {
        victims.add(step.node());
        step.node().process().pause();
      }
      case KILL_POOL -> {
        pool.setReachable(false);
        pool.images().restart();
      }
      case RESTART_POOL -> pool.images().restart();
      case HANG_POOL -> pool.hang();
      case STOP_ZOOKEEPER -> {
        victims.addAll(world.nodes());
        world.zooKeeper().stop();
      }
      case KILL_SINGLE_HOST -> {
        step.node().process().kill();
        world.pools().forEach(one -> one.images().restart());
      }
    }
  }

  /** Runs a command with a fault at one step, and returns false if the command has fewer steps. */
  private boolean interrupt(
      Fault fault, int step, SimulatedVolumes.Command<?> command, List<Object> results) {
    var remaining = new AtomicInteger(step);
    snapshots.setStepListener(reached -> {
      if (remaining.getAndDecrement() == 0) {
        inject(fault, reached);
      }
    });
    SimulatedNodeProcess node = world.nodeRunning("v");
    CompletableFuture<?> result = world.submit(node, command);
    world.await("the step is reached", () -> remaining.get() < 0 || result.isDone());
    snapshots.setStepListener(_ -> {});
    world.run(Duration.ofSeconds(world.simulation().random().nextBoolean() ? 1 : 8));
    world.heal();
    world.await("the command has ended", () -> result.isDone() || node.process().isKilled());
    world.heal();
    world.awaitInSync("v");
    snapshots.writes().awaitBurst();
    assertThat(snapshots.writes().failedOn())
        .as("the nodes on which writes failed")
        .isSubsetOf(victims);
    if (fault == Fault.KILL_POOL || fault == Fault.RESTART_POOL || fault == Fault.HANG_POOL) {
      assertThat(world.hasAnyNodeHalted()).as("no node has halted").isFalse();
    }
    if (result.isDone() && !result.isCompletedExceptionally()) {
      results.add(result.join());
    }
    return remaining.get() < 0;
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedSnapshotIsConsistentOrLeavesNothing(Fault fault, long seed) throws IOException {
    int step = firstStep(fault, seed);
    for (boolean interrupted = true; interrupted; step += STRIDE) {
      prepare(fault, seed);
      List<Object> results = new ArrayList<>();
      interrupted = interrupt(fault, step, snapshots.taking("s"), results);
      List<SnapshotInfo> all = snapshots.awaitSettled();
      assertThat(all.size()).isBetween(results.size(), 1);
      if (all.isEmpty()) {
        var _ = snapshots.take("s");
      } else {
        assertThat(all.getFirst().presentCopies()).isNotEmpty();
      }
      snapshots.delete("s");
      assertThat(snapshots.awaitSettled()).isEmpty();
    }
    assertThat(step).isGreaterThanOrEqualTo(18);
  }

  @ParameterizedTest
  @MethodSource("faults")
  void anInterruptedDeleteRemovesAllCopiesOrNone(Fault fault, long seed) throws IOException {
    int step = firstStep(fault, seed);
    for (boolean interrupted = true; interrupted; step += 2 * STRIDE - 1) {
      prepare(fault, seed);
      var _ = snapshots.take("s");
      List<Object> results = new ArrayList<>();
      interrupted =
          interrupt(
              fault, step, node -> node.volumes().snapshots().delete("v", "s", false), results);
      if (!snapshots.awaitSettled().isEmpty()) {
        assertThat(results).isEmpty();
        assertThat(snapshots.images()).hasSize(2);
        snapshots.delete("s");
      }
      assertThat(snapshots.images()).isEmpty();
    }
    assertThat(step).isGreaterThanOrEqualTo(10);
  }
}
