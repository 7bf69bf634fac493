package io.mirrorctl.core.pool;

import java.util.List;
import io.mirrorctl.core.block.MappedExtent;

/** The file system of a pool, as a {@link SpaceLedger} examines it. Any thread may use it. */
public interface PoolStorage {
  /** Returns the name of the pool in messages. */
  String name();

  PoolContents contents() throws PoolException;

  /**
   * Returns the next extents of a file that end after an offset, or an empty list if there is none.
   *
   * @throws PoolException with {@link PoolException.Reason#NO_SUCH_FILE} if the file is missing
   */
  List<MappedExtent> map(String file, long offset) throws PoolException;
}
