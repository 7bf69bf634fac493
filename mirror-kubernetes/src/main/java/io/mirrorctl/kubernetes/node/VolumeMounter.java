package io.mirrorctl.kubernetes.node;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.FileSystemMounter;
import io.mirrorctl.cli.attach.AttachNodeList;
import io.mirrorctl.cli.attach.BlankDeviceFormatter;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** The mounts of the Node service. A file system is made only on a device that is blank. */
final class VolumeMounter {
  private VolumeMounter() {}

  /**
   * Returns the path of a request as the mount table shows it. The last part is not examined,
   * because a stalled or failed file system may be mounted there.
   */
  static Path path(String field, String text) throws IOException {
    if (!CsiCalls.required(field, text).startsWith("/") || text.indexOf('\0') >= 0) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the %s \"%s\" is not an absolute path; specify one",
          field,
          text);
    }
    Path path = Path.of(text).normalize();
    Path parent = path.getParent();
    if (parent == null) {
      throw refusal(Status.INVALID_ARGUMENT, "the %s is /; specify a directory of its own", field);
    }
    return Files.isDirectory(parent) ? parent.toRealPath().resolve(path.getFileName()) : path;
  }

  /** Mounts a volume's file system at its staging directory. */
  static void stage(
      AttachmentStateRecord attachment, AttachNodeList nodes, VolumeAccess access, Path directory)
      throws IOException {
    Path device = attachment.device().orElseThrow();
    String type = access.fileSystem().orElseThrow();
    Optional<String> existing = FileSystemMounter.typeOf(device);
    if (existing.isPresent() && !existing.get().equals(type)) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "%s holds %s instead of %s, and was not formatted; use a PersistentVolume or a StorageClass with the right fsType, or volumeMode: Block",
          attachment.name(),
          existing.get(),
          type);
    }
    if (existing.isEmpty() && access.isReadOnly()) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "%s has no file system, and a read-only volume is not formatted; mount it writable first",
          attachment.name());
    }
    if (existing.isEmpty()) {
      var log = new PrintWriter(System.err, true, System.err.charset());
      new BlankDeviceFormatter(type)
          .apply(attachment, nodes, new Console(log, log, ReportFormat.TEXT, false, false));
    }
    List<String> options = new ArrayList<>(List.of("defaults"));
    options.addAll(access.mountFlags());
    if (access.isReadOnly()) {
      options.add("ro");
    }
    if (type.equals("xfs")) {
      // A restored volume has the UUID of its original, and so has a failed mount that is in use.
      options.add("nouuid");
    }
    requireUnused(directory);
    var _ = Files.createDirectories(directory);
    mount("-t", type, "-o", String.join(",", options), device.toString(), directory.toString());
  }

  /** Makes a staged directory or a raw device appear at the path of a pod. */
  static void publish(Path source, Path target, boolean isRaw, boolean readOnly)
      throws IOException {
    requireUnused(target);
    var _ = Files.createDirectories(isRaw ? target.getParent() : target);
    if (isRaw && !Files.exists(target, LinkOption.NOFOLLOW_LINKS)) {
      var _ = Files.createFile(target);
    }
    mount("-o", readOnly ? "bind,ro" : "bind", source.toString(), target.toString());
  }

  private static void requireUnused(Path path) throws IOException {
    if (MountPoint.exists(path)) {
      throw refusal(
          Status.ALREADY_EXISTS, "something else is mounted at %s; unmount it first", path);
    }
  }

  private static void mount(String... arguments) throws IOException {
    List<String> command = new ArrayList<>(List.of("mount"));
    command.addAll(List.of(arguments));
    var _ = ExternalProgramRunner.run(command.toArray(String[]::new));
  }

  /** Returns whether the topmost mount at a path is read-only. */
  static boolean isReadOnly(Path path) throws IOException {
    return MountPoint.all().reversed().stream()
        .filter(mount -> mount.path().equals(path))
        .findFirst()
        .filter(mount -> mount.flags().startsWith("ro"))
        .isPresent();
  }

  /** Removes all mounts at a path, without accessing their file systems. */
  static void unmount(Path path) throws IOException {
    while (MountPoint.exists(path)) {
      var _ = ExternalProgramRunner.run("umount", "--no-canonicalize", path.toString());
    }
  }
}
