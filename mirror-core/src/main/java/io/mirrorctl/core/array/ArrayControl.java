package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;

/**
 * The operations that the cluster layer invokes on an array on this node, usually in response to a
 * message from another node.
 *
 * <p>Threading: {@link #halt}, {@link #expect}, {@link #diskWithOutstandingRequests} and {@link
 * #mayChange} may be called from any thread at any time. Unless documented otherwise, the other
 * methods are called one at a time, in the order in which the corresponding messages arrived. Any
 * method can block on this node's own I/O. Only {@link #adopt} is allowed to wait for anything
 * else.
 */
public interface ArrayControl {

  /**
   * Checks whether this node already has access to a disk that another node is adding or re-adding.
   * The disk will receive the given member number. Returns true if this node can reach the disk.
   *
   * @throws IOException if this node has the disk but cannot apply the change; the message gives
   *     the reason
   */
  boolean reach(int number, UUID device) throws IOException;

  /**
   * Prepares for a disk that another node is about to add as a member. The disk becomes a member on
   * this node when {@link #settle} finds that the other node has added it. The array owns the
   * device once this method returns.
   *
   * @param disk the open device
   * @throws IOException if the device is not the expected disk
   */
  void attach(int number, UUID device, BlockDevice disk) throws IOException;

  /**
   * Returns the name of a disk that could still be modified by outstanding requests from this node.
   * This method also works after the array has been closed, because closing does not wait for
   * failed disks.
   */
  Optional<String> diskWithOutstandingRequests();

  /**
   * Returns whether an outstanding request could still modify the given disk. If the disk is not a
   * member on this node, the result is true whenever any request is outstanding.
   */
  boolean mayChange(UUID device);

  /**
   * Prepares for a member removal that another node has started. This node releases the member
   * later, in {@link #settle}.
   *
   * @throws IOException if the member is in use on this node
   */
  void prepareRemoval(int number) throws IOException;

  /**
   * Prepares for a resize that another node has requested. A later call to {@link #settle} applies
   * the resize. Writes beyond the new end of the array do not start until the resize is applied or
   * {@link #withdraw withdrawn}.
   *
   * @return the number of a member that is too small on this node, if there is one
   * @throws IOException if this node cannot apply the resize for another reason
   */
  OptionalInt resize(BitmapGeometry next) throws IOException;

  /**
   * Cancels the changes prepared by {@link #attach}, {@link #prepareRemoval} and {@link #resize},
   * unless they have already been applied.
   */
  void withdraw();

  /**
   * Tests this node's path to a member. The test reads the member's superblock, and rewrites the
   * first page of this node's bitmap slot with the same content. This method may be called from any
   * thread, even when I/O is paused, and returns when its I/O has completed.
   *
   * @throws IOException if the I/O fails or the member is faulty
   */
  void probe(int number) throws IOException;

  /**
   * Returns whether a member has recovered from a timeout on this node. The result is true only if
   * the member failed solely because of the timeout, and all requests to the member have since
   * completed. The call can take several seconds.
   */
  boolean isBack(int number);

  /**
   * Returns the disk server sessions of a member, if a disk server exports that member. May be
   * called from any thread.
   */
  Optional<DiskServerSessionRecovery> sessions(int number);

  /**
   * Returns whether requests have waited so long without any response from the member that a probe
   * would reveal nothing new. May be called from any thread.
   */
  boolean isSilent(int number);

  /**
   * Returns whether requests are waiting for disks, and each of those disks has completed a request
   * within the disk timeout. Disks that are being added count too. May be called from any thread.
   */
  boolean isWaitingForWorkingDisks();

  /**
   * Returns the {@linkplain #isSilent silent} members that have already failed on this node, but
   * about which the other nodes have not been asked yet.
   */
  default Set<Integer> silentSuspects() {
    return Set.of();
  }

  /**
   * Returns whether requests are waiting for the member and the member is not responding. May be
   * called from any thread.
   */
  boolean isUnresponsive(int number);

  /**
   * Fails the given members as unreachable, without asking whether other nodes can reach them. The
   * requests to them are abandoned, and one membership change records the failures. The last
   * in-sync member is never failed. This method returns immediately, and may be called from any
   * thread.
   */
  void exclude(Set<Integer> numbers, String cause);

  /** Returns whether there is an in-sync member other than the given ones. */
  boolean canDoWithout(Set<Integer> numbers);

  /**
   * Returns the numbers of the members that have abandoned writes. A write is abandoned if it is
   * still in flight but this node has stopped waiting for it. The result includes only members that
   * still receive writes, because other nodes might rely on their data.
   */
  Set<Integer> withAbandonedWrites();

  /**
   * Returns the numbers of the members that receive writes, excluding members that have been failed
   * on all nodes.
   */
  Set<Integer> receiving();

  /**
   * Prevents new member I/O from starting, and waits until all member I/O in flight has completed.
   */
  void quiesce();

