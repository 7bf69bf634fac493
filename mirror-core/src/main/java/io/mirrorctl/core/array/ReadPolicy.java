package io.mirrorctl.core.array;

/**
 * The policy that chooses the in-sync member for a read. Write-mostly members are read only if no
 * other member is available.
 *
 * <p>Every policy maintains invariant I10: a read never returns older data than an earlier read
 * did. The policies differ in the information that they need to maintain the invariant. A block is
 * <em>settled</em> when it is identical on all in-sync members, which means that none of its chunks
 * needs a resync and no write to it is in flight.
 *
 * <p>The policies resync from different source members, so data that clients have read may revert
 * in two cases. In the first case, several nodes leave an array dirty, and a single node or Linux
 * then assembles it by force. In the second case, Linux leaves the array dirty, and several nodes
 * then share it.
 */
public enum ReadPolicy {
  /**
   * The policy for an array that only one node uses. The only user of an array knows which blocks
   * are settled (identical on all in-sync members). Settled blocks are read as with {@link
   * #CLUSTERED}. Unsettled blocks are read from the in-sync member with the lowest role number.
   * That member is also the source of a resync, as in Linux. A read is repeated if a write started
   * during the read.
   */
  LOCAL,
  /**
   * A policy like {@link #LOCAL}, except that reads of settled blocks rotate among the members.
   * Rotation can be faster for a single client that reads one region.
   */
  BALANCED,
  /**
   * The policy for an array that other nodes also write to. Each 1 MiB unit is always read from the
   * same member, on every node and after every restart. Units are distributed over the members by
   * rendezvous hashing of the unit and the device UUID (decision 5). A resync copies each unit from
   * the member that serves the unit's reads.
   *
   * <p>A read waits for the chosen member even if that member is slow. A different member might
   * return data that another node is still writing, and a later read would then return older data.
   */
  CLUSTERED
}
