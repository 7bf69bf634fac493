package io.mirrorctl.core.array;

import io.mirrorctl.core.env.Api;

/**
 * The policy that chooses the in-sync member for a read. Write-mostly members are read only if no
 * other member is available.
 *
 * <p>Every policy guarantees that a read never returns older data than an earlier read did
 * (invariant I10 in docs/reference/invariants.md). The one exception is an interrupted,
 * unacknowledged write, which can disappear if a member fails or is replaced before the resync.
 * Each policy relies on different information to provide the guarantee. A block is <em>settled</em>
 * when it is identical on all in-sync members. A block cannot be settled while it is being written,
 * or while any of its chunks needs a resync.
 *
 * <p>Each policy has its own rule for choosing the source member of a resync. Changing the policy
 * of a dirty array can therefore make a resync roll back data that clients have already read. Such
 * a rollback can happen if a standalone node or Linux force-assembles an array that a cluster has
 * left dirty. A rollback can also happen if a cluster starts an array that Linux left dirty.
 */
@Api
public enum ReadPolicy {
  /**
   * The policy for an array that only one node uses. A node that has the array to itself knows
   * which blocks are settled (identical on all in-sync members). For a settled block, the member to
   * read from is chosen as in the {@link #CLUSTERED} policy. Blocks that might differ between
   * members are read from the in-sync member with the lowest role number. As in Linux, a resync
   * also copies from the in-sync member with the lowest role number. A read is repeated if a write
   * started while the read was in flight.
   */
  LOCAL,
  /**
   * A policy like {@link #LOCAL}, except that blocks known to be identical on all members are read
   * round-robin. Alternating between members can be faster when a single client reads one region.
   */
  BALANCED,
  /**
   * The policy for an array that other nodes also write to. The array is divided into units of 1
   * MiB. Each unit is always read from the same member, on every node and after every restart
   * (decision 5 in docs/decisions.md). The member for each unit is chosen by rendezvous hashing of
   * the unit and the device UUID. A resync copies each unit from the same member that clients read
   * it from.
   *
   * <p>A read waits for the chosen member even if that member is slow. Reading from another member
   * would be unsafe, because a write from another node might still be in flight and might have
   * reached only that other member. A read from that member would return the new data, and a later
   * read from the chosen member could still return the old data.
   */
  CLUSTERED
}
