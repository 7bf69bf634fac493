package io.mirrorctl.core.block;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;

/**
 * The zeroing and discard capabilities of a block device, as Linux reports them in {@code /sys}.
 *
 * <p>All disks of an array must return the same data after a trim. An array therefore offers trim
 * only if every member can zero a range without physically writing zeroes ({@link
 * DeviceFeature#DISCARD_ZEROES}). The {@link #zeroingUnmaps} flag shows whether a device can zero a
 * range by deallocating it. SATA SSDs and thin volumes might leave parts of a trimmed range
 * unchanged. Some of these devices guarantee that deallocated ranges read as zeroes. For a device
 * with that guarantee, {@link BlockDeviceThinProvisioning} delegates to {@link
 * DiscardBasedThinProvisioning}. The command {@code mirrorctl help trim} shows users the conditions
 * for trim support.
 *
 * @param supportsWriteZeroes whether the device has a command to write zeroes
 * @param zeroingUnmaps whether the zeroing command deallocates storage instead of writing all the
 *     zeroes
 * @param supportsDiscard whether the device has a command to deallocate storage, regardless of what
 *     the range reads as afterwards
 * @param scsi whether the device is a SCSI or SATA disk, or a partition of such a disk
 */
record DiskDiscardCapabilities(
    boolean supportsWriteZeroes, boolean zeroingUnmaps, boolean supportsDiscard, boolean scsi) {
  private static final String SCSI = "device/scsi_disk";

  static DiskDiscardCapabilities of(FileStatus device) {
    return of(Path.of("/sys/dev/block", device.deviceMajor() + ":" + device.deviceMinor()));
  }

  /**
   * Reads the capabilities from sysfs.
   *
   * @param entry the device's sysfs entry; if it does not exist, as in some containers, no
   *     capability is reported
   */
  static DiskDiscardCapabilities of(Path entry) {
    try {
      Path real = entry.toRealPath();
      // A partition uses the queue of its disk.
      Path disk = Files.isDirectory(real.resolve("queue")) ? real : real.getParent();
      boolean supportsWriteZeroes = queueLimit(disk, "write_zeroes_max_bytes") > 0;
      boolean supportsDiscard = queueLimit(disk, "discard_max_bytes") > 0;
      return new DiskDiscardCapabilities(
          supportsWriteZeroes,
          supportsWriteZeroes && supportsDiscard && detectZeroingUnmaps(disk),
          supportsDiscard,
          !entries(disk.resolve(SCSI)).isEmpty());
    } catch (IOException e) {
      return new DiskDiscardCapabilities(false, false, false, false);
    }
  }

  /**
   * Returns whether the disk's zeroing command deallocates storage. SCSI and NVMe disks can have
   * two zeroing commands: one writes all the zeroes, and the other unmaps the range. The kernel
   * reports which of the two commands it sends to the disk. For NVMe disks, this information is
   * available only in Linux 6.17 and later.
   */
  private static boolean detectZeroingUnmaps(Path disk) throws IOException {
    ImmutableList<Path> underlying = entries(disk.resolve("slaves"));
    if (!underlying.isEmpty()) {
      for (Path one : underlying) {
        if (!of(one).zeroingUnmaps()) {
          return false;
        }
      }
      return true;
    }
    ImmutableList<Path> scsi = entries(disk.resolve(SCSI));
    if (!scsi.isEmpty()) {
      return Files.readString(scsi.getFirst().resolve("zeroing_mode")).strip().endsWith("_unmap");
    }
    return !disk.getFileName().toString().startsWith("nvme")
        || queueLimit(disk, "write_zeroes_unmap_max_hw_bytes") > 0;
  }

  private static ImmutableList<Path> entries(Path directory) throws IOException {
    if (!Files.isDirectory(directory)) {
      return ImmutableList.of();
    }
    try (Stream<Path> entries = Files.list(directory)) {
      return entries.sorted().collect(toImmutableList());
    }
  }

  private static long queueLimit(Path disk, String name) {
    try {
      return Long.parseUnsignedLong(Files.readString(disk.resolve("queue").resolve(name)).strip());
    } catch (IOException | NumberFormatException e) {
      return 0; // Older kernels lack this file.
    }
  }
}
