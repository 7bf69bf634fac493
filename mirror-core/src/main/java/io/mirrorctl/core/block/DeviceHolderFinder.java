package io.mirrorctl.core.block;

import io.mirrorctl.core.block.FileLockHolderFinder.Holder;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/**
 * Finds out what is using a file or disk, so that an error message can explain why locking it
 * failed.
 *
 * <p>All information comes from {@code /proc} and {@code /sys}, which show only what the current
 * account and container are permitted to see. A file or disk can therefore be in use even if this
 * class finds nothing that uses it.
 */
final class DeviceHolderFinder {
  private static final Path PROC = Path.of("/proc");

  private DeviceHolderFinder() {}

  /**
   * Returns the error message for a file that cannot be opened for writing because another user
   * holds a lock on it.
   */
  static String fileInUseMessage(FileStatus file, String name) {
    List<Holder> holders = FileLockHolderFinder.find(PROC, file.inode());
    if (holders.isEmpty()) {
      return name
          + " is in use by another program or node that cannot be identified from"
          + " here; first stop the array or virtual machine that is using it";
    }
    boolean heldBySelf = holders.stream().anyMatch(Holder::isThisProcess);
    return "%s is in use by %s; stop that first%s"
        .formatted(
            name,
            holders.stream().map(Holder::description).collect(Collectors.joining(", ")),
            heldBySelf
                ? ", or if the disk was just removed, wait for its outstanding"
                    + " requests to complete"
                : " (for an array of another node, run mirrorctl stop NAME there)");
  }

  /** Returns whether the block device is mounted, or is part of another block device. */
  static boolean isMountedOrHeld(FileStatus device) {
    return !mounts(deviceNumber(device)).isEmpty() || !holders(device).isEmpty();
  }

  private static String deviceNumber(FileStatus device) {
    return device.deviceMajor() + ":" + device.deviceMinor();
  }

  private static List<String> holders(FileStatus device) {
    return listNames(Path.of("/sys/dev/block", deviceNumber(device), "holders"));
  }

  /** Returns the error message for a block device that could not be opened exclusively. */
  static String deviceInUseMessage(FileStatus device, String name) {
    List<String> uses = new ArrayList<>();
    for (Path mount : mounts(deviceNumber(device))) {
      uses.add("mounted at " + mount);
    }
    List<String> stackedDevices = holders(device);
    stackedDevices.forEach(holder -> uses.add("part of " + holder));
    uses.addAll(
        FileLockHolderFinder.find(PROC, device.inode()).stream()
            .map(h -> "in use by " + h.description())
            .toList());
    return "%s cannot be opened exclusively: %s; %s"
        .formatted(
            name,
            uses.isEmpty() ? "it is mounted or in use" : String.join(", ", uses),
            releaseAdvice(stackedDevices));
  }

  /**
   * Returns advice on how to release a block device.
   *
   * @param stackedDevices the block devices that are built on top of it
   */
  static String releaseAdvice(List<String> stackedDevices) {
    return stackedDevices.stream()
        .filter(holder -> holder.startsWith("md"))
        .findFirst()
        .map(array ->
            ("Linux has started the array; stop it there (mdadm --stop /dev/%s), and"
                    + " prevent automatic assembly with a line in /etc/mdadm/mdadm.conf: ARRAY"
                    + " <ignore> UUID=..., with the UUID that mirrorctl examine prints")
                .formatted(array))
        .orElse("release it first (lsblk shows what is using it)");
  }

  /** Returns the writable loop device whose backing file has the given path, if there is one. */
  static Optional<String> findLoopDevice(Path file) {
    String real;
    try {
      real = file.toRealPath().toString();
    } catch (IOException e) {
      return Optional.empty();
    }
    Path disks = Path.of("/sys/block");
    for (String disk : listNames(disks)) {
      if (disk.startsWith("loop")
          && readOrEmpty(disks.resolve(disk).resolve("loop/backing_file")).strip().equals(real)
          && readOrEmpty(disks.resolve(disk).resolve("ro")).strip().equals("0")) {
        return Optional.of("/dev/" + disk);
      }
    }
    return Optional.empty();
  }

  private static List<Path> mounts(String number) {
    try {
      return MountPoint.all().stream()
          .filter(mount -> mount.device().equals(number))
          .map(MountPoint::path)
          .toList();
    } catch (IOException e) {
      return List.of(); // /proc is not mounted.
    }
  }

  static List<String> listNames(Path directory) {
    List<String> names = new ArrayList<>();
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(directory)) {
      entries.forEach(entry -> names.add(entry.getFileName().toString()));
    } catch (IOException | DirectoryIteratorException e) {
      // Access is denied, or the process has just exited. Return the names listed so far.
    }
    return names;
  }

  static String readOrEmpty(Path file) {
    try {
      return Files.readString(file, StandardCharsets.ISO_8859_1);
    } catch (IOException e) {
      return "";
    }
  }
}
