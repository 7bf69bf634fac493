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
   * The policy for an array that one node uses exclusively, so that the node knows which blocks are
   * settled. Settled blocks are read as with {@link #CLUSTERED}. Other blocks are read from the
   * first in-sync member by role, which is also the source of a resync, as in Linux. A read during
   * which a write began is repeated.
   */
  LOCAL,
  /**
   * Like {@link #LOCAL}, but reads of settled blocks rotate among the members, which can be faster
   * for a single client that reads one region.
   */
  BALANCED,
  /**
   * The policy for an array that other nodes also write. Each 1 MiB unit is read from one member,
   * which is the same on every node and after every restart. Units are distributed over the members
   * by rendezvous hashing of the unit and the device UUID (decision 5). A resync copies each unit
   * from the member that serves its reads.
   *
   * <p>Reads wait for the chosen member, however slow it is. A different member might return data
   * that another node is still writing, and a later read would then return older data.
   */
  CLUSTERED
}
