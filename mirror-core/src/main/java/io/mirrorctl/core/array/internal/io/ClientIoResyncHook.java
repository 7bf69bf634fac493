package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * A hook that keeps client requests consistent with a resync. A higher-level feature, such as
 * checksums, needs the hook if its resync may select any in-sync member as the source. When the
 * feature is off, the hook affects no request.
 */
public interface ClientIoResyncHook {
  /** Returns whether a read has to lock its range and call {@link #reconcile}. */
  boolean awaitsResync(SectorRange range);

  /** Returns whether a read that did not lock its range has to be repeated under the lock. */
  boolean mayHaveSeenWrite(SectorRange range, BooleanSupplier hasWriteFailed);

  /** Replaces the data of a read with the data that the resync will keep. */
  void reconcile(long offset, ByteBuffer data) throws IOException;

  /** Returns the blocks that {@link #verifyBeforeWrite} would read. This method does not wait. */
  List<SectorRange> partialBlocks(long offset, long length);

  /**
   * Verifies the blocks that a write covers only in part. The caller must not hold a range lock.
   */
  void verifyBeforeWrite(long offset, long length) throws IOException;
}
