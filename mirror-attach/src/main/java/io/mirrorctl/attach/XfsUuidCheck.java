package io.mirrorctl.attach;

import com.google.common.base.Splitter;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Decides when to disable the check by which XFS refuses a UUID that is already mounted.
 *
 * <p>A clone has the UUID of its original. An array has only one exclusive attachment, so two
 * attachments with the same UUID are different arrays. Any other device, such as an iSCSI disk, may
 * lead to the same array, which a second mount would corrupt.
 */
public final class XfsUuidCheck {
  /** The type of the file system, as blkid and the mount table name it. */
  public static final String TYPE = "xfs";

  private static final Path INSTANCES = Path.of("/sys/fs/xfs");

  private XfsUuidCheck() {}

  /** Returns mount options, which may be empty, with the check disabled. */
  public static String disabledIn(String options) {
    if (isDisabledIn(options)) {
      return options;
    }
    return options.isEmpty() ? "nouuid" : options + ",nouuid";
  }

  public static boolean isDisabledIn(String options) {
    return Splitter.on(',').splitToList(options).contains("nouuid");
  }

  /**
   * Returns whether an attached device that has failed to mount may be tried without the check.
   *
   * @throws CommandException if its UUID is mounted from a device that is not an attachment
   */
  static boolean mayDisable(String array, Path device) throws IOException {
    Optional<String> uuid = uuidOf(device);
    if (uuid.isEmpty()) {
      return false;
    }
    List<Path> attached =
        AttachmentStateRecord.all().stream().flatMap(one -> one.device().stream()).toList();
    List<Path> mounted = mountedDevices();
    boolean allKnown = true;
    for (Path other : mounted.stream().filter(one -> !attached.contains(one)).toList()) {
      Optional<String> found = uuidOf(other);
      if (found.equals(uuid)) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s was not mounted, because an XFS file system with the same UUID is mounted from %2$s. If that device leads to the same array, a second mount would corrupt it. Unmount %2$s or, if it holds a separate copy, add -o nouuid"
                .formatted(array, other));
      }
      allKnown &= found.isPresent();
    }
    for (Path other : mounted) {
      // An attachment may be stalled, so it is read only if nothing else settles the question.
      if (attached.contains(other) && (allKnown || uuidOf(other).equals(uuid))) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the devices from which XFS is mounted. Unlike a mount table, sysfs covers containers.
   */
  private static List<Path> mountedDevices() throws IOException {
    if (!Files.isDirectory(INSTANCES)) {
      return List.of();
    }
    try (Stream<Path> entries = Files.list(INSTANCES)) {
      return entries
          .filter(entry -> Files.isDirectory(entry.resolve("log")))
          .map(entry -> Path.of("/dev").resolve(entry.getFileName()))
          .toList();
    }
  }

  /** Returns the UUID of the file system on a device, or empty if it cannot be read. */
  private static Optional<String> uuidOf(Path device) throws IOException {
    ExternalProgramRunner.ExitResult found =
        ExternalProgramRunner.query("blkid", "-p", "-s", "UUID", "-o", "value", device.toString());
    return Optional.of(found.output()).filter(uuid -> found.status() == 0 && !uuid.isEmpty());
  }
}
