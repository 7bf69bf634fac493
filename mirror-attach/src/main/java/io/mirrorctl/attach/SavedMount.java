package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import io.mirrorctl.node.host.ExternalProgramRunner.ProgramFailedException;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * A mount of an attached device, described so that it can be repeated on the array's next device,
 * which may hold other data.
 *
 * @param partition the suffix of the partition, such as {@code p1}, or empty for the whole device
 * @param type the type of file system to which the options belong
 * @param boundFrom the source of a bind mount
 */
public record SavedMount(
    String directory, String partition, String type, String options, Optional<String> boundFrom) {

  /**
   * Describes the mounts of a device and its partitions, the oldest first.
   *
   * @throws CommandException if a mount could not be repeated
   */
  static List<SavedMount> allOf(Path device, RequestedMounts requests) throws IOException {
    List<MountPoint> mounts = BlockDeviceBackend.mounts(device).reversed();
    List<SavedMount> saved = new ArrayList<>();
    for (MountPoint mount : mounts) {
      String partition = "";
      for (Path part : BlockDeviceBackend.withPartitions(device)) {
        if (BlockDeviceBackend.mounts(part).contains(mount)) {
          partition = part.toString().substring(device.toString().length());
        }
      }
      saved.add(of(mount, partition, mounts.subList(0, saved.size()), requests.find(mount)));
    }
    return saved;
  }

  /** Describes a mount by its request if that is known, and otherwise by the mount table. */
  static SavedMount of(
      MountPoint mount,
      String partition,
      List<MountPoint> earlier,
      Optional<RequestedMounts.Entry> request)
      throws CommandException {
    Optional<String> source = bindSource(mount, earlier);
    String type = mount.type();
    String options;
    if (source.isPresent()) {
      options = mount.flags();
    } else if (request.isPresent()) {
      type = request.get().type();
      options = request.get().options();
    } else if (mount.isFuseMount()) {
      // The options of a FUSE mount are those of the kernel, which its helper does not accept.
      type = "auto";
      options = mount.flags();
    } else {
      options =
          MountOptions.settingsOf(mount)
              + (MountOptions.isSubvolume(mount) ? ",subvol=" + rootOf(mount) : "");
    }
    return new SavedMount(mount.path().toString(), partition, type, options, source);
  }

  private static Path rootOf(MountPoint mount) {
    return MountPoint.path(MountOptions.rootOf(mount));
  }

  private static Optional<String> bindSource(MountPoint mount, List<MountPoint> earlier)
      throws CommandException {
    Path root = rootOf(mount);
    for (MountPoint other : earlier) {
      Path otherRoot = rootOf(other);
      if (other.device().equals(mount.device()) && root.startsWith(otherRoot)) {
        return Optional.of(other.path().resolve(otherRoot.relativize(root)).toString());
      }
    }
    if (root.getNameCount() > 0 && !MountOptions.isSubvolume(mount)) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s could not be mounted again, because it is a bind mount whose source is no longer mounted; unmount it first"
              .formatted(mount.path()));
    }
    return Optional.empty();
  }

  /** Returns whether this mount can be repeated only after the one at another directory. */
  public boolean needs(Path other) {
    return Path.of(directory).startsWith(other)
        || boundFrom.filter(source -> Path.of(source).startsWith(other)).isPresent();
  }

  /**
   * Repeats the mount on the device of an attachment.
   *
   * @param notes receives the options that a file system of another type has rejected
   */
  public void mount(AttachmentStateRecord attached, Consumer<String> notes) throws IOException {
    mount(attached, RequestedMounts.of(attached.name()), notes);
  }

  void mount(AttachmentStateRecord attached, RequestedMounts requests, Consumer<String> notes)
      throws IOException {
    if (boundFrom.isPresent()) {
      ExternalProgramRunner.run("mount", "-o", "bind," + options, boundFrom.get(), directory);
      return;
    }
    Path device = attached.device().orElseThrow();
    if (!partition.isEmpty()) {
      ExternalProgramRunner.run("partx", "-u", device.toString());
    }
    Path source = Path.of(device + partition);
    // Release 0.6 has saved both the name and the ID.
    String wanted = MountOptions.preferringSubvolumeName(options);
    try {
      FileSystemMounter.mountAs(attached.name(), type, wanted, source, Path.of(directory));
    } catch (ProgramFailedException e) {
      String found =
          FileSystemMounter.typeOf(source).filter(one -> !one.equals(type)).orElseThrow(() -> e);
      mountOtherType(attached, found, wanted, source, notes);
    }
    // Even options that did not apply are kept, because undoing the rollback needs them again.
    requests.remember(device, Path.of(directory), type, wanted);
  }

  private void mountOtherType(
      AttachmentStateRecord attached,
      String found,
      String wanted,
      Path source,
      Consumer<String> notes)
      throws IOException {
    if (attached.shared() && !FileSystemMounter.isClusterType(found)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the attachment is shared, but now holds %s, which is corrupted if two hosts mount it"
              .formatted(found));
    }
    try {
      FileSystemMounter.mountAs(attached.name(), found, wanted, source, Path.of(directory));
    } catch (ProgramFailedException e) {
      String omitted = MountOptions.specific(wanted);
      if (omitted.isEmpty()) {
        throw e;
      }
      FileSystemMounter.mountAs(
          attached.name(), found, MountOptions.generic(wanted), source, Path.of(directory));
      notes.accept(
          "%s now holds %s, so it is mounted without these options of %s: %s"
              .formatted(directory, found, type, omitted));
    }
  }
}
