package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;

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

  /** Returns whether {@link #restore} would try to allocate space. */
  public static boolean needsRestoring(Path path, UUID pool) throws IOException {
    try (OpenDirectory directory = OpenDirectory.open(path)) {
      OptionalLong bytes = nextSize(directory, pool);
      if (bytes.isEmpty()) {
        return false;
      }
      DirectoryPool files =
          PoolMarker.read(directory).flatMap(PoolMarker::cluster).isPresent()
              ? DirectoryPool.served(path, pool, Env.system())
              : DirectoryPool.standalone(path, pool, Env.system());
      return crossesNoLimit(files.storage(), bytes.getAsLong() - allocatedBytes(directory));
    }
  }

  /**
   * Creates or enlarges the reserve, if the directory is the given pool and has room for it. A file
   * system that cannot allocate space in advance gets none.
   */
  public static void restore(Path path, UUID pool) throws IOException {
    // The check can map all files, so it must not hold the lock.
    if (!needsRestoring(path, pool)) {
      return;
    }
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
      if (allocatedBytes(directory) < bytes.getAsLong()) {
        Files.deleteIfExists(directory.resolve(FILE_NAME));
      }
      directory.flush();
    }
  }

  private static long allocatedBytes(OpenDirectory directory) throws IOException {
    return directory.sizeOf(FILE_NAME).map(OpenDirectory.FileSize::allocatedBytes).orElse(0L);
  }

  /** Returns whether a foreign file of the given size would cause no new warning or refusal. */
  private static boolean crossesNoLimit(PoolStorage storage, long bytes) throws PoolException {
    PoolContents contents = storage.contents();
    PoolSpace before =
        contents.space(
            contents.reflinks() ? contents.imageBytes() : contents.allocatedBytes(),
            contents.imageBytes());
    if (contents.reflinks() && !acceptsPromises(withForeign(before, bytes))) {
      before =
          Sharing.UNKNOWN
              .remeasure(
                  storage,
                  contents.files(),
                  contents.stableImages(Optional.empty()),
                  new HashMap<>(),
                  new AtomicLong())
              .space(contents);
    }
    PoolSpace after = withForeign(before, bytes);
    return after.isNearlyFull() == before.isNearlyFull()
        && after.isFull() == before.isFull()
        && acceptsPromises(after) == acceptsPromises(before)
        && after.shortfallBytes() == 0;
  }

  private static boolean acceptsPromises(PoolSpace space) {
    return space.promisedBytes() <= space.promiseLimitBytes();
  }

  private static PoolSpace withForeign(PoolSpace space, long bytes) {
    return new PoolSpace(
        space.capacityBytes(),
        space.usedBytes() + bytes,
        Math.min(space.memberBytes(), space.usedBytes()),
        space.promisedBytes(),
        space.overcommit());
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
