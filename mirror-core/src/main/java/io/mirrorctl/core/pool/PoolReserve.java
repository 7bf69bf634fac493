package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.OpenDirectory;
import java.io.IOException;
import java.nio.file.Path;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * The reserve of a pool, which is a file that only occupies space. The file system in a volume must
 * write before it can trim, so the operator of a full pool deletes this file first. It is never
 * released automatically, because the writes that have filled the pool would take its space too.
 * Nodes and servers treat it as a foreign file.
 */
public final class PoolReserve {
  /** The name of the reserve in the pool's directory. */
  public static final String FILE_NAME = ".mirrorctl-reserve";

  private static final long MIB = 1 << 20;
  private static final long MAX_BYTES = 1024 * MIB;
  private static final int CAPACITY_PERCENT = 2;

  /** The reserve takes at most a quarter of the free space, so it does not refill a full pool. */
  private static final int FREE_SPACE_DIVISOR = 4;

  private PoolReserve() {}

  /** Returns whether {@link #restore} would allocate space. */
  public static boolean needsRestoring(Path path, UUID pool) throws IOException {
    try (OpenDirectory directory = OpenDirectory.open(path)) {
      return nextSize(directory, pool).isPresent();
    }
  }

  /**
   * Creates or enlarges the reserve, if the directory is the given pool and has enough free space.
   */
  public static void restore(Path path, UUID pool) throws IOException {
    try (OpenDirectory directory = OpenDirectory.open(path)) {
      directory.lock();
      OptionalLong bytes = nextSize(directory, pool);
      if (bytes.isEmpty()) {
        return;
      }
      if (directory.sizeOf(FILE_NAME).isEmpty()) {
        var _ = DirectoryPool.createFile(directory, FILE_NAME);
      }
      try (DirectoryFile file = directory.openFile(FILE_NAME)) {
        // The size is set last, so that an interrupted allocation is repeated.
        file.allocate(0, bytes.getAsLong());
        file.growTo(bytes.getAsLong());
        file.flush();
      }
      directory.flush();
    }
  }

  private static OptionalLong nextSize(OpenDirectory directory, UUID pool) throws IOException {
    if (PoolMarker.read(directory)
        .filter(marker -> marker.uuid().equals(pool) && !marker.retired())
        .isEmpty()) {
      return OptionalLong.empty();
    }
    OpenDirectory.Usage usage = directory.usage();
    long capacity = usage.usedBytes() + usage.usableBytes();
    long wanted = Math.min(MAX_BYTES, capacity / 100 * CAPACITY_PERCENT / MIB * MIB);
    long present =
        directory
            .sizeOf(FILE_NAME)
            .map(size -> Math.min(size.bytes(), size.allocatedBytes()))
            .orElse(0L);
    return present < wanted && wanted <= usage.usableBytes() / FREE_SPACE_DIVISOR
        ? OptionalLong.of(wanted)
        : OptionalLong.empty();
  }
}
