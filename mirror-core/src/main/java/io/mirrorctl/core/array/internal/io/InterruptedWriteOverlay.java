package io.mirrorctl.core.array.internal.io;

import java.nio.ByteBuffer;

/**
 * An overlay that makes reads return the data of an interrupted atomic write, although that data
 * has not reached the members. A read-only array cannot complete an interrupted write, so it
 * overlays the write's data on the results of reads instead.
 */
public interface InterruptedWriteOverlay {
  /**
   * Copies the data of an interrupted atomic write over the result of a read that started at the
   * given offset. Only the data that overlaps the read is copied.
   */
  void applyTo(long at, ByteBuffer read);
}
