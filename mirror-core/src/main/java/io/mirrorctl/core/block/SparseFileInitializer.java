package io.mirrorctl.core.block;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.channels.FileChannel;
import java.nio.file.Path;

/** Prepares a new file for use as a disk. */
public final class SparseFileInitializer {
  private SparseFileInitializer() {}

  /**
   * Sets the size of an empty file without allocating space, and makes its directory entry durable.
   */
  public static void initialize(Path path, long sizeBytes) throws IOException {
    try (var file = new RandomAccessFile(path.toFile(), "rw");
        var directory = FileChannel.open(path.toAbsolutePath().getParent())) {
      file.setLength(sizeBytes);
      directory.force(true);
    }
  }
}
