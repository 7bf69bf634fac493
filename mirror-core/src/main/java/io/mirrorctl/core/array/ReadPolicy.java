package io.mirrorctl.core.array;

/**
 * The policy that chooses the in-sync member for a read. Write-mostly members are read only if no
 * other member can be.
 *
 * <p>Every policy maintains invariant I10: a read never returns older data than an earlier read
 * did. The policies differ in what they must know to guarantee that. A block is <em>settled</em>
 * when it is identical on all in-sync members, which means that none of its chunks needs a resync
 * and no write to it is in flight.
 *
 * <p>The policies resync from different source members. Data that clients have read may therefore
 * revert if several nodes leave an array dirty and a single node or Linux then assembles it by
 * force, or if Linux leaves it dirty and several nodes then share it.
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
   * by rendezvous hashing of the unit and the device UUID (decision 5). A resync copies from
   * exactly this member.
   *
   * <p>Reads wait for that member, however slow it is. Another member may hold data that a third
   * node is writing at that moment, and a later read would then return older data.
   */
  CLUSTERED
}
