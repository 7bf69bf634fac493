package io.mirrorctl.node.daemon.failover;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Determines which arrays this node could serve to a new holder.
 *
 * <p>Threading: thread-safe. At most one test read per array is in flight.
 */
final class ServedArrays implements FailoverCoordinator.Arrays {
  private final RunningArrayRegistry arrays;
  private final Env env;
  private final Set<UUID> reading = ConcurrentHashMap.newKeySet();
  private final Map<UUID, Long> lastReadMillis = new ConcurrentHashMap<>();

  ServedArrays(RunningArrayRegistry arrays, Env env) {
    this.arrays = arrays;
    this.env = env;
  }

  private Optional<RunningArray> find(UUID array) {
    return arrays
        .find(array)
        .filter(one -> one.isShared() && !one.request().readOnly())
        .filter(one -> !one.mirror().incomplete().refusesClients())
        .filter(one -> !arrays.isBarred(one.name()))
        .findFirst();
  }

  @Override
  public boolean runs(UUID array) {
    return find(array).isPresent();
  }

  @Override
  public boolean canRead(UUID array) {
    if (reading.add(array)) {
      env.ioWhenPossible(() -> testRead(array));
    }
    Long last = lastReadMillis.get(array);
    return last != null && env.millis() - last < Timeouts.STANDBY_REFRESH.toMillis();
  }

  private void testRead(UUID array) {
    try {
      Optional<RunningArray> running = find(array);
      if (running.isPresent()) {
        BlockDevice device = running.get().shared().orElseThrow().device();
        int sector = device.blockSizes().minimum();
        long offset = env.random().nextLong(device.sizeBytes() / sector) * sector;
        device.read(offset, ByteBuffer.allocate(sector));
        lastReadMillis.put(array, env.millis());
      }
    } catch (IOException e) {
      // A damaged sector fails on every node. After any other error, the last successful read ages.
      if (DeviceException.kindOf(e) == IoFailure.MEDIUM) {
        lastReadMillis.put(array, env.millis());
      }
    } finally {
      reading.remove(array);
    }
  }
}
