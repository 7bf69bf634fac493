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
 * The discard and zeroing operations of a block device. To punch a hole, this class issues a device
 * command that zeroes the range and allows the device to unmap it. Punching a hole fails if the
 * device cannot zero and unmap a range with one command. Ordinary zeroing, unlike punching a hole,
 * leaves the range allocated. If the device has no zeroing command, the kernel writes zeroes to the
 * range instead. A node that holds a lease zeroes a range in steps, and checks the lease before
 * each step. A discard request is executed by punching a hole, because the device's own discard
 * command leaves the contents of the range undefined.
 */
final class BlockDeviceThinProvisioning implements ThinProvisioningOperations {
  private static final int PUNCH = FALLOC_PUNCH_HOLE | FALLOC_KEEP_SIZE;

  private final DiskDiscardCapabilities capabilities;

  BlockDeviceThinProvisioning(DiskDiscardCapabilities capabilities) {
    this.capabilities = capabilities;
  }

  /**
   * Returns the discard and zeroing operations for a block device. If the device can free storage
   * only through TRIM, the operations use TRIM.
   */
  static ThinProvisioningOperations of(FileStatus device, DeviceAccess access, DiskCalls calls) {
    DiskDiscardCapabilities capabilities = DiskDiscardCapabilities.of(device);
    return of(
        capabilities,
        access,
        capabilities.scsi()
            ? () -> ScsiCapacity.unmappedReadsAsZero(calls)
            : () -> ThinVolumeDetector.isZeroingThinVolume(device));
  }

  /**
   * Selects the discard and zeroing operations that match the capabilities of a device's request
   * queue. A range can also be zeroed by trimming it and then overwriting any data that is still
   * not zero. Zeroing in this way takes many system calls. If a node stalled between two of those
   * calls, it could later overwrite data that other nodes had written in the meantime. Zeroing by
   * trimming is therefore used only with exclusive access to the disk.
   */
  static ThinProvisioningOperations of(
      DiskDiscardCapabilities capabilities, DeviceAccess access, BooleanSupplier readsZeroes) {
    var disk = new BlockDeviceThinProvisioning(capabilities);
    return access instanceof DeviceAccess.Exclusive
            && capabilities.supportsDiscard()
            && !capabilities.zeroingUnmaps()
            && readsZeroes.getAsBoolean()
        ? new DiscardBasedThinProvisioning(disk, readsZeroes, DiscardBasedThinProvisioning::trim)
        : disk;
  }

  @Override
  public Set<DeviceFeature> features() {
    Set<DeviceFeature> features = EnumSet.noneOf(DeviceFeature.class);
    if (capabilities.supportsWriteZeroes()) {
      features.add(DeviceFeature.FAST_ZEROES);
    }
    if (capabilities.zeroingUnmaps()) {
      features.add(DeviceFeature.DISCARD);
      features.add(DeviceFeature.DISCARD_ZEROES);
    }
    return features;
  }

  @Override
  public int discard(int fd, long offset, long length) {
    return capabilities.zeroingUnmaps() ? Libc.fallocate(fd, PUNCH, offset, length) : 0;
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
    if (Errno.EOPNOTSUPP.is(result) && (capabilities.supportsWriteZeroes() || mayBeSlow)) {
      result = zeroRange(fd, offset, length);
    }
    return result;
  }

  private static int zeroRange(int fd, long offset, long length) throws DeviceException {
    long step = LeaseCheckedWrite.current().isPresent() ? LeaseCheckedWrite.MAX_STEP_BYTES : length;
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
