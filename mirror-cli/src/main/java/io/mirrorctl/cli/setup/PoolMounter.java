package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.PoolSuccession;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;

/**
 * Mounts and unmounts the disk of a pool. With systemd, it does so through the pool's unit, because
 * the services have mount namespaces of their own.
 */
record PoolMounter(HostSystem host, HostPools.Entry pool) {
  private static final Duration TIMEOUT = Duration.ofMinutes(1);

  boolean isMounted() throws IOException {
    // The directory itself cannot be examined after a shutdown.
    Path directory = Path.of(pool.directory());
    Path parent = directory.resolveSibling(".");
    return Files.exists(parent)
        && MountPoint.exists(parent.toRealPath().resolve(directory.getFileName()));
  }

  /** Returns whether the file system is mounted, but fails every request. */
  boolean hasShutDown() throws IOException {
    return OpenDirectory.failsWithIoError(Path.of(pool.directory(), PoolMarker.FILE_NAME))
        && isMounted();
  }

  /** Returns whether the disk that this pool has replaced is mounted in its place. */
  boolean showsPredecessor() {
    try {
      return PoolMarker.read(Path.of(pool.directory()))
          .filter(marker -> PoolSuccession.hasReplaced(pool.uuid(), marker.uuid()))
          .isPresent();
    } catch (IOException _) {
      return false; // A file system that has shut down is unmounted anyway.
    }
  }

  /** Mounts the pool, unless another disk has taken the name of its disk. */
  void mount() throws IOException {
    String source = pool.mountSource().orElseThrow();
    if (!PoolPreparer.hasDisk(pool)
        || !new PoolDisk(host, Path.of(source)).findPool().equals(Optional.of(pool.uuid()))) {
      throw new IOException("its disk is not at " + source);
    }
    if (host.runsSystemd()) {
      // This mode never cancels a shutdown of the host.
      host.systemd().runWithin(TIMEOUT, "start", "--job-mode=fail", pool.mountUnit().orElseThrow());
    } else {
      host.run(
          "mount",
          "-t",
          "xfs",
          "-o",
          HostConfigFileGenerator.MOUNT_OPTIONS,
          source,
          pool.directory());
    }
  }

  /** Unmounts the pool, which fails while a program uses it. */
  void unmount() throws IOException {
    if (host.runsSystemd()) {
      // An operator may have made the calling service depend on the mount.
      host.systemd()
          .runWithin(
              TIMEOUT, "stop", "--job-mode=ignore-dependencies", pool.mountUnit().orElseThrow());
    } else {
      host.run("umount", "--no-canonicalize", pool.directory());
    }
  }

  /** Frees the directory of a dead pool, even if a program still uses its file system. */
  void detach() throws IOException {
    while (isMounted()) {
      try {
        var _ = host.query("umount", "--lazy", "--no-canonicalize", pool.directory());
      } catch (IOException e) {
        // On a disk that hangs, the program blocks after it has freed the directory.
        if (isMounted()) {
          throw e;
        }
      }
    }
  }
}
