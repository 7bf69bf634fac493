package io.mirrorctl.attach;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/** Mounts the file system of an attached device. */
public final class FileSystemMounter {
  /** The exit status of blkid when it recognizes nothing on the disk. */
  private static final int BLKID_NOTHING_FOUND = 2;

  /**
   * The file systems that several hosts can mount at the same time, as {@code mount -t} lists them.
   */
  public static final String CLUSTER_TYPES = "ocfs2,gfs2";

  private static final String TYPE_KEY = "TYPE=";

  private FileSystemMounter() {}

  /**
   * Mounts a device at the mount point of a request.
   *
   * @throws CommandException if the device contains no file system, or if the attachment is shared
   *     and the file system is not a cluster file system
   */
  static void mount(BlockDeviceAttachment.Request request, Path device) throws IOException {
    mount(request, device, request.mountPoint().orElseThrow());
  }

  /** Mounts a device at the given directory, with the other settings of a request. */
  public static void mount(BlockDeviceAttachment.Request request, Path device, Path directory)
      throws IOException {
    boolean shared = request.sharing().isPresent();
    if (shared) {
      // udev has probably read the device, and another host may have written to it since.
      ExternalProgramRunner.run("blockdev", "--flushbufs", device.toString());
    }
    String type = probe(request.array(), device.toString(), shared);
    if (shared && !isClusterType(type)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was not mounted, because it holds %s, which is not a cluster file system and is corrupted if two hosts mount it. --shared --at accepts only OCFS2 and GFS2. To mount it on one host at a time, omit --shared, or use --failover"
              .formatted(request.array(), type));
    }
    String options = request.mountOptions();
    if (SnapshotName.isSnapshot(request.array())) {
      mountSnapshot(request.array(), type, orDefaults(options), device, directory);
      return;
    }
    mountAs(request.array(), shared ? CLUSTER_TYPES : "auto", type, options, device, directory);
    RequestedMounts.of(request.array()).remember(device, directory, type, options);
  }

  /** Mounts a device of an array as the given type. The options may be empty. */
  static void mountAs(String array, String type, String options, Path device, Path directory)
      throws IOException {
    mountAs(array, type, type, options, device, directory);
  }

  private static void mountAs(
      String array, String allowedTypes, String type, String options, Path device, Path directory)
      throws IOException {
    try {
      runMount(allowedTypes, orDefaults(options), device, directory);
    } catch (ExternalProgramRunner.ProgramFailedException e) {
      // The first attempt keeps the check, because only then does XFS also refuse later duplicates.
      if (!type.equals(XfsUuidCheck.TYPE)
          || XfsUuidCheck.isDisabledIn(options)
          || !XfsUuidCheck.mayDisable(array, device)) {
        throw e;
      }
      runMount(type, XfsUuidCheck.disabledIn(orDefaults(options)), device, directory);
    }
  }

  private static String orDefaults(String options) {
    return options.isEmpty() ? "defaults" : options;
  }

  private static void mountSnapshot(
      String name, String type, String options, Path device, Path directory) throws IOException {
    if (isClusterType(type)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was not mounted, because it holds %s, which would share its cluster locks with the volume; attach it without --at, and mount the device with local locking"
              .formatted(name, type));
    }
    if (type.equals(BtrfsIdentity.TYPE)) {
      BtrfsIdentity.separate(device);
    }
    // With the check, the snapshot would also keep its volume from being mounted later.
    String all = type.equals(XfsUuidCheck.TYPE) ? XfsUuidCheck.disabledIn(options) : options;
    try {
      runMount("auto", all + ",ro,nosuid,nodev", device, directory);
    } catch (ExternalProgramRunner.ProgramFailedException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s was not mounted: %s; check the mount options, and the node's log for damage or a full overlay. To inspect the device, attach the snapshot without --at"
              .formatted(name, e.getMessage()),
          e);
    }
  }

  static boolean isClusterType(String type) {
    return List.of(CLUSTER_TYPES.split(",", -1)).contains(type);
  }

  private static void runMount(String types, String options, Path device, Path directory)
      throws IOException {
    ExternalProgramRunner.run(
        "mount", "-t", types, "-o", options, device.toString(), directory.toString());
  }

  /** Returns the type of the device's file system, if blkid can tell it. */
  public static Optional<String> typeOf(Path device) throws IOException {
    ExternalProgramRunner.ExitResult found =
        ExternalProgramRunner.runUnchecked(
            "blkid", "-p", "-s", "TYPE", "-o", "value", device.toString());
    return Optional.of(found.output()).filter(type -> found.status() == 0 && !type.isEmpty());
  }

  /**
   * Returns the type of the device's file system. The error message suggests creating a file system
   * only if blkid recognizes nothing on the device.
   */
  private static String probe(String array, String disk, boolean shared) throws IOException {
    ExternalProgramRunner.ExitResult found =
        ExternalProgramRunner.runUnchecked("blkid", "-p", "-o", "export", disk);
    Optional<String> type =
        found.output().lines().filter(line -> line.startsWith(TYPE_KEY)).findFirst();
    String reason;
    if (found.status() == BLKID_NOTHING_FOUND && SnapshotName.isSnapshot(array)) {
      reason =
          "there is no file system on it that Linux recognizes; attach it without --at, and inspect the device";
    } else if (found.status() == BLKID_NOTHING_FOUND) {
      reason =
          "there is no file system on it that Linux recognizes; attach it without --at,"
              + " and check for partitions or a damaged file system. If the array is new, format"
              + " it with %s, which destroys any existing data"
                  .formatted(shared ? "mkfs.ocfs2" : "mkfs.ext4");
    } else if (found.status() != 0) {
      reason =
          "blkid cannot tell what is on it (%s); attach it without --at, and inspect the device"
              .formatted(found.output().isEmpty() ? "status " + found.status() : found.output());
    } else if (type.isEmpty()) {
      reason =
          "it has partitions, and no file system of its own; attach it without --at, run partx -a on its device, and mount one of them";
    } else {
      return type.get().substring(TYPE_KEY.length());
    }
    throw new CommandException(ExitCode.FAILED, array + ": " + reason);
  }
}