  /**
   * Makes the clients' writes durable on an in-sync member, provided that at least one member can
   * be flushed. This method also works while member I/O is stopped.
   */
  void flush();

  /**
   * Pauses member I/O because another node is about to change the set of members. This method works
   * like {@link #quiesce}, except that repeated calls do not nest. A single call of {@link #resume}
   * ends the pause.
   *
   * <p>If a member has failed only on this node, this method is called twice. The first call does
   * not wait for outstanding requests to the failed member. Between the two calls, the other node
   * decides whether the failed member stays in the array. If the member stays, the second call
   * waits for the requests to that member to complete.
   *
   * @param failing the numbers of the members that are being failed; no more requests are sent to
   *     these members
   * @param again whether this is a repeated call, made after the other node received the previous
   *     response
   * @return this node's I/O state, which the membership change must take into account
   */
  Held hold(Set<Integer> failing, boolean again);

  /**
   * The I/O state that a node reports after pausing its I/O.
   *
   * @param failing the numbers of additional members that are failing on the reporting node
   * @param missed whether a write has not reached every member, as in {@link
   *     ClusterPort.SetChange#missed}
   */
  record Held(Set<Integer> failing, boolean missed) {}

  /**
   * Applies a change of the array's disks or size, once that change is durable. This node reads the
   * superblocks, adopts their state, and makes its own bitmap slot durable on any new members.
   *
   * @param events the event count in the superblocks
   * @throws IOException if this node cannot apply the change and must stop using the array
   */
  void settle(long events) throws IOException;

  /**
   * Ends the I/O pause begun by {@link #hold}, after all nodes have applied the change of member
   * disks. I/O resumes unless {@link #quiesce} has stopped it.
   */
  void resume();

  /**
   * Recovers after a node has died while changing the array's member disks. This method reads all
   * superblocks and selects the most recent array state. It then writes that state durably to all
   * members, with a higher event count. Call this method only when I/O is paused on all nodes,
   * between {@link #hold} and {@link #resume}.
   *
   * @param failing the numbers of the members that any node has reported as failed locally
   * @return the committed state, or empty if no other member is in sync, in which case nothing was
   *     changed
   */
  Optional<ClusterPort.Committed> agree(Set<Integer> failing) throws IOException;

  /**
   * Finishes an interrupted change of member disks. This method records the excluded disks in the
   * superblocks, like {@link ClusterPort.SetChange#conclude}. Call this method after {@link
   * #agree}.
   */
  Optional<ClusterPort.Committed> conclude() throws IOException;

  /**
   * Suspends writes to the ranges that another node is about to copy. The node that is copying data
   * is identified by its bitmap slot. The new ranges replace the ranges that were previously
   * suspended for that node. This method returns when no write to the new ranges is in flight.
   */
  void suspend(int slot, List<SectorRange> windows);

  /**
   * Takes over the bitmap slot of a dead node, which can no longer write. This method copies the
   * dead node's bits durably into this node's own slot, and then clears them in the dead node's
   * slot. The corresponding chunks are marked as needing a resync. This method may be called
   * concurrently with the other methods. If the set of members is being changed, this method waits
   * until the change has finished.
   */
  void adopt(int slot) throws IOException;

  /**
   * Completes the atomic write that a dead node had started. The caller must first call {@link
   * #adopt} for the dead node's slot. The caller must also ensure that no node starts copying
   * during this call.
   *
   * @param deadSlots the slots of all dead nodes, which no longer copy anything
   * @throws IOException if the write cannot be completed now, for example because another node is
   *     copying that range
   */
  void finishWrite(int slot, Set<Integer> deadSlots) throws IOException;

  /**
   * Notifies the array that another node is about to start using it. The array then renews its
   * ownership record more often. This lets the joining node quickly verify that both nodes use the
   * same disks. This method returns immediately.
   */
  void expect();

  /**
   * Rewrites this node's bitmap slot durably on all members. The rewrite is needed because a late
   * write from a node that was declared dead might have overwritten the members' metadata. No node
   * changes the set of members during the call.
   *
   * @param superblockWriterSlot the slot of the node that must also rewrite the superblocks,
   *     without changing them
   * @throws IOException if the rewrite fails, in which case this node must stop using the array
   */
  void rewrite(int superblockWriterSlot) throws IOException;

  /**
   * Ends this node's use of the array. Requests in flight and future requests fail, and nothing
   * more is written. Returns immediately; the array must still be closed.
   */
  void halt(String reason);

  /** Returns the handler for other nodes' requests about checksums. */
  PeerChecksumRequestHandler checksums();

  /** Returns the operations that pause I/O for a snapshot. */
  SnapshotHold snapshotHold();

  /** Returns the operations that make this node the sole writer, or make it yield to one. */
  default SoleWriterControl soleWriter() {
    throw new UnsupportedOperationException();
  }
}
