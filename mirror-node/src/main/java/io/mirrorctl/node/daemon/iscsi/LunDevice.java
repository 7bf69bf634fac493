package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.arrays.RestartTolerantArrayDevice;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * The block device through which a LUN accesses an array of this node. See {@link
 * io.mirrorctl.node.targets.LunArrayProvider}.
 */
final class LunDevice extends RestartTolerantArrayDevice {
  /** The block sizes that are reported until the array has been found. */
  private static final BlockSizes DEFAULT_BLOCK_SIZES = new BlockSizes(512, 4096, 32 << 20);

  /**
   * How long the device waits for an array that has not been found yet. The wait is needed because
   * disks can become available after their node has started.
   */
  private static final long DISK_WAIT_MILLIS = 30_000;

  private final RunningArrayRegistry arrays;
  private final Predicate<RunningArray> isFit;
  private final Predicate<RunningArray> isWhole;
  private final Runnable end;
  private final UUID uuid;
  private final String name;
  private final Env env;
  private final long sinceMillis;

  /** The array that is in use now or was used last. */
  private volatile @Nullable RunningArray last;

  private volatile boolean closed;

  /**
   * Creates the device. Before the device starts to use an array, the array must satisfy both predicates. They are not evaluated again while the
   * array remains in use.
   *
   * @param isFit whether the LUN may use an array
   * @param isWhole whether the array is safe from late I/O by dead nodes; a false result is
   *     temporary
   * @param end called when this device is closed
   */
  LunDevice(
      RunningArrayRegistry arrays,
      Predicate<RunningArray> isFit,
      Predicate<RunningArray> isWhole,
      Runnable end,
      UUID uuid,
      String name,
      Env env) {
    this.arrays = arrays;
    this.isFit = isFit;
    this.isWhole = isWhole;
    this.end = end;
    this.uuid = uuid;
    this.name = name;
    this.env = env;
    this.sinceMillis = env.millis();
  }

  private Optional<RunningArray> now() {
    if (closed) {
      return Optional.empty();
    }
    RunningArray known = last;
    if (known != null && !known.isOver()) {
      return Optional.of(known);
    }
    Optional<RunningArray> found = found().filter(isWhole);
    found.ifPresent(array -> last = array);
    return found;
  }

  private Optional<RunningArray> found() {
    return closed ? Optional.empty() : arrays.find(uuid).filter(isFit).findFirst();
  }

  @Override
  protected RunningArray array() throws DeviceException {
    Optional<RunningArray> now = now();
    if (now.isPresent()) {
      return now.get();
    }
    if (found().isPresent()) {
      throw new DeviceException(IoFailure.BUSY, name() + " is being taken over from a dead node");
    }
    boolean isExpected = last == null && !closed && env.millis() - sinceMillis < DISK_WAIT_MILLIS;
    throw new DeviceException(
        isExpected ? IoFailure.BUSY : IoFailure.GONE, name() + " is not in use");
  }

  @Override
  public String name() {
    RunningArray known = last;
    return known == null ? name : known.name();
  }

  @Override
  public long sizeBytes() {
    return now().map(array -> array.clients().sizeBytes()).orElse(0L);
  }

  @Override
  public BlockSizes blockSizes() {
    RunningArray known = last;
    return known == null ? DEFAULT_BLOCK_SIZES : known.clients().blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return now().map(array -> array.clients().features()).orElse(Set.of());
  }

  /** Makes the array permanently unavailable to the LUN. */
  @Override
  public void close() {
    closed = true;
    end.run();
  }
}
