package io.mirrorctl.attach;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Unmounts the file systems of an attached device.
 *
 * <p>A frozen file system (see {@code fsfreeze(8)}) outlives its last mount. It would keep the
 * device busy and have no mount point at which to thaw it, so it is thawed first.
 *
 * <p>{@code umount} acts on whichever mount is visible at a path, and a lazy unmount also removes
 * the mounts beneath that path. A mount is therefore left in place while another file system is
 * mounted over it or inside it.
 *
 * @param notes receives a message for each file system that is thawed or left mounted
 */
record DeviceUnmounter(String array, Path disk, Consumer<String> notes) {
  /** The directory, among the attachment's files, at which a file system is mounted to thaw it. */
  static final String THAW_DIRECTORY = "thaw";

  /**
   * Checks for the obstacles to {@link #unmount} that can be found without changing anything. A
   * detach that is refused here neither ends a freeze nor removes only some of the mounts. It does
   * cancel a trim.
   *
   * @throws CommandException if a file system is in use
   */
  void checkUnused(Env env) throws IOException {
    List<MountPoint> mounts = BlockDeviceBackend.mounts(disk);
    FileSystemTrimmer.cancel(mounts, () -> AttachmentStateRecord.isServing(array), env);
    for (MountPoint mount : mounts) {
      checkUnobstructed(mount, mounts);
      Optional<String> user = OpenFileProcessFinder.describeFirstUserOfMount(mount.path());
      if (user.isPresent()) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s. If it cannot be stopped, the file system may be frozen; run fsfreeze --unfreeze %s"
                .formatted(
                    openFilesMessage(user.get(), mount),
                    ShellQuoter.quote(mount.path().toString())));
      }
    }
  }

  /**
   * Thaws and unmounts all file systems on the device.
   *
   * @throws CommandException if a process is using a file system on the device, or the device
   *     itself
   */
  void unmount(Env env) throws IOException {
    try (var _ = FileSystemProbe.suspend(array, env)) {
      unmountAll(env);
    }
  }

  private void unmountAll(Env env) throws IOException {
    List<MountPoint> mounts = BlockDeviceBackend.mounts(disk);
    boolean hasFuseMount = mounts.stream().anyMatch(MountPoint::isFuseMount);
    if (!hasFuseMount) {
      awaitDeviceClosed(env);
    }
    for (MountPoint mount : mounts) {
      // An earlier unmount may have propagated to this mount.
      if (MountPoint.all().contains(mount)) {
        checkUnobstructed(mount, List.of());
        thaw(mount);
        FileSystemTrimmer.cancel(List.of(mount), () -> AttachmentStateRecord.isServing(array), env);
        unmount(mount);
      }
    }
    if (hasFuseMount) {
      awaitDeviceClosed(env);
    }
    thawUnmounted();
    Optional<DeviceException> claim = exclusiveClaim(disk);
    if (claim.isPresent()) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s: %s"
              .formatted(
                  array, OpenFileProcessFinder.busyReason(disk).orElse(claim.get().getMessage())),
          claim.get());
    }
    List<Path> loops = BlockDeviceBackend.loopsOn(BlockDeviceBackend.withPartitions(disk));
    if (!loops.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "%1$s: the loop device %2$s uses %3$s; stop its users, and run losetup --detach %2$s"
              .formatted(array, loops.getFirst(), disk));
    }
  }

  private void unmount(MountPoint mount) throws IOException {
    try {
      ExternalProgramRunner.run("umount", mount.path().toString());
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          OpenFileProcessFinder.describeFirstUser(List.of(mount.path()))
              .map(user -> openFilesMessage(user, mount))
              .orElse(array + ": " + e.getMessage()),
          e);
    }
  }

  /** Thaws and unmounts the file systems of a failed device, even if they are in use. */
  void unmountLazily() throws IOException {
    thawUnmounted();
    for (MountPoint mount : BlockDeviceBackend.mounts(disk)) {
      List<MountPoint> all = MountPoint.all();
      if (all.contains(mount)) {
        Optional<MountPoint> obstacle = mount.obstacles(all).stream().findFirst();
        if (obstacle.isPresent()) {
          notes.accept(
              "%s stays mounted, because another file system is mounted at %s; unmount both"
                  .formatted(mount.path(), obstacle.get().path()));
        } else {
          thaw(mount);
          ExternalProgramRunner.run("umount", "--lazy", mount.path().toString());
        }
      }
    }
  }

  private void checkUnobstructed(MountPoint mount, List<MountPoint> ignored) throws IOException {
    for (MountPoint obstacle : mount.obstacles(MountPoint.all())) {
      if (!ignored.contains(obstacle)) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s: %s cannot be unmounted, because another file system (%s) is mounted at %s; unmount that first"
                .formatted(array, mount.path(), obstacle.source(), obstacle.path()));
      }
    }
  }

  private String openFilesMessage(String user, MountPoint mount) {
    return "%s: %s has files open in %s; stop it first".formatted(array, user, mount.path());
  }

  /** Thaws the mounted file systems, except where another file system is in the way. */
  void thawMounted() throws IOException {
    for (MountPoint mount : BlockDeviceBackend.mounts(disk)) {
      if (mount.obstacles(MountPoint.all()).isEmpty()) {
        thaw(mount);
      }
    }
  }

  private void thaw(MountPoint mount) throws IOException {
    // A FUSE file system cannot be frozen, and opening it could block.
    if (!mount.isFuseMount() && thaw(mount.path())) {
      notes.accept("thawed the frozen file system at " + mount.path());
    }
  }

  /** Thaws a file system, and returns whether it was frozen. */
  private static boolean thaw(Path directory) throws IOException {
    return ExternalProgramRunner.exists("fsfreeze")
        && succeeds("fsfreeze", "--unfreeze", directory.toString());
  }

  /**
   * Thaws the file systems that another program has unmounted while they were frozen, as systemd
   * does at shutdown. Mounting such a file system again makes the existing instance reachable.
   */
  private void thawUnmounted() throws IOException {
    for (Path part : BlockDeviceBackend.withPartitions(disk)) {
      Optional<String> type = activeFileSystemType(part);
      if (type.isEmpty()
          || !BlockDeviceBackend.mounts(part).isEmpty()
          || OpenFileProcessFinder.busyReason(part).isPresent()) {
        continue;
      }
      Path directory =
          PrivateFiles.createDirectories(
              AttachmentStateRecord.directory(array).resolve(THAW_DIRECTORY));
      // The kernel accepts only the mode that the existing instance has.
      for (String mode : List.of("ro", "rw")) {
        if (succeeds(
            "mount", "-t", type.get(), "-o", mode, part.toString(), directory.toString())) {
          if (thaw(directory)) {
            notes.accept("thawed the frozen file system on %s".formatted(part));
          }
          ExternalProgramRunner.run("umount", "--lazy", directory.toString());
          break;
        }
      }
    }
  }

  /** Returns the type of the file system that is active on a device, if sysfs lists one. */
  private static Optional<String> activeFileSystemType(Path part) throws IOException {
    String name = part.getFileName().toString();
    for (String type : List.of("ext4", "xfs", "f2fs")) {
      if (Files.exists(Path.of("/sys/fs", type, name))) {
        return Optional.of(type);
      }
    }
    Path btrfs = Path.of("/sys/fs/btrfs");
    if (!Files.isDirectory(btrfs)) {
      return Optional.empty();
    }
    try (Stream<Path> instances = Files.list(btrfs)) {
      return instances.anyMatch(one -> Files.exists(one.resolve("devices").resolve(name)))
          ? Optional.of("btrfs")
          : Optional.empty();
    }
  }

  private static boolean succeeds(String... command) throws IOException {
    return ExternalProgramRunner.runUnchecked(command).status() == 0;
  }

  private void awaitDeviceClosed(Env env) throws IOException {
    List<Path> parts = BlockDeviceBackend.withPartitions(disk);
    OpenFileProcessFinder.awaitClosed(array, parts, OpenFileProcessFinder.findUsers(parts), env);
  }

  /**
   * Tries to open a device exclusively, and returns the error if a file system or a driver has
   * claimed it.
   */
  static Optional<DeviceException> exclusiveClaim(Path disk) throws IOException {
    try {
      FileDevice.open(disk, new DeviceAccess.Exclusive()).close();
      return Optional.empty();
    } catch (DeviceException e) {
      return e.failure() == IoFailure.BUSY ? Optional.of(e) : Optional.empty();
    }
  }
}
