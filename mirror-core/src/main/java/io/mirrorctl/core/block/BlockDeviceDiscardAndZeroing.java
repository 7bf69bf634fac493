package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.Libc.FALLOC_KEEP_SIZE;
import static io.mirrorctl.core.block.Libc.FALLOC_PUNCH_HOLE;
import static io.mirrorctl.core.block.Libc.FALLOC_ZERO_RANGE;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.SgIoQuerySender.ScsiCapacity;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;

/**
 * The space allocation of a block device. Punching a hole zeroes a range with a device command that
 * may unmap the range, and fails if the device has no such command. Zeroing keeps the range mapped,
 * and the kernel writes the zeroes if the device has no zeroing command. A node with a lease zeroes
 * in steps and checks the lease before each step. A discard punches a hole, because the contents of
 * a range are undefined after the device's own discard command.
 */
final class BlockDeviceDiscardAndZeroing implements ThinProvisioningOperations {
  private static final int PUNCH = FALLOC_PUNCH_HOLE | FALLOC_KEEP_SIZE;

  private final DiskDiscardCapabilities queue;

  BlockDeviceDiscardAndZeroing(DiskDiscardCapabilities queue) {
    this.queue = queue;
  }

  /**
   * Returns the allocation for a block device. The allocation uses trim if the device deallocates
   * storage when trimming but not when zeroing.
   */
  static ThinProvisioningOperations of(FileStatus device, DeviceAccess access, DiskCalls calls) {
    DiskDiscardCapabilities queue = DiskDiscardCapabilities.of(device);
    return of(
        queue,
        access,
        queue.scsi()
            ? () -> ScsiCapacity.promisesZeroes(calls)
            : () -> ThinVolumeDetector.isZeroingThinVolume(device));
  }

  /**
   * Selects the allocation for a queue. The trim-based method takes many system calls, and
   * overwrites any data that is not zero after the trim. A node that stalled between two calls
   * could overwrite newer data from other nodes, so the trim-based method is used only with
   * exclusive access to the disk.
   */
  static ThinProvisioningOperations of(
      DiskDiscardCapabilities queue, DeviceAccess access, BooleanSupplier readsZeroes) {
    var disk = new BlockDeviceDiscardAndZeroing(queue);
    return access instanceof DeviceAccess.Exclusive
            && queue.discards()
            && !queue.givesBack()
            && readsZeroes.getAsBoolean()
        ? new DiscardBasedThinProvisioning(disk, readsZeroes, DiscardBasedThinProvisioning::trim)
        : disk;
  }

  @Override
  public Set<DeviceFeature> features() {
    Set<DeviceFeature> features = EnumSet.noneOf(DeviceFeature.class);
    if (queue.zeroes()) {
      features.add(DeviceFeature.FAST_ZEROES);
    }
    if (queue.givesBack()) {
      features.add(DeviceFeature.DISCARD);
      features.add(DeviceFeature.DISCARD_ZEROES);
    }
    return features;
  }

  @Override
  public int discard(int fd, long offset, long length) {
    return queue.givesBack() ? Libc.fallocate(fd, PUNCH, offset, length) : 0;
  }

  @Override
  public int zero(int fd, long offset, long length, Set<WriteOption> options)
      throws DeviceException {
    int result = Errno.EOPNOTSUPP.result();
    if (!options.contains(WriteOption.KEEP_ALLOCATED)) {
      // Unlike BLKZEROOUT, this fails immediately if the kernel would have to write zeroes.
      result = Libc.fallocate(fd, PUNCH, offset, length);
    }
    boolean mayBeSlow = !options.contains(WriteOption.FAST_ONLY);
    if (Errno.EOPNOTSUPP.is(result) && (queue.zeroes() || mayBeSlow)) {
      result = zeroRange(fd, offset, length);
    }
    return result;
  }

  private static int zeroRange(int fd, long offset, long length) throws DeviceException {
    long step = LeaseCheckedWrite.current().isPresent() ? LeaseCheckedWrite.STEP : length;
    int result = 0;
    for (long done = 0; done < length && result == 0; done += step) {
      LeaseCheckedWrite.check();
      long bytes = Math.min(step, length - done);
      result = Libc.fallocate(fd, FALLOC_ZERO_RANGE | FALLOC_KEEP_SIZE, offset + done, bytes);
    }
    return result;
  }

  @Override
  public List<Extent> extents(int fd, long offset, long length) {
    return List.of(new Extent(length, false, false));
  }
}
