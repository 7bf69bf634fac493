package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.BackgroundTasks;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * Chains of numbered writes, discards and zeroings on one simulated volume. Each operation of a
 * chain begins after its predecessor was acknowledged, and on another node if there is one. A
 * consistent image therefore shows the result of some prefix of each chain.
 */
final class SimulatedDependentWrites {
  /** The size of the volume, whose members a pool clones in several pieces. */
  static final long VOLUME_BYTES = 3 << 20;

  private static final int BLOCK = 4096;
  private static final int CHAINS = 3;
  private static final int SLOTS = 3;

  /** The number of operations of each chain in one burst. */
  private static final int BURST = 8;

  private final SimulatedVolumes world;
  private final String volume;
  private final List<Chain> chains = IntStream.range(0, CHAINS).mapToObj(Chain::new).toList();
  private final List<SimulatedNodeProcess> failedOn = new ArrayList<>();
  private long longestNanos;

  SimulatedDependentWrites(SimulatedVolumes world, String volume) {
    this.world = world;
    this.volume = volume;
  }

  /** Makes each chain continue for some operations. Any thread of the simulation may call this. */
  void burst() {
    for (Chain chain : chains) {
      chain.remaining = BURST;
      world.simulation().after(Duration.ZERO, chain::next);
    }
  }

  /** Runs a burst to its end. */
  void awaitBurst() {
    burst();
    world.await(
        "the writes have completed",
        () -> {
          chains.forEach(Chain::next);
          return chains.stream().allMatch(chain -> chain.remaining <= 0 && chain.writer.isEmpty());
        });
  }

  /** Returns the number of acknowledged operations of each chain. */
  List<Long> acknowledged() {
    return chains.stream().map(chain -> chain.acknowledged).toList();
  }

  /** Returns the node of each operation that has failed. */
  List<SimulatedNodeProcess> failedOn() {
    return failedOn;
  }

  Duration longestWait() {
    return Duration.ofNanos(longestNanos);
  }

  /** Returns the offsets of all blocks that the chains change. */
  static List<Long> offsets() {
    return IntStream.range(0, CHAINS * SLOTS).mapToObj(i -> offset(i / SLOTS, i % SLOTS)).toList();
  }

  private static long offset(int chain, long operation) {
    return (operation % SLOTS << 20) + (long) chain * BLOCK;
  }

  /** Returns the value that an operation leaves in its block. */
  private static long valueOf(long operation) {
    return operation <= 0 || operation % 4 == 0 || operation % 11 == 0 ? 0 : operation;
  }

  /** Fails unless an image shows a prefix of each chain that includes the given operations. */
  void check(SimulatedPoolFile image, List<Long> atLeast) {
    for (Chain chain : chains) {
      long[] found = new long[SLOTS];
      Arrays.setAll(
          found,
          slot -> ByteBuffer.wrap(image.peek(offset(chain.number, slot), Long.BYTES)).getLong());
      long prefix = atLeast.get(chain.number);
      while (!Arrays.equals(found, stateAfter(prefix))) {
        if (++prefix > chain.acknowledged + 1) {
          throw new AssertionError(
              "%s: the image is not one point in time after operation %d: %s"
                  .formatted(
                      world.simulation(), atLeast.get(chain.number), Arrays.toString(found)));
        }
      }
    }
  }

  private static long[] stateAfter(long prefix) {
    long[] state = new long[SLOTS];
    Arrays.setAll(state, slot -> valueOf(prefix - Math.floorMod(prefix - slot, SLOTS)));
    return state;
  }

  private final class Chain {
    private final int number;
    private long acknowledged;
    private int remaining;
    private Optional<SimulatedNodeProcess> writer = Optional.empty();

    Chain(int number) {
      this.number = number;
    }

    /** Starts the next operation, or repeats one whose node was killed. */
    void next() {
      writer = writer.filter(node -> !node.process().isKilled());
      List<SimulatedNodeProcess> nodes =
          world.nodes().stream()
              .limit(2)
              .filter(node ->
                  node.isMember() && node.process().isRunning() && node.running(volume).isPresent())
              .toList();
      if (writer.isPresent() || remaining <= 0 || nodes.isEmpty()) {
        return;
      }
      long operation = acknowledged + 1;
      SimulatedNodeProcess node = nodes.get((int) ((operation + number) % nodes.size()));
      BlockDevice device = node.running(volume).orElseThrow().clientDevice();
      long start = world.simulation().nanos();
      writer = Optional.of(node);
      BackgroundTasks.onCompletion(
          world.submit(node, _ -> perform(device, operation)),
          (_, failure) -> {
            writer = Optional.empty();
            remaining--;
            if (failure == null) {
              acknowledged = operation;
              longestNanos = Math.max(longestNanos, world.simulation().nanos() - start);
            } else {
              failedOn.add(node);
            }
            world.simulation().after(Duration.ZERO, this::next);
          });
    }

    private boolean perform(BlockDevice device, long operation) throws IOException {
      long offset = offset(number, operation);
      if (operation % 4 == 0) {
        device.discard(offset, BLOCK, WriteOption.ONLY_DURABLE);
      } else if (valueOf(operation) == 0) {
        device.writeZeroes(offset, BLOCK, WriteOption.ONLY_DURABLE);
      } else {
        device.write(
            offset, ByteBuffer.allocate(BLOCK).putLong(0, operation), WriteOption.ONLY_DURABLE);
      }
      return true;
    }
  }
}
