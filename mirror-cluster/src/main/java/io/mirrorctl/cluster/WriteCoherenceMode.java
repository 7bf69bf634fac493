package io.mirrorctl.cluster;

/**
 * The way in which requests from different nodes to the same block are serialized. All nodes of an
 * array must use the same mode.
 */
public enum WriteCoherenceMode {
  /**
   * The clients are responsible for serializing their requests, as they are with any shared disk.
   * If two nodes write a block concurrently, the members might hold different data for that block
   * until it is written again.
   */
  CLIENTS,
  /**
   * The nodes serialize their requests by locking ranges of the array. Each request takes effect at
   * some point between its submission and its completion. If two concurrent requests from the same
   * node overlap, they might be applied in a different order in each block. Moving a lock to
   * another node costs one or two ZooKeeper commits. A node that writes to a range acquires the
   * range's lock from the current holder. The lock also moves when a node reads a range that
   * another node has written.
   */
  RANGE_LOCKS
}
