package io.mirrorctl.core.array.internal.io;

import java.nio.ByteBuffer;

/**
 * Data that reads have to return although it is not on the members. A read-only array uses an
 * overlay for interrupted writes that it cannot complete.
 */
public interface InterruptedWriteOverlay {
  /** Copies the overlapping part of this data into the buffer of a read at the given offset. */
  void showIn(long at, ByteBuffer read);
}
