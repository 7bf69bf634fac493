package io.mirrorctl.core.block;

import io.mirrorctl.core.TestTimeout;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import org.awaitility.Awaitility;

/** A file system that is mounted for a test. Requires root. */
record MountedDirectory(Path path, LoopDevice loopDevice) implements Closeable {

  /**
   * Mounts a file system that supports neither direct I/O, hole punching nor any other optional
   * feature.
   */
  static MountedDirectory ramfs(Path directory) throws Exception {
    HostPrerequisites.requireRoot();
    HostCommands.run("mount", "-t", "ramfs", "none", directory.toString());
    return new MountedDirectory(directory, null);
  }

  /** Mounts an ext4 file system on a loop device backed by the sparse file {@code image}. */
  static MountedDirectory ext4(Path image, Path directory) throws Exception {
    HostCommands.run("mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=0", image.toString());
    LoopDevice loop = LoopDevice.over(image, 512);
    HostCommands.run("mount", loop.path().toString(), directory.toString());
    return new MountedDirectory(directory, loop);
  }

  void makeReadOnly() throws Exception {
    HostCommands.run("mount", "-o", "remount,ro", path.toString());
  }

  @Override
  public void close() throws IOException {
    try {
      Awaitility.await("nothing is open in " + path)
          .atMost(TestTimeout.AFTER)
          .until(this::tryUnmount);
    } finally {
      if (loopDevice != null) {
        loopDevice.close();
      }
    }
  }

  /**
   * Tries to unmount the file system and returns whether that succeeded. It fails while the kernel
   * is still closing a file there.
   */
  private boolean tryUnmount() throws IOException {
    HostCommands.Result result = HostCommands.tryToRun("umount", path.toString());
    if (result.exitCode() != 0 && !result.output().contains("busy")) {
      throw new IOException(result.output());
    }
    return result.exitCode() == 0;
  }
}
