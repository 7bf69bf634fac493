package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;

/**
 * The temporary files of one snapshot in one pool. All of them initially read as zeroes.
 *
 * <p>Threading: one thread at a time. The last call is either {@link #close} or {@link #discard}.
 */
public interface ImageStorage {
  /** Creates the files. */
  @FunctionalInterface
  interface Factory {
    ImageStorage create() throws IOException;
  }

  /** Returns the image, which has the size of the volume. */
  BlockDevice image();

  /** Returns the file of the manifest, which has {@link Manifest#fileBytes} bytes. */
  BlockDevice manifest();

  /** Returns a sparse file of the member's size, which receives a copy of its metadata. */
  BlockDevice scratch();

  /**
   * Returns how much of a range of the member, from its start, one call of {@link #cloneRange} can
   * clone without blocking the member for long. One piece is cloned in any case.
   */
  default long quickToClone(long memberOffset, long length) throws IOException {
    return 0;
  }

  /** Gives a range of the image the data that a range of the member has now. */
  void cloneRange(long memberOffset, long imageOffset, long length) throws IOException;

  /** Closes the files, and keeps the image and the manifest. */
  void close() throws IOException;

  /** Closes and removes the files. */
  void discard() throws IOException;
}
