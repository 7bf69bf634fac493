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
 * io.mirrorctl.node.targets.BackingArrayProvider}.
 */
final class LunDevice extends RestartTolerantArrayDevice {
  /** The block sizes that are reported until the array has been found. */
  private static final BlockSizes DEFAULT_BLOCK_SIZES = new BlockSizes(512, 4096, 32 << 20);

  /**
   * The maximum time that the device waits for an array that has not been found yet. The wait is
   * needed because disks can become available after their node has started.
   */
  private static final long DISK_WAIT_MILLIS = 30_000;

  private final RunningArrayRegistry arrays;
  private final Predicate<RunningArray> isEligible;
  private final Predicate<RunningArray> isTakeoverComplete;
  private final Runnable onClose;
  private final UUID uuid;
  private final String name;
  private final Env env;
  private final long createdMillis;

  /** The array that this device is using, or that it used most recently. */
  private volatile @Nullable RunningArray lastArray;

  private volatile boolean closed;

  /**
   * Creates the device. The device does not use an array until {@code isEligible} and {@code
   * isTakeoverComplete} both return true for that array. The two predicates are not evaluated again
   * while the array remains in use.
   *
   * @param isEligible whether the LUN is allowed to use an array
   * @param isTakeoverComplete whether the array is safe from late I/O by dead nodes; a false result
   *     is temporary
   * @param onClose called when this device is closed
   */
  LunDevice(
      RunningArrayRegistry arrays,
      Predicate<RunningArray> isEligible,
      Predicate<RunningArray> isTakeoverComplete,
      Runnable onClose,
      UUID uuid,
      String name,
      Env env) {
    this.arrays = arrays;
    this.isEligible = isEligible;
    this.isTakeoverComplete = isTakeoverComplete;
    this.onClose = onClose;
    this.uuid = uuid;
    this.name = name;
    this.env = env;
    this.createdMillis = env.millis();
  }

  private Optional<RunningArray> usableArray() {
    if (closed) {
      return Optional.empty();
    }
    RunningArray cached = lastArray;
    if (cached != null && !cached.isStoppedOrLost()) {
      return Optional.of(cached);
    }
    Optional<RunningArray> found = findEligibleArray().filter(isTakeoverComplete);
    found.ifPresent(array -> lastArray = array);
    return found;
  }

  private Optional<RunningArray> findEligibleArray() {
    return closed ? Optional.empty() : arrays.find(uuid).filter(isEligible).findFirst();
  }

  @Override
  protected RunningArray array() throws DeviceException {
    Optional<RunningArray> usable = usableArray();
    if (usable.isPresent()) {
      Optional<String> refusal = usable.get().mirror().incomplete().clientRefusal();
      if (refusal.isPresent()) {
        // Initiators get NOT READY instead of BUSY, because the state may last until an operator
        // acts.
        // The LUN keeps its size, or a new head would wait for it before serving the other LUNs.
        throw new DeviceException(IoFailure.GONE, refusal.get());
      }
      if (arrays.isBarred(usable.get().name())) {
        throw new DeviceException(IoFailure.GONE, name() + " is being rolled back or deleted");
      }
      return usable.get();
    }
    if (findEligibleArray().isPresent()) {
      throw new DeviceException(IoFailure.BUSY, name() + " is being taken over from a dead node");
    }
    boolean isExpected =
        lastArray == null && !closed && env.millis() - createdMillis < DISK_WAIT_MILLIS;
    throw new DeviceException(
        isExpected ? IoFailure.BUSY : IoFailure.GONE, name() + " is not in use");
  }

  @Override
  public String name() {
    RunningArray cached = lastArray;
    return cached == null ? name : cached.name();
  }

  @Override
  public long sizeBytes() {
    return usableArray().map(array -> array.clientDevice().sizeBytes()).orElse(0L);
  }

  @Override
  public BlockSizes blockSizes() {
    RunningArray cached = lastArray;
    return cached == null ? DEFAULT_BLOCK_SIZES : cached.clientDevice().blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return usableArray().map(array -> array.clientDevice().features()).orElse(Set.of());
  }

  /** Makes the array permanently unavailable to the LUN. */
  @Override
  public void close() {
    closed = true;
    onClose.run();
  }
}
