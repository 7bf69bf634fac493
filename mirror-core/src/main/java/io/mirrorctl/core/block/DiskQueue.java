package io.mirrorctl.core.block;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;

/**
 * What Linux reports in {@code /sys} about a block device's commands for zeroes.
 *
 * <p>All disks of an array must read the same after a trim. So an array offers to trim only if each
 * member reads as zeroes there without writing them all ({@link DeviceFeature#DISCARD_ZEROES}). A
 * device whose queue {@link #givesBack} does. SATA SSDs and thin volumes may leave out parts of
 * what they are to trim; {@link DiskAllocation} takes {@link TrimAllocation} for those that promise
 * zeroes. {@code mirrorctl help trim} has the conditions for users.
 *
 * @param zeroes whether the device has such a command
 * @param givesBack whether it gives storage back by it, instead of writing all the zeroes
 * @param discards whether it has a command to give storage back, whatever is read there then
 * @param scsi whether it is a SCSI or SATA disk, or a partition there
 */
record DiskQueue(boolean zeroes, boolean givesBack, boolean discards, boolean scsi) {
  private static final String SCSI = "device/scsi_disk";

  static DiskQueue of(FileStatus device) {
    return of(Path.of("/sys/dev/block", device.deviceMajor() + ":" + device.deviceMinor()));
  }

  /**
   * @param entry of the device in sysfs; promises nothing if there is none, as in some containers
   */
  static DiskQueue of(Path entry) {
    try {
      Path real = entry.toRealPath();
      // a partition has the queue of its disk
      Path disk = Files.isDirectory(real.resolve("queue")) ? real : real.getParent();
      boolean zeroes = limit(disk, "write_zeroes_max_bytes") > 0;
      boolean discards = limit(disk, "discard_max_bytes") > 0;
      return new DiskQueue(
          zeroes,
          zeroes && discards && unmapsByZeroes(disk),
          discards,
          !entries(disk.resolve(SCSI)).isEmpty());
    } catch (IOException e) {
      return new DiskQueue(false, false, false, false);
    }
  }

  /**
   * SCSI and NVMe disks can have a command for zeroes that writes them all, and another one to
   * unmap. The kernel reports which one it uses to zero; for NVMe it does so since 6.17.
   */
  private static boolean unmapsByZeroes(Path disk) throws IOException {
    ImmutableList<Path> below = entries(disk.resolve("slaves"));
    if (!below.isEmpty()) {
      for (Path one : below) {
        if (!of(one).givesBack()) {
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
        || limit(disk, "write_zeroes_unmap_max_hw_bytes") > 0;
  }

  private static ImmutableList<Path> entries(Path directory) throws IOException {
    if (!Files.isDirectory(directory)) {
      return ImmutableList.of();
    }
    try (Stream<Path> entries = Files.list(directory)) {
      return entries.sorted().collect(toImmutableList());
    }
  }

  private static long limit(Path disk, String name) {
    try {
      return Long.parseUnsignedLong(Files.readString(disk.resolve("queue").resolve(name)).strip());
    } catch (IOException | NumberFormatException e) {
      return 0; // an older kernel
    }
  }
}
