package io.mirrorctl.core.readd;

import java.io.IOException;
import java.util.function.UnaryOperator;

/**
 * The storage for the {@link DiskFailureRecord} of one array, shared by all nodes that use the
 * array.
 */
@FunctionalInterface
public interface DiskFailureRecordStore {
  /**
   * Changes the record atomically and returns the result. An unchanged record is not written. This
   * method can block, and is safe to call from any thread.
   *
   * @param change the change to apply; it is applied again if another node has changed the record
   *     concurrently
   */
  DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) throws IOException;
}
