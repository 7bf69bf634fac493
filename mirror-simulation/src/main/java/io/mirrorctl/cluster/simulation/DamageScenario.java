package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/**
 * A scenario that corrupts one block on all members of an idle array. Each sector of the block must
 * be unreadable through every node until any node has overwritten it (invariant I14).
 */
final class DamageScenario {
  private final SimulatedCluster cluster;
  private final List<SimDisk> members;
  private final SplittableRandom random;
  private final long offset;
  private final ByteBuffer content;

  DamageScenario(SimulatedCluster cluster, List<SimDisk> members, SplittableRandom random) {
    this.cluster = cluster;
    this.members = members;
    this.random = random;
    this.offset = random.nextLong(ChecksumInvariantChecker.AREA.blocks()) * BLOCK_BYTES;
    this.content =
        ByteBuffer.wrap(
            members.getFirst().peek(SimulatedCluster.DATA_OFFSET + offset, BLOCK_BYTES));
  }

  void run() {

    byte[] garbage = new byte[BLOCK_BYTES];
    random.nextBytes(garbage);
    cluster.trace().log("FAULT: all members have a corrupt block at %d", offset);
    members.forEach(disk -> disk.injectMisread(SimulatedCluster.DATA_OFFSET + offset, garbage));
    if (random.nextBoolean()) {
      onAnyNode(device -> checkUnreadable(device, 0));
    }
    onAnyNode(device -> restore(device, 0, SECTOR_BYTES));
    onAnyNode(device -> checkUnreadable(device, SECTOR_BYTES));
    onAnyNode(device -> checkReadable(device, SECTOR_BYTES));
    onAnyNode(device -> restore(device, SECTOR_BYTES, BLOCK_BYTES - SECTOR_BYTES));
    onAnyNode(device -> checkReadable(device, BLOCK_BYTES));
  }

  private void restore(BlockDevice device, int from, int length) throws IOException {
    device.write(offset + from, content.slice(from, length), WriteOption.ONLY_DURABLE);
  }

  private void checkReadable(BlockDevice device, int length) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(length);
    device.read(offset, data.duplicate());
    Invariant.check(data.equals(content.slice(0, length)), "I14: a rewritten sector has old data");
  }

  private void checkUnreadable(BlockDevice device, int from) throws IOException {
    try {
      device.read(offset + from, ByteBuffer.allocate(SECTOR_BYTES));
    } catch (DamagedDataException e) {
      return;
    }
    throw new AssertionError("I14: a read returns a damaged sector");
  }

  private interface Step {
    void run(BlockDevice device) throws IOException;
  }

  private void onAnyNode(Step step) {
    SimulatedHost host = cluster.hosts().get(random.nextInt(cluster.hosts().size()));
    BlockDevice device = host.array().orElseThrow().device();
    CompletableFuture<Boolean> done =
        host.incarnation()
            .orElseThrow()
            .submit(() -> {
              step.run(device);
              return true;
            });
    cluster.await("a request for a damaged block has ended", done::isDone);
    if (done.state() != Future.State.SUCCESS) {
      throw new AssertionError("I14: through %s: %s".formatted(host, done.exceptionNow()));
    }
  }
}
