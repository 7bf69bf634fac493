package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A mount of an attached device, described so that it can be repeated on the array's next device.
 *
 * @param partition the suffix of the partition, such as {@code p1}, or empty for the whole device
 * @param boundFrom the source of a bind mount
 */
public record SavedMount(
    String directory, String partition, String type, String options, Optional<String> boundFrom) {

  /**
   * Describes the mounts of a device and its partitions, the oldest first.
   *
   * @throws CommandException if a mount could not be repeated
   */
  static List<SavedMount> allOf(Path device) throws IOException {
    List<MountPoint> mounts = BlockDeviceBackend.mounts(device).reversed();
    List<SavedMount> saved = new ArrayList<>();
    for (MountPoint mount : mounts) {
      String partition = "";
      for (Path part : BlockDeviceBackend.withPartitions(device)) {
        if (BlockDeviceBackend.mounts(part).contains(mount)) {
          partition = part.toString().substring(device.toString().length());
        }
      }
      Optional<String> source = bindSource(mount, mounts.subList(0, saved.size()));
      // The options of a FUSE mount are those of the kernel, which its helper does not accept.
      boolean onlyFlags = source.isPresent() || mount.isFuseMount();
      saved.add(
          new SavedMount(
              mount.path().toString(),
              partition,
              mount.isFuseMount() ? "auto" : mount.type(),
              onlyFlags ? mount.flags() : withoutErrorStates(mount.options()) + "," + mount.flags(),
              source));
    }
    return saved;
  }

  /** A failed ext4 lists its state among its options, which a new mount rejects or repeats. */
  private static String withoutErrorStates(String options) {
    return options.replaceAll(",(emergency_ro|shutdown|abort)(?=,|$)", "");
  }

  private static Optional<String> bindSource(MountPoint mount, List<MountPoint> earlier)
      throws CommandException {
    Path root = MountPoint.path(mount.root());
    for (MountPoint other : earlier) {
      Path otherRoot = MountPoint.path(other.root());
      if (other.device().equals(mount.device()) && root.startsWith(otherRoot)) {
        return Optional.of(other.path().resolve(otherRoot.relativize(root)).toString());
      }
    }
    boolean isSubvolume = (mount.options() + ",").contains(",subvol=" + mount.root() + ",");
    if (root.getNameCount() > 0 && !isSubvolume) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s could not be mounted again, because it is a bind mount whose source is no longer mounted; unmount it first"
              .formatted(mount.path()));
    }
    return Optional.empty();
  }

  /** Repeats the mount on a device. */
  public void mount(Path device) throws IOException {
    if (boundFrom.isPresent()) {
      ExternalProgramRunner.run("mount", "-o", "bind," + options, boundFrom.get(), directory);
      return;
    }
    if (!partition.isEmpty()) {
      ExternalProgramRunner.run("partx", "-u", device.toString());
    }
    ExternalProgramRunner.run("mount", "-t", type, "-o", options, device + partition, directory);
  }
}
