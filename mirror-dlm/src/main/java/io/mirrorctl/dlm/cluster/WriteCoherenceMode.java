package io.mirrorctl.dlm.cluster;

/**
 * The way in which requests from different nodes to the same block are serialized. All nodes of an
 * array must use the same mode.
 */
public enum WriteCoherenceMode {
  /**
   * The clients serialize their requests, as on any shared disk. If two nodes write a block
   * concurrently, the members may differ there until the block is written again.
   */
  CLIENTS,
  /**
   * The nodes serialize their requests by locking ranges of the array. Each request takes effect
   * between its start and its response. If two concurrent requests from the same node overlap,
   * their order may differ from block to block. Moving a lock to another node costs one or two
   * ZooKeeper commits. A node that writes to a range takes the range's lock over from its current
   * holder. A node also takes the lock over when it reads a range that another node has written.
   */
  RANGE_LOCKS
}
