package io.mirrorctl.core.format;

import java.util.UUID;

/**
 * The identity of the node that is using an array.
 *
 * @param ensemble an ID that is common to all nodes that are allowed to use the array together. For
 *     a cluster, the ID is a random number that is stored in ZooKeeper. A node that uses the array
 *     exclusively gets a new ID for each use
 * @param cluster the human-readable name of the cluster; empty for a node that uses the array
 *     exclusively
 * @param node the human-readable name of the node
 * @param incarnation the node's incarnation in its cluster, or 0 if there is no cluster
 */
public record ArrayOwnerIdentity(UUID ensemble, String cluster, String node, long incarnation) {

  /** Returns the identity of a node that shares the array with the other nodes of its cluster. */
  public static ArrayOwnerIdentity ofCluster(
      UUID ensemble, String cluster, String node, long incarnation) {
    return new ArrayOwnerIdentity(ensemble, cluster, node, incarnation);
  }

  /** Returns the identity of a node that uses the array exclusively. */
  public static ArrayOwnerIdentity exclusive(UUID useId, String node) {
    return new ArrayOwnerIdentity(useId, "", node, 0);
  }

  @Override
  public String toString() {
    return cluster.isEmpty()
        ? "node %s, which uses it outside any cluster".formatted(node)
        : "node %s of cluster %s".formatted(node, cluster);
  }
}
