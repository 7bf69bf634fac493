package io.mirrorctl.nbd;

import static com.google.common.base.Preconditions.checkArgument;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * The identity of an NBD client that belongs to a cluster. An identity denotes one incarnation of a
 * node.
 *
 * @param cluster the unique ID of the node's cluster
 * @param node the node's number, from 1 to 1024
 * @param incarnation the node's incarnation number, which increases whenever any node joins the
 *     cluster
 */
public record NodeIdentity(UUID cluster, int node, long incarnation) {
  /**
   * The size of an encoded identity: 16 bytes for the cluster UUID, 4 for the node number and 8 for
   * the incarnation.
   */
  public static final int BYTES = 28;

  private static final int MAX_NODE = 1024;

  public NodeIdentity {
    checkArgument(node >= 1 && node <= MAX_NODE, "node %s is not in 1..1024", node);
    checkArgument(incarnation >= 0, "incarnation %s is negative", incarnation);
  }

  public void writeTo(ByteBuffer out) {
    out.putLong(cluster.getMostSignificantBits()).putLong(cluster.getLeastSignificantBits());
    out.putInt(node).putLong(incarnation);
  }

  /** Returns the identity of another node in the same cluster. */
  public NodeIdentity peer(int otherNode, long otherIncarnation) {
    return new NodeIdentity(cluster, otherNode, otherIncarnation);
  }

  /**
   * Returns the identities of other nodes in the same cluster, given a map from node number to
   * incarnation.
   */
  public List<NodeIdentity> peers(Map<Integer, Long> others) {
    return others.entrySet().stream().map(e -> peer(e.getKey(), e.getValue())).toList();
  }

  @Override
  public String toString() {
    return "node %d (incarnation %d) of cluster %s".formatted(node, incarnation, cluster);
  }
}
