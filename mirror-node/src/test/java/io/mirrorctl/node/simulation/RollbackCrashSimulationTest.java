package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedRollbacks.CHANGED_BLOCKS;
import static io.mirrorctl.node.simulation.SimulatedRollbacks.TARGET;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.VolumeRollback.Result;
import io.mirrorctl.node.simulation.SimulatedRollbacks.Content;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Injects a fault at the steps of a rollback, including each write to a member. */
@Tag("slow")
@SimulatesNodes
class RollbackCrashSimulationTest {
  /** An ordinary build tests a sample of the steps, and a full run tests all of them. */
  private static final int STRIDE = Seeds.isFullRun() ? 1 : 29;

  /** What happens at a step. */
  enum Fault {
    KILL_COMMAND,
    KILL_NODE,
    KILL_PEER,
    PAUSE_NODE,
    KILL_POOL,
    STOP_ZOOKEEPER,
    ERASE_ZOOKEEPER,
    RESTORE_ZOOKEEPER,
    KILL_SINGLE_HOST
  }

  private SimulatedVolumes world;
  private SimulatedRollbacks volume;

  static Stream<Arguments> faults() {
    return Seeds.of(1)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  @ParameterizedTest
  @MethodSource("faults")
  void clientsGetOldDataNewDataOrARefusal(Fault fault, long seed) throws IOException {
    int step = Math.floorMod(seed + fault.name().hashCode(), STRIDE);
    while (interrupt(fault, seed + step, step)) {
      step += STRIDE;
    }
    assertThat(step).isGreaterThan(2 * CHANGED_BLOCKS);
  }

  private void inject(Fault fault, SimulatedNodeProcess node, SimulatedPool pool) {
    switch (fault) {
      case KILL_COMMAND ->
          volume.setPhaseListener(_ -> {
            throw new IOException("the command has exited");
          });
      case KILL_NODE -> node.process().kill();
      case KILL_PEER -> world.node(node.number() == 1 ? 2 : 1).process().kill();
      case PAUSE_NODE -> node.process().pause();
      case KILL_POOL -> {
        pool.setReachable(false);
        pool.images().restart();
      }
      case STOP_ZOOKEEPER -> world.zooKeeper().stop();
      case ERASE_ZOOKEEPER, RESTORE_ZOOKEEPER, KILL_SINGLE_HOST -> {
        world.nodes().forEach(one -> one.process().kill());
        world.pools().forEach(one -> one.images().restart());
      }
    }
  }

  /** Runs a rollback with a fault at one step, and returns false if it has fewer steps. */
  private boolean interrupt(Fault fault, long seed, int step) throws IOException {
    world =
        fault == Fault.KILL_SINGLE_HOST
            ? SimulatedVolumes.singleHost(seed, 2)
            : SimulatedVolumes.cluster(seed, 2);
    volume = new SimulatedRollbacks(world);
    var backup = world.backUp();
    SimulatedNodeProcess node = world.nodeRunning("v");
    var remaining = new AtomicInteger(step);
    CompletableFuture<Result> result = volume.start(node, TARGET, false);
    world.setStepListener(reached -> {
      if (!result.isDone() && remaining.getAndDecrement() == 0) {
        inject(fault, node, reached.pool().orElse(world.pools().get(step % 2)));
      }
    });
    world.await("the step is reached", () -> remaining.get() < 0 || result.isDone());
    world.setStepListener(_ -> {});
    if (remaining.get() >= 0) {
      assertThat(result).isCompleted();
      return false;
    }
    volume.runWithClients(world.simulation().random().nextBoolean() ? 1 : 10);
    if (fault == Fault.ERASE_ZOOKEEPER) {
      world.eraseZooKeeper();
      world.heal();
      world.run(Duration.ofSeconds(5));
      world.adopt("v", Optional.empty());
      world.execute(starter -> starter.startByOperator("v", true));
    } else if (fault == Fault.RESTORE_ZOOKEEPER) {
      world.restore(backup);
    }
    world.heal();
    world.await("the command has ended", () -> result.isDone() || node.process().isKilled());
    volume.runWithClients(2);
    world.heal();
    world.awaitInSync("v");
    volume.setPhaseListener(_ -> {});
    checkAndRecover(fault, result.isDone() && !result.isCompletedExceptionally());
    return true;
  }

  private void checkAndRecover(Fault fault, boolean hasSucceeded) throws IOException {
    Content found = volume.observe();
    if (hasSucceeded) {
      assertThat(found).isEqualTo(Content.OLD);
    }
    if (fault == Fault.KILL_COMMAND || fault == Fault.KILL_POOL || fault == Fault.KILL_PEER) {
      assertThat(found)
          .as("a node that survives finishes its rollback")
          .isNotEqualTo(Content.REFUSAL);
    }
    if (found == Content.REFUSAL
        && fault != Fault.ERASE_ZOOKEEPER
        && fault != Fault.RESTORE_ZOOKEEPER) {
      assertThat(volume.state())
          .isEqualTo(
              new VolumeRollback.Status(true, Optional.of(TARGET), Optional.of(undoSnapshot())));
    }
    if (found == Content.NEW
        || (found == Content.REFUSAL && world.simulation().random().nextBoolean())) {
      volume.rollBack(TARGET, false, Content.OLD);
    } else {
      volume.rollBack(undoSnapshot(), false, Content.NEW);
    }
  }

  private String undoSnapshot() throws IOException {
    return volume.snapshots().stream()
        .filter(name -> !name.equals(TARGET))
        .findFirst()
        .orElseThrow();
  }
}
