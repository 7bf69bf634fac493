package io.mirrorctl.node.daemon.disks;

import static io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver.list;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * Recognizes the block devices that depend on an attachment, which a search for members must not
 * read. A read of a stalled attachment cannot be interrupted, even by SIGKILL. The server could
 * then not exit, although the attachment may be waiting for that server's restart.
 *
 * <p>Threading: any thread. Never accesses a disk.
 *
 * @param dev the directory of the device files
 * @param sys the directory in which the kernel lists the block devices
 * @param attachments the directory in which each attachment has a link to its device
 * @param mounts the kernel's table of mounted file systems
 */
record AttachedDeviceDetector(Path dev, Path sys, Path attachments, Path mounts) {
  static final AttachedDeviceDetector HOST =
      new AttachedDeviceDetector(
          Path.of("/dev"),
          Path.of("/sys/class/block"),
          Path.of(
              System.getenv().getOrDefault("MIRRORCTL_RUNTIME_DIRECTORY", "/run/mirrorctl"),
              "attach"),
          MountPoint.OWN_TABLE);

  /** Matches the file behind an attachment's loop device, in any runtime directory or container. */
  private static final Pattern FUSE_FILE = Pattern.compile(".*/attach/[^/]+/disk");

  /** Returns whether a disk is an attachment's device, or is stacked on one. */
  boolean dependsOnAttachment(String disk) {
    return dependsOnAttachment(disk, new HashSet<>());
  }

  private boolean dependsOnAttachment(String disk, Set<Path> visited) {
    if (!disk.startsWith(dev + "/")) {
      return false;
    }
    Path device = realPath(Path.of(disk));
    if (!dev.equals(device.getParent()) || !visited.add(device)) {
      return false;
    }
    Path entry = sys.resolve(device.getFileName());
    String backingFile = read(entry.resolve("loop/backing_file")).strip();
    return FUSE_FILE.matcher(backingFile).matches()
        || isNbdAttachment(device)
        || disksBelow(entry, backingFile).stream()
            .anyMatch(lower -> dependsOnAttachment(lower, visited));
  }

  private boolean isNbdAttachment(Path device) {
    return device.getFileName().toString().startsWith("nbd")
        && list(attachments).stream()
            .anyMatch(attachment -> realPath(attachment.resolve("device")).equals(device));
  }

  private List<String> disksBelow(Path entry, String backingFile) {
    List<Path> entries = new ArrayList<>(list(entry.resolve("slaves")));
    if (Files.exists(entry.resolve("partition"))) {
      entries.add(realPath(entry.resolve("..")));
    }
    List<String> disks = new ArrayList<>();
    entries.forEach(lower -> disks.add(dev.resolve(lower.getFileName()).toString()));
    if (!backingFile.isEmpty()) {
      disks.add(backingFile);
      disks.addAll(sourcesOfMountsAbove(backingFile));
    }
    return disks;
  }

  private List<String> sourcesOfMountsAbove(String backingFile) {
    if (!backingFile.startsWith("/")) {
      return List.of();
    }
    // Unlike the mount table, sysfs does not escape a backslash.
    Path file = MountPoint.path(backingFile.replace("\\", "\\134"));
    try {
      return MountPoint.read(mounts).stream()
          .filter(mount -> mount.path().getNameCount() > 0 && file.startsWith(mount.path()))
          .map(MountPoint::source)
          .toList();
    } catch (IOException e) {
      return List.of(); // /proc is not mounted.
    }
  }

  private static Path realPath(Path path) {
    try {
      return path.toRealPath();
    } catch (IOException e) {
      return path; // A container has only a few of the device files.
    }
  }

  private static String read(Path file) {
    try {
      return Files.readString(file, ISO_8859_1);
    } catch (IOException e) {
      return ""; // The device has no such attribute.
    }
  }
}
