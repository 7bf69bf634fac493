package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.MappedExtent;
import java.util.List;

/** The file system of a pool, as a {@link SpaceLedger} examines it. Any thread may use it. */
public interface PoolStorage {
  /** Returns the name of the pool in messages. */
  String name();

  PoolContents contents() throws PoolException;

  /**
   * Waits until removed files have been freed, if the file system does that in the background.
   *
   * @param surplus whether to also release the storage of members that no extent map shows
   */
  default void reclaim(boolean surplus) throws PoolException {}

  /**
   * Returns the next extents of a file that end after an offset, or an empty list if there is none.
   *
   * @throws PoolException with {@link PoolException.Reason#NO_SUCH_FILE} if the file is missing
   */
  List<MappedExtent> map(String file, long offset) throws PoolException;
}
