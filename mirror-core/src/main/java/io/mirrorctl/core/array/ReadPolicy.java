package io.mirrorctl.core.array;

/**
 * The policy that chooses the in-sync member for a read. Write-mostly members are read only if no
 * other member is available.
 *
 * <p>Every policy maintains invariant I10: a read never returns older data than an earlier read
 * did. The policies differ in what they need to know in order to give that guarantee. A block is
 * <em>settled</em> when it is identical on all in-sync members. A block cannot be settled while it
 * is being written, or while any of its chunks needs a resync.
 *
 * <p>Each policy has its own rule for choosing the source member of a resync. Changing the policy
 * of a dirty array can therefore make a resync roll back data that clients have already read. This
 * can happen if a cluster leaves an array dirty, and a single node or Linux then assembles it by
 * force. It can also happen if a cluster starts an array that Linux left dirty.
 */
public enum ReadPolicy {
  /**
   * The policy for an array that only one node uses. A node that has the array to itself knows
   * which blocks are settled (identical on all in-sync members). For a settled block, the member to
   * read from is chosen as in the {@link #CLUSTERED} policy. Blocks that may differ between members
   * are read from the in-sync member with the lowest role number. As in Linux, a resync also copies
   * from the in-sync member with the lowest role number. A read is repeated if a write started
   * while it was in flight.
   */
  LOCAL,
  /**
   * A policy like {@link #LOCAL}, except that blocks known to be identical on all members are read
   * round-robin. Alternating between members can be faster when a single client reads one region.
   */
  BALANCED,
  /**
   * The policy for an array that other nodes also write to. Each 1 MiB unit is always read from the
   * same member, on every node and after every restart. The member for each unit is chosen by
   * rendezvous hashing of the unit and the device UUID (decision 5). A resync copies each unit from
   * the same member that clients read it from.
   *
   * <p>A read waits for the chosen member even if that member is slow. Another node's write may
   * still be in flight, and may have reached a different member first. If a read returned the new
   * data from that member, a later read from the chosen member could return the old data again.
   */
  CLUSTERED
}
