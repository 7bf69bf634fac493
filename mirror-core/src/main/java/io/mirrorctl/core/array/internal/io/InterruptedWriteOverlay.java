package io.mirrorctl.core.array.internal.io;

import java.nio.ByteBuffer;

/**
 * An overlay of data that is not on the members but that reads must return. A read-only array uses
 * an overlay for interrupted writes that the array cannot complete.
 */
public interface InterruptedWriteOverlay {
  /**
   * Copies overlay data into the buffer of a read that starts at the given offset. Only the data
   * that overlaps the read is copied.
   */
  void showIn(long at, ByteBuffer read);
}
