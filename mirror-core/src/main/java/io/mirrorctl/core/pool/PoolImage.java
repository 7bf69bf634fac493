package io.mirrorctl.core.pool;

/**
 * A snapshot's image in the listing of a pool.
 *
 * @param temporary whether the snapshot is still being taken, so that the image cannot be used
 * @param path the path of the image on the pool's host
 */
public record PoolImage(SnapshotId id, boolean temporary, long sizeBytes, String path) {}
