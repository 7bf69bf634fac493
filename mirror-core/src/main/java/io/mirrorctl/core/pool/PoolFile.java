package io.mirrorctl.core.pool;

import java.util.OptionalLong;

/**
 * A member file in the listing of a pool.
 *
 * @param sizeBytes the size, which can be 0 after an interrupted {@link Pool#create}
 * @param allocatedBytes the storage that the file occupies
 * @param snapshotBytes about what a snapshot of the member would add now, if the pool knows it
 */
public record PoolFile(
    MemberFileName name, long sizeBytes, long allocatedBytes, OptionalLong snapshotBytes) {

  /** Creates the entry of a file that has not been measured. */
  public PoolFile(MemberFileName name, long sizeBytes, long allocatedBytes) {
    this(name, sizeBytes, allocatedBytes, OptionalLong.empty());
  }

  PoolFile withSnapshotBytes(OptionalLong bytes) {
    return new PoolFile(name, sizeBytes, allocatedBytes, bytes);
  }
}
