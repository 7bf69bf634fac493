package io.mirrorctl.core.pool;

/**
 * A member file in the listing of a pool.
 *
 * @param sizeBytes the size, which can be 0 after an interrupted {@link Pool#create}
 * @param allocatedBytes the storage that the file occupies
 */
public record PoolFile(MemberFileName name, long sizeBytes, long allocatedBytes) {}
