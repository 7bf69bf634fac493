package io.mirrorctl.core.array;

/**
 * Which in-sync member a read goes to. Write-mostly members are read only when no other can be.
 *
 * <p>Every policy keeps invariant I10, that a read never returns something older than an earlier
 * read did: they differ in what they must know for it. A block is <em>settled</em> when the in-sync
 * members hold the same there: no chunk of it is needed, and no write of it is under way.
 *
 * <p>The policies make members equal from different sources. So data that clients have read may go
 * back if several nodes leave an array dirty, and one node or Linux then takes it by force; or if
 * Linux leaves it dirty, and several nodes share it then.
 */
public enum ReadPolicy {
  /**
   * For an array that one node has for itself and so knows what is settled. Settled blocks are read
   * as with {@link #CLUSTERED}; others from the first in-sync member by role, which is also the
   * source of a resync, as it is for Linux. What was read while a write began is read again.
   */
  LOCAL,
  /**
   * As {@link #LOCAL}, but reads of settled blocks take turns among the members, which can be
   * faster for one client that reads one place.
   */
  BALANCED,
  /**
   * For an array that others write too: each unit of 1 MiB is read from one member, the same on
   * every node and after every restart, spread over the members by rendezvous hashing of unit and
   * device UUID (decision 5). Resync copies from exactly this member.
   *
   * <p>Reads wait for it, however slow it is: another member may hold what a third node is writing
   * just then, and a later read would return older data.
   */
  CLUSTERED
}
