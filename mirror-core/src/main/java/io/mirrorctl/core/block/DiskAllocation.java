package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.Libc.FALLOC_KEEP_SIZE;
import static io.mirrorctl.core.block.Libc.FALLOC_PUNCH_HOLE;
import static io.mirrorctl.core.block.Libc.FALLOC_ZERO_RANGE;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.ScsiQuestion.ScsiCapacity;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;

/**
 * A block device's allocation. To punch a hole there is to zero by a command of the device that may
 * unmap, and fails where there is none. To zero a range keeps it mapped, and where the device has
 * no command for it the kernel writes the zeroes; for a node with a lease that goes by steps. A
 * discard punches a hole: after the device's own discard it might read as anything.
 */
final class DiskAllocation implements Allocation {
  private static final int PUNCH = FALLOC_PUNCH_HOLE | FALLOC_KEEP_SIZE;

  private final DiskQueue queue;

  DiskAllocation(DiskQueue queue) {
    this.queue = queue;
  }

  /** The same, or another way where this one gives nothing back, but that one does. */
  static Allocation of(FileStatus device, DeviceAccess access, DiskCalls calls) {
    DiskQueue queue = DiskQueue.of(device);
    return of(
        queue,
        access,
        queue.scsi() ? () -> ScsiCapacity.promisesZeroes(calls) : () -> ThinVolume.isOne(device));
  }

  /**
   * The other way takes many calls, and writes over what is not zero by then. A node that stood
   * still among them would do so to what others have written since; hence that way is only for a
   * node that has the disk alone.
   */
  static Allocation of(DiskQueue queue, DeviceAccess access, BooleanSupplier readsZeroes) {
    var disk = new DiskAllocation(queue);
    return access instanceof DeviceAccess.Exclusive
            && queue.discards()
            && !queue.givesBack()
            && readsZeroes.getAsBoolean()
        ? new TrimAllocation(disk, readsZeroes, TrimAllocation::trim)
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
      // unlike BLKZEROOUT, this fails at once where the kernel would have to write zeroes
      result = Libc.fallocate(fd, PUNCH, offset, length);
    }
    boolean mayBeSlow = !options.contains(WriteOption.FAST_ONLY);
    if (Errno.EOPNOTSUPP.is(result) && (queue.zeroes() || mayBeSlow)) {
      result = zeroRange(fd, offset, length);
    }
    return result;
  }

  private static int zeroRange(int fd, long offset, long length) throws DeviceException {
    long step = LeasedChange.current().isPresent() ? LeasedChange.STEP : length;
    int result = 0;
    for (long done = 0; done < length && result == 0; done += step) {
      LeasedChange.check();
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
