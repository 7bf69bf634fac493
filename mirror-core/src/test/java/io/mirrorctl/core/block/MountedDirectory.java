package io.mirrorctl.core.block;

import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.TestTimeout;
import java.io.Closeable;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import org.awaitility.Awaitility;

/** A file system that is mounted for a test. Requires root. */
public record MountedDirectory(Path path, LoopDevice loopDevice) implements Closeable {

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
    return existing(image, directory);
  }

  /** Mounts the file system that {@code image} already contains. */
  static MountedDirectory existing(Path image, Path directory) throws Exception {
    LoopDevice loop = LoopDevice.over(image, 512);
    HostCommands.run("mount", loop.path().toString(), directory.toString());
    return new MountedDirectory(directory, loop);
  }

  /** Mounts a tmpfs of 256 KiB, which a test can {@linkplain #fill fill} quickly. */
  public static MountedDirectory small(Path directory) throws Exception {
    return tmpfs(directory, "256k");
  }

  static MountedDirectory tmpfs(Path directory, String size) throws Exception {
    HostPrerequisites.requireRoot();
    HostCommands.run("mount", "-t", "tmpfs", "-o", "size=" + size, "none", directory.toString());
    return new MountedDirectory(directory, null);
  }

  /** Uses up all free space, as a growing log would. */
  public void fill() throws IOException {
    try (OutputStream log = Files.newOutputStream(path.resolve("log"), CREATE, APPEND)) {
      assertThatIOException()
          .isThrownBy(() -> {
            while (true) {
              log.write(new byte[4096]);
            }
          });
    }
    assertThat(Files.getFileStore(path).getUsableSpace()).isZero();
  }

  /** Frees the space that {@link #fill} used. */
  public void free() throws IOException {
    Files.delete(path.resolve("log"));
  }

  public void makeWritable() throws Exception {
    HostCommands.run("mount", "-o", "remount,rw", path.toString());
  }

  public void makeReadOnly() throws Exception {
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
