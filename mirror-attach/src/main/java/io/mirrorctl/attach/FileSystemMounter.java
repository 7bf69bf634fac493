package io.mirrorctl.attach;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;

/** Mounts the file system of an attached device. */
public final class FileSystemMounter {
  /** The exit status of blkid when it recognizes nothing on the disk. */
  private static final int BLKID_NOTHING_FOUND = 2;

  private FileSystemMounter() {}

  /**
   * Mounts a device.
   *
   * @param options the mount options, in the format of {@code mount -o}; may be empty
   * @throws CommandException if the device contains no file system
   */
  public static void mount(String array, Path device, Path directory, String options)
      throws IOException {
    checkFileSystem(array, device.toString());
    ExternalProgramRunner.run(
        "mount",
        "-o",
        options.isEmpty() ? "defaults" : options,
        device.toString(),
        directory.toString());
  }

  /**
   * Verifies that the device contains a file system. The error message suggests creating a file
   * system only if blkid recognizes nothing on the device.
   */
  private static void checkFileSystem(String array, String disk) throws IOException {
    ExternalProgramRunner.ExitResult found =
        ExternalProgramRunner.runUnchecked("blkid", "-p", "-o", "export", disk);
    String reason;
    if (found.status() == BLKID_NOTHING_FOUND) {
      reason =
          "there is no file system on it that Linux recognizes; attach it without --at,"
              + " and check for partitions or a damaged file system. If the array is new, format"
              + " it with mkfs.ext4, which destroys any existing data";
    } else if (found.status() != 0) {
      reason =
          "blkid cannot tell what is on it (%s); attach it without --at, and inspect the device"
              .formatted(found.output().isEmpty() ? "status " + found.status() : found.output());
    } else if (found.output().lines().noneMatch(line -> line.startsWith("TYPE="))) {
      reason =
          "it has partitions, and no file system of its own; attach it without --at, run partx -a on its device, and mount one of them";
    } else {
      return;
    }
    throw new CommandException(ExitCode.FAILED, array + ": " + reason);
  }
}
