package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.function.BooleanSupplier;

/**
 * A hook that keeps client requests consistent with a resync. The hook is needed when checksums are
 * enabled, because any in-sync member can then be the source of a resync. While checksums are off,
 * the hook does not affect requests.
 */
public interface ClientIoResyncHook {
  /**
   * Returns whether a read must lock its range and call {@link #reconcile}. Both steps are needed
   * only while the range is waiting for a resync.
   */
  boolean awaitsResync(SectorRange range);

  /**
   * Returns whether an unlocked read may have seen an incomplete write. Such a read must be
   * repeated under the range lock.
   */
  boolean mayHaveSeenWrite(SectorRange range, BooleanSupplier hasWriteFailed);

  /**
   * Replaces the data in a read buffer with the data that all members will hold after the resync.
   */
  void reconcile(long offset, ByteBuffer data) throws IOException;
}
