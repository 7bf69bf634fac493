package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;

/**
 * What is known about the use of an array without reading its data. The knowledge only saves reads,
 * so an implementation that is in doubt reports that the array may hold data.
 */
interface ArrayUsage extends BlankDiskScanner.AllocationMap, Closeable {
  /** The usage of an array about which nothing is known. */
  ArrayUsage UNKNOWN = new ArrayUsage() {};

  /** Returns whether there is proof that the array has never been written. */
  default boolean isNeverWritten() {
    return false;
  }

  @Override
  default List<Extent> extents(long offset, long length) {
    return List.of(new Extent(length, false, false));
  }

  @Override
  default void close() throws IOException {}
}
