package io.mirrorctl.core.pool;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LoopDevice;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.awaitility.Awaitility;

/** A small file system on a loop device. Requires root. */
public final class MountedImage implements Closeable {
  private final LoopDevice loop;
  private final Path directory;
  private boolean mounted;

  private MountedImage(LoopDevice loop, Path directory) {
    this.loop = loop;
    this.directory = directory;
  }

  /** Formats an image in the given directory, and mounts it on a subdirectory. */
  public static MountedImage create(Path root, String type, int sectorBytes) throws IOException {
    return create(root, type, sectorBytes, 4096);
  }

  /** Works like {@link #create(Path, String, int)}, with the given file system block size. */
  public static MountedImage create(Path root, String type, int sectorBytes, int blockBytes)
      throws IOException {
    HostPrerequisites.requirePrograms("mkfs." + type, "xfs_io");
    Path image = root.resolve("image");
    HostCommands.run("truncate", "-s", type.equals("xfs") ? "300M" : "64M", image.toString());
    Path directory = Files.createDirectory(root.resolve("mount"));
    var disk = new MountedImage(LoopDevice.over(image, sectorBytes), directory);
    try {
      String device = disk.device().toString();
      if (type.equals("xfs")) {
        HostCommands.run("mkfs.xfs", "-q", "-b", "size=" + blockBytes, device);
      } else {
        HostCommands.run("mkfs.ext4", "-q", "-b", Integer.toString(blockBytes), device);
      }
      disk.mount();
      return disk;
    } catch (IOException e) {
      disk.close();
      throw e;
    }
  }

  public Path directory() {
    return directory;
  }

  public Path device() {
    return loop.path();
  }

  public void mount() throws IOException {
    HostCommands.run("mount", device().toString(), directory.toString());
    mounted = true;
  }

  /** Unmounts the file system, and waits until no other mount namespace has it either. */
  public void unmount() throws IOException {
    HostCommands.run("umount", "--lazy", directory.toString());
    mounted = false;
    Path name = device().getFileName();
    Awaitility.await("the file system is released")
        .atMost(TestTimeout.AFTER)
        .until(() ->
            Files.notExists(Path.of("/sys/fs/xfs").resolve(name))
                && Files.notExists(Path.of("/sys/fs/ext4").resolve(name)));
  }

  /** Stops the file system without writing back anything, as a power failure does. */
  public void crash() throws IOException {
    HostCommands.run("xfs_io", "-x", "-c", "shutdown", directory.toString());
  }

  /** Occupies all free space with a foreign file. */
  public void fill() throws IOException {
    HostCommands.run(
        "sh",
        "-c",
        """
        touch "$0"
        for step in 33554432 1048576 65536 4096; do
          while fallocate -o "$(stat -c %s "$0")" -l $step "$0" 2>/dev/null; do :; done
        done
        """,
        directory.resolve("foreign").toString());
  }

  @Override
  public void close() throws IOException {
    try (loop) {
      if (mounted) {
        unmount();
      }
    }
  }
}
