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
   * method may block, and any thread may call it.
   *
   * @param change is applied again if another node has changed the record concurrently
   */
  DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) throws IOException;
}
