package io.mirrorctl.it;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/**
 * An NBD export used as a local disk. nbdfuse exposes the export as a file, a loop device turns the
 * file into a disk, and the disk holds an ext4 file system. Requires root.
 */
public final class NbdMount implements AutoCloseable {
  private final Path directory;
  private final Path mountPoint;
  private final Path disk;
  private final Background nbdfuse;
  private final SectorLoopDevice loop;

  private NbdMount(Path directory, Background nbdfuse, Path disk) {
    this.directory = directory;
    this.nbdfuse = nbdfuse;
    this.disk = disk;
    this.mountPoint = directory.resolve("fs");
    this.loop = SectorLoopDevice.attach(disk);
  }

  /**
   * Connects to an export.
   *
   * @param directory the directory for the mount points and the nbdfuse log; this method creates it
   */
  public static NbdMount connect(String uri, Path directory) {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("nbdfuse", "fusermount3", "losetup", "mkfs.ext4", "e2fsck");
    Path disk = directory.resolve("disk");
    try {
      Files.createDirectory(directory);
      Files.createFile(disk);
      Files.createDirectory(directory.resolve("fs"));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    var nbdfuse =
        Background.start(
            List.of("nbdfuse", disk.toString(), uri), directory.resolve("nbdfuse.log"));
    try {
      nbdfuse.await("mount on " + disk, () -> Mounts.isMountPoint(disk) && Files.size(disk) > 0);
      return new NbdMount(directory, nbdfuse, disk);
    } catch (AssertionError e) {
      nbdfuse.kill();
      Mounts.detach(disk);
      throw e;
    }
  }

  /** Returns the block device of the export. */
  public Path device() {
    return loop.path();
  }

  /** Returns the mount point of the file system. */
  public Path root() {
    return mountPoint;
  }

  /** Creates an ext4 file system, destroying any existing data. */
  public NbdMount format() {
    Tool.of("mkfs.ext4", "-q", "-F", "-E", "nodiscard", device()).run();
    return this;
  }

  /** Mounts the file system, which replays its journal. */
  public NbdMount mount() {
    Tool.of("mount", "-t", "ext4", device(), mountPoint).run();
    return this;
  }

  /** Mounts the file system, which must need no repair, without writing anything. */
  public NbdMount mountReadOnly() {
    Tool.of("mount", "-t", "ext4", "-o", "ro,noload", device(), mountPoint).run();
    return this;
  }

  public void unmount() {
    Mounts.unmount(mountPoint, device());
  }

  /** Fails unless the file system, which must be unmounted, is free of errors. */
  public void check() {
    Tool.of("e2fsck", "-f", "-n", device()).run();
  }

  /** Returns the directory of this mount, which contains the nbdfuse log. */
  public Path directory() {
    return directory;
  }

  /** Unmounts and disconnects, even if the server has exited. */
  @Override
  public void close() {
    if (Mounts.isMountPoint(mountPoint)) {
      Tool.of("umount", mountPoint).runUnchecked();
      Mounts.detach(mountPoint);
    }
    try {
      loop.close();
    } finally {
      nbdfuse.close();
      Mounts.detach(disk);
    }
  }
}
