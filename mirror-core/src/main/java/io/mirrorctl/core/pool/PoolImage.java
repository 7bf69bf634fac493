package io.mirrorctl.core.pool;

import java.util.OptionalLong;

/**
 * A snapshot's image in the listing of a pool.
 *
 * @param temporary whether the snapshot is still being taken, so that the image cannot be used
 * @param path the path of the image on the pool's host
 * @param addedBytes what the image can retain beyond the previous one of its volume, if the pool
 *     knows it
 * @param damaged whether a reader has found damage in this copy, its manifest is missing, or one of
 *     its files is shorter than a block
 */
public record PoolImage(
    SnapshotId id,
    boolean temporary,
    long sizeBytes,
    String path,
    OptionalLong addedBytes,
    boolean damaged) {

  /** Creates the entry of an image that has not been measured. */
  public PoolImage(SnapshotId id, boolean temporary, long sizeBytes, String path) {
    this(id, temporary, sizeBytes, path, OptionalLong.empty(), false);
  }

  PoolImage withAddedBytes(OptionalLong bytes) {
    return new PoolImage(id, temporary, sizeBytes, path, bytes, damaged);
  }

  public PoolImage withDamaged(boolean value) {
    return new PoolImage(id, temporary, sizeBytes, path, addedBytes, value);
  }
}
