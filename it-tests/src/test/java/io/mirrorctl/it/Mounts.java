package io.mirrorctl.it;

import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** The kernel's list of mounts. */
final class Mounts {
  private Mounts() {}

  /**
   * Returns the command that runs this script in a separate mount namespace. The namespace first
   * drops its copies of the tests' mounts, because they would keep the devices of other tests in
   * use.
   */
  static List<String> shellInNewNamespace(String script) {
    String drop = "awk '$2 ~ /junit/ { print $2 }' /proc/mounts | xargs -r umount -lq; ";
    return List.of("unshare", "--mount", "sh", "-c", drop + script);
  }

  static boolean isMountPoint(Path path) {
    try {
      return MountPoint.exists(path.toAbsolutePath().normalize());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Unmounts a path, even if its server has exited. Does nothing if the path is not mounted. */
  static void detach(Path path) {
    if (isMountPoint(path)) {
      Tool.of("umount", "--lazy", path).run();
    }
  }

  /** Unmounts a file system, and waits until no new mount namespace holds it if it is ext4. */
  static void unmount(Path path, Path device) {
    Tool.of("umount", path).run();
    ClusterNodes.eventually(
        "the file system is released",
        () -> Files.notExists(Path.of("/sys/fs/ext4").resolve(device.toRealPath().getFileName())));
  }
}
