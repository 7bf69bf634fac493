package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.Map;
import java.util.UUID;

/**
 * The persistent reservation key that a node registers with a disk (docs/reference/formats.md). A
 * node gets a new key each time it joins the cluster, so fencing an earlier incarnation does not
 * affect a later one.
 *
 * @param cluster 19 bits of the cluster's ID, which distinguish its keys from those of other
 *     clusters
 * @param node the node's number, from 1 to 1024
 * @param incarnation the node's incarnation number, in 32 bits
 * @param busy whether the node is currently fencing another node, or unregistering
 * @param guards whether a node that may still be running has been fenced
 */
public record ReservationKey(
    int cluster, int node, long incarnation, boolean busy, boolean guards) {
  private static final int CLUSTER_SHIFT = 45;
  private static final int NODE_SHIFT = 34;
  private static final long GUARDS_FLAG = 1L << 33;
  private static final long BUSY_FLAG = 1L << 32;
  private static final int MAX_NODE = 1024;
  private static final long INCARNATION_MASK = 0xffff_ffffL;

  public ReservationKey {
    checkArgument(node >= 1 && node <= MAX_NODE, "node %s is not in 1..1024", node);
    checkArgument(
        incarnation >= 0 && incarnation <= INCARNATION_MASK,
        "incarnation %s is out of range",
        incarnation);
  }

  /** Returns the key for the given incarnation of a node. */
  public static ReservationKey of(UUID cluster, int node, long incarnation) {
    long id = cluster.getMostSignificantBits() ^ cluster.getLeastSignificantBits();
    return new ReservationKey((int) (id >>> CLUSTER_SHIFT), node, incarnation, false, false);
  }

  /**
   * Returns the key as the disk stores it. The result is never 0, because 0 means that no key is
   * registered.
   */
  long encode() {
    return (long) cluster << CLUSTER_SHIFT
        | (long) node << NODE_SHIFT
        | (guards ? GUARDS_FLAG : 0)
        | (busy ? BUSY_FLAG : 0)
        | incarnation;
  }

  /** Returns whether a key on a disk belongs to the same cluster as this key. */
  boolean isSameCluster(long number) {
    int other = nodeOf(number);
    return number >>> CLUSTER_SHIFT == cluster && other >= 1 && other <= MAX_NODE;
  }

  /** Decodes a key that belongs to the same cluster as this key. */
  ReservationKey decodePeerKey(long number) {
    return new ReservationKey(
        cluster,
        nodeOf(number),
        number & INCARNATION_MASK,
        (number & BUSY_FLAG) != 0,
        (number & GUARDS_FLAG) != 0);
  }

  private static int nodeOf(long number) {
    return (int) (number >>> NODE_SHIFT) & 0x7ff;
  }

  ReservationKey busy(boolean now) {
    return new ReservationKey(cluster, node, incarnation, now, guards);
  }

  ReservationKey withGuardsFlag() {
    return new ReservationKey(cluster, node, incarnation, busy, true);
  }

  /**
   * Returns whether this key belongs to one of the given nodes, in the given incarnation or an
   * earlier one.
   *
   * @param victims a map from node number to the last incarnation that matches
   */
  boolean matchesVictim(Map<Integer, Long> victims) {
    return incarnation <= victims.getOrDefault(node, -1L);
  }

  @Override
  public String toString() {
    return "0x%016x of node %d (incarnation %d)".formatted(encode(), node, incarnation);
  }
}
