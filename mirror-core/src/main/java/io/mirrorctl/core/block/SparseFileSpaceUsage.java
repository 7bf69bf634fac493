package io.mirrorctl.core.block;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The amount by which a sparse file can still grow, and the free space on its file system.
 *
 * @param fileSystem an ID of the file system that is unique across hosts and valid until its host
 *     reboots
 * @param unallocatedBytes the size of the file's holes
 * @param freeBytes the space that is available to unprivileged users
 */
public record SparseFileSpaceUsage(long fileSystem, long unallocatedBytes, long freeBytes) {
  private static final Path BOOT_ID = Path.of("/proc/sys/kernel/random/boot_id");

  /**
   * Measures how much an open file can still grow, and the free space on its file system. Returns
   * empty if the path no longer refers to the open file, or if the file system reports no size.
   */
  static Optional<SparseFileSpaceUsage> of(Path path, FileStatus opened) throws IOException {
    long host = Files.isReadable(BOOT_ID) ? Files.readString(BOOT_ID).hashCode() : 0;
    return FileStatus.find(path)
        .filter(now -> now.isSameFile(opened) && path.toFile().getTotalSpace() > 0)
        .map(now ->
            new SparseFileSpaceUsage(
                (host << 32) ^ now.fileSystem(),
                Math.max(0, now.sizeBytes() - now.allocatedBytes()),
                path.toFile().getUsableSpace()));
  }
}
