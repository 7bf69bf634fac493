package io.mirrorctl.core.array;

/**
 * The policy that chooses the in-sync member for a read. Write-mostly members are read only if no
 * other member is available.
 *
 * <p>Every policy maintains invariant I10: a read never returns older data than an earlier read
 * did. Each policy needs different information to maintain invariant I10. A block is
 * <em>settled</em> when it is identical on all in-sync members. No chunk of a settled block needs a
 * resync, and no write to the block is in flight.
 *
 * <p>Each policy has its own rule for choosing the source member of a resync. Data that clients
 * have already read may therefore revert to an older version in two cases. Data may revert if a
 * single node or Linux force-assembles an array that several nodes left dirty. Data may also revert
 * if several nodes share an array that Linux left dirty.
 */
public enum ReadPolicy {
  /**
   * The policy for an array that only one node uses. A node that has the array to itself knows
   * which blocks are settled (identical on all in-sync members). Settled blocks are read as with
   * {@link #CLUSTERED}. Blocks that may differ between members are read from the in-sync member
   * with the lowest role number. As in Linux, a resync also copies from the in-sync member with the
   * lowest role number. A read is repeated if a write started during the read.
   */
  LOCAL,
  /**
   * A policy like {@link #LOCAL}, except that reads of settled blocks rotate among the members.
   * Rotation can be faster for a single client that reads one region.
   */
  BALANCED,
  /**
   * The policy for an array that other nodes also write to. Each 1 MiB unit is always read from the
   * same member, on every node and after every restart. The member for each unit is chosen by
   * rendezvous hashing of the unit and the device UUID (decision 5). A resync copies each unit from
   * the member that serves the unit's reads.
   *
   * <p>A read waits for the chosen member even if that member is slow. Switching members could
   * expose a write that another node still has in flight. A later read from the usual member could
   * then return the older data.
   */
  CLUSTERED
}
