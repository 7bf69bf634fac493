package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Flushes the kernel's cached data for one attached device to durable storage.
 *
 * <p>The syncs run in child processes, because a process that is blocked on the device that it
 * serves cannot be killed. They name their file systems wherever possible, because a sync of the
 * whole host would also wait for other arrays, which may be stalled.
 */
final class DeviceSyncer {
  private DeviceSyncer() {}

  /** Syncs a device, its partitions, the devices stacked on them, and all their file systems. */
  static void sync(Path device) throws IOException {
    if (!syncStack(device)) {
      ExternalProgramRunner.run("sync");
    }
  }

  /** Syncs from the top down. Returns false if a file system may exist that cannot be reached. */
  private static boolean syncStack(Path device) throws IOException {
    List<Path> above = new ArrayList<>(BlockDeviceBackend.withPartitions(device));
    if (!above.remove(device)) {
      return true; // The device has been removed.
    }
    above.addAll(BlockDeviceBackend.holders(device));
    boolean complete = true;
    for (Path upper : above) {
      complete &= syncStack(upper);
    }
    for (Path loop : BlockDeviceBackend.loopsOn(List.of(device))) {
      complete &= syncStack(loop);
    }
    Optional<Path> mount = findMount(device);
    if (mount.isPresent()) {
      // A process through which the mount was found may have exited.
      complete &=
          ExternalProgramRunner.runUnchecked("sync", "-f", mount.get().toString()).status() == 0;
    } else if (above.isEmpty()) {
      complete &= Files.exists(device) && DeviceUnmounter.exclusiveClaim(device).isEmpty();
    }
    if (Files.exists(device)) {
      ExternalProgramRunner.run("sync", device.toString());
    }
    return complete;
  }

  /** Returns a path to the file system on a device, even if only a container has mounted it. */
  private static Optional<Path> findMount(Path device) throws IOException {
    String numbers = Files.readString(BlockDeviceBackend.sysfsPath(device, "dev")).strip();
    Optional<Path> own =
        MountPoint.all().stream()
            .filter(mount -> mount.isOn(device, numbers))
            .map(MountPoint::path)
            .findFirst();
    if (own.isPresent() || DeviceUnmounter.exclusiveClaim(device).isEmpty()) {
      return own;
    }
    return ProcessHandle.allProcesses()
        .flatMap(process -> findMountOf(process, device, numbers).stream())
        .findFirst();
  }

  private static Optional<Path> findMountOf(ProcessHandle process, Path device, String numbers) {
    Path directory = Path.of("/proc", Long.toString(process.pid()));
    try {
      return MountPoint.read(directory.resolve("mountinfo")).stream()
          .filter(mount -> mount.isOn(device, numbers))
          .map(mount -> directory.resolve("root").resolve(Path.of("/").relativize(mount.path())))
          .findFirst();
    } catch (IOException e) {
      return Optional.empty(); // The process has exited.
    }
  }
}
