package io.mirrorctl.attach;

import com.google.common.base.Splitter;
import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * A file system on an attached device or on one of its partitions.
 *
 * @param mount a mount through which the file system can be reached
 */
record MountedFileSystem(MountPoint mount, boolean onPartition) {

  /**
   * Lists the file systems of a device once each, without accessing them. A mount that another one
   * hides does not count.
   */
  static List<MountedFileSystem> on(Path device) throws IOException {
    String numbers = Files.readString(BlockDeviceBackend.sysfsPath(device, "dev")).strip();
    List<MountPoint> all = MountPoint.all();
    Map<String, MountedFileSystem> found = new LinkedHashMap<>();
    for (MountPoint mount : BlockDeviceBackend.mounts(device).reversed()) {
      if (mount.obstacles(all).stream().noneMatch(other -> mount.path().startsWith(other.path()))) {
        found.putIfAbsent(
            mount.device(), new MountedFileSystem(mount, !mount.isOn(device, numbers)));
      }
    }
    return List.copyOf(found.values());
  }

  boolean isReadOnly() {
    // After an error, newer kernels leave ext4 marked as rw.
    return Splitter.on(',')
        .splitToStream(mount.options())
        .anyMatch(option -> option.equals("ro") || option.equals("emergency_ro"));
  }

  boolean isResizable() {
    return !onPartition && List.of("ext3", "ext4", XfsUuidCheck.TYPE).contains(mount.type());
  }
}
