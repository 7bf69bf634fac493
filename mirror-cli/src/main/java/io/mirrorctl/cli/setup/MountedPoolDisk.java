package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The file system of a pool whose disk {@code setup} has formatted, at the pool's directory. */
record MountedPoolDisk(HostSystem host, MountPoint mount) {
  /** XFS leaves a smaller remainder of its disk unused. */
  private static final long MIN_GROWTH_BYTES = 16 << 20;

  private static final Pattern GEOMETRY =
      Pattern.compile("(?m)^data\\s*=\\s*bsize=(\\d+)\\s+blocks=(\\d+)");

  /**
   * Returns empty for a pool in the operator's directory, and unless the pool's own disk is
   * mounted.
   */
  static Optional<MountedPoolDisk> find(HostSystem host, HostPools.Entry pool) throws IOException {
    if (pool.disk().isEmpty() || !Files.isDirectory(Path.of(pool.directory()))) {
      return Optional.empty();
    }
    Path directory = Path.of(pool.directory()).toRealPath();
    List<MountPoint> all = MountPoint.all();
    for (MountPoint mount : all) {
      if (mount.path().equals(directory)
          && mount.type().equals("xfs")
          && mount.obstacles(all).stream().noneMatch(other -> directory.startsWith(other.path()))
          && new PoolDisk(host, Path.of(mount.source()))
              .findPool()
              .equals(Optional.of(pool.uuid()))) {
        return Optional.of(new MountedPoolDisk(host, mount));
      }
    }
    return Optional.empty();
  }

  /** Returns whether the disk is larger than its file system. */
  boolean canGrow() throws IOException {
    // The superblock on the disk lags behind a mounted file system.
    Matcher geometry = GEOMETRY.matcher(host.query("xfs_growfs", "-n", mount.path().toString()));
    if (!geometry.find()) {
      throw new IOException("xfs_growfs has not printed the size of the file system");
    }
    long bytes = Long.parseLong(geometry.group(1)) * Long.parseLong(geometry.group(2));
    try (FileChannel disk = FileChannel.open(Path.of(mount.source()))) {
      return disk.size() - bytes >= MIN_GROWTH_BYTES;
    }
  }

  /** Extends the file system to the end of its disk, which needs no free space. */
  void grow() throws IOException {
    host.run("xfs_growfs", "-d", mount.path().toString());
  }
}
