package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.Map;
import java.util.UUID;

/**
 * The key by which one life of a node is registered with a disk (docs/reference/formats.md). No two
 * lives have the same, so that what is done about an earlier one does not strike a later one.
 *
 * @param cluster 19 bits of its id, which distinguish its keys from those of others
 * @param node its number, 1 to 1024
 * @param incarnation which life of it, 32 bits
 * @param busy whether it is just putting somebody out, or leaving
 * @param guards whether a node was fenced that may still be running
 */
public record ReservationKey(
    int cluster, int node, long incarnation, boolean busy, boolean guards) {
  private static final int CLUSTER_AT = 45;
  private static final int NODE_AT = 34;
  private static final long GUARDS = 1L << 33;
  private static final long BUSY = 1L << 32;
  private static final int HIGHEST_NODE = 1024;
  private static final long INCARNATIONS = 0xffff_ffffL;

  public ReservationKey {
    checkArgument(node >= 1 && node <= HIGHEST_NODE, "node %s is not in 1..1024", node);
    checkArgument(incarnation >= 0 && incarnation <= INCARNATIONS, "incarnation %s", incarnation);
  }

  /** That of a life of a node. */
  public static ReservationKey of(UUID cluster, int node, long incarnation) {
    long id = cluster.getMostSignificantBits() ^ cluster.getLeastSignificantBits();
    return new ReservationKey((int) (id >>> CLUSTER_AT), node, incarnation, false, false);
  }

  /** As disks know it; never 0, which stands for none. */
  long number() {
    return (long) cluster << CLUSTER_AT
        | (long) node << NODE_AT
        | (guards ? GUARDS : 0)
        | (busy ? BUSY : 0)
        | incarnation;
  }

  /** Whether a key on a disk is of a node of the same cluster. */
  boolean isKin(long number) {
    int other = nodeOf(number);
    return number >>> CLUSTER_AT == cluster && other >= 1 && other <= HIGHEST_NODE;
  }

  /** The key of this number, which is of the same cluster. */
  ReservationKey kin(long number) {
    return new ReservationKey(
        cluster,
        nodeOf(number),
        number & INCARNATIONS,
        (number & BUSY) != 0,
        (number & GUARDS) != 0);
  }

  private static int nodeOf(long number) {
    return (int) (number >>> NODE_AT) & 0x7ff;
  }

  ReservationKey busy(boolean now) {
    return new ReservationKey(cluster, node, incarnation, now, guards);
  }

  ReservationKey guarding() {
    return new ReservationKey(cluster, node, incarnation, busy, true);
  }

  /**
   * Whether it is of one of these lives.
   *
   * @param last numbers of nodes, each with the last incarnation that is meant
   */
  boolean isUpTo(Map<Integer, Long> last) {
    return incarnation <= last.getOrDefault(node, -1L);
  }

  @Override
  public String toString() {
    return "0x%016x of node %d (incarnation %d)".formatted(number(), node, incarnation);
  }
}
