package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * A hook that keeps client requests consistent with a resync. Some features, such as checksums, let
 * a resync copy from any in-sync member and therefore need this hook. If the feature that uses the
 * hook is off, the hook does not affect requests.
 */
public interface ClientIoResyncHook {
  /** Returns whether a read has to lock its range and call {@link #reconcile}. */
  boolean awaitsResync(SectorRange range);

  /** Returns whether an unlocked read must be repeated under the range lock. */
  boolean mayHaveSeenWrite(SectorRange range, BooleanSupplier hasWriteFailed);

  /** Replaces the data in a read buffer with the version that will survive the resync. */
  void reconcile(long offset, ByteBuffer data) throws IOException;

  /** Returns the blocks that {@link #verifyBeforeWrite} would read. This method does not wait. */
  List<SectorRange> partialBlocks(long offset, long length);

  /**
   * Verifies the blocks that a write covers only in part. The caller must not hold a range lock.
   */
  void verifyBeforeWrite(long offset, long length) throws IOException;
}
