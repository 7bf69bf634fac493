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
   * Locks on ranges of the array serialize the requests of all nodes. Each request takes effect
   * between its start and its response. If one node issues two overlapping multi-block requests,
   * their order may differ from block to block. Moving a lock to another node costs one or two
   * ZooKeeper commits. A range lock moves when a node other than its holder writes to the range.
   * The lock also moves when a node reads a range that another node has written.
   */
  RANGE_LOCKS
}
