package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.RemoteSessions;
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
 * #mayChange} may be called from any thread at any time. The other methods are called one at a
 * time, in the order in which the corresponding messages arrived. All methods may block; except for
 * {@link #adopt}, they block only on this node's own I/O.
 */
public interface ArrayControl {

  /**
   * Returns whether this node already has an incoming disk, or a member that is about to receive
   * writes again, as the member with the given number. If so, this node can reach the disk.
   *
   * @throws IOException if this node has the disk but cannot follow the change; the message gives
   *     the reason
   */
  boolean reach(int number, UUID device) throws IOException;

  /**
   * Prepares for a disk that another node is about to add as a member. The disk becomes a member on
   * this node when {@link #settle} finds that it was added. The array owns the device once this
   * method returns.
   *
   * @param disk the open device
   * @throws IOException if the device is not the expected disk
   */
  void attach(int number, UUID device, BlockDevice disk) throws IOException;

  /**
   * Returns the name of a disk that has outstanding requests from this node, which could still
   * modify it. This also works after the array has been closed, because closing does not wait for
   * failed disks.
   */
  Optional<String> diskWithOutstandingRequests();

  /**
   * Returns whether an outstanding request could still modify the given disk. If the disk is not a
   * member on this node, any outstanding request could.
   */
  boolean mayChange(UUID device);

  /**
   * Prepares for the removal of a member by another node. {@link #settle} then releases the member.
   *
   * @throws IOException if the member is in use on this node
   */
  void prepareRemoval(int number) throws IOException;

  /**
   * Prepares for a resize by another node, which {@link #settle} then applies. Until then, or until
   * the change is {@link #withdraw withdrawn}, no write starts beyond the new end.
   *
   * @return the number of a member that is too small on this node, if there is one
   * @throws IOException if this node cannot follow the change for another reason
   */
  OptionalInt resize(BitmapGeometry next) throws IOException;

  /**
   * Cancels the changes prepared by {@link #attach}, {@link #prepareRemoval} and {@link #resize},
   * unless they have already been applied.
   */
  void withdraw();

  /**
   * Tests this node's path to a member by reading its superblock and rewriting the first page of
   * this node's own slot unchanged. This method may be called from any thread, even while I/O is
   * paused, and returns when its I/O has completed.
   *
   * @throws IOException if the I/O fails or the member is faulty
   */
  void probe(int number) throws IOException;

  /**
   * Returns whether a member that failed on this node only because it timed out has since completed
   * all its requests. The call may take several seconds.
   */
  boolean isBack(int number);

  /** Returns the sessions of a member that is on a disk server. May be called from any thread. */
  Optional<RemoteSessions> sessions(int number);

  /**
   * Returns whether requests are waiting for the member and the member is not responding. May be
   * called from any thread.
   */
  boolean isUnresponsive(int number);

  /** Returns whether there is an in-sync member other than the given ones. */
  boolean canDoWithout(Set<Integer> numbers);

  /**
   * Returns the numbers of the members that other nodes may rely on but that could still be
   * modified by a write that this node has abandoned.
   */
  Set<Integer> withAbandonedWrites();

  /**
   * Returns the numbers of the members that receive writes, excluding members that have been failed
   * on all nodes.
   */
  Set<Integer> receiving();

  /** Stops new member I/O from starting, and returns when none is in flight. */
  void quiesce();

  /**
   * Makes the clients' writes durable on an in-sync member, if any member is able to flush. This
   * also works while member I/O is stopped.
   */
  void flush();

  /**
   * Pauses member I/O because another node is about to change the set of members. This works like
   * {@link #quiesce}, but lasts until {@link #resume}, no matter how often it is called. At first,
   * this method does not wait for requests to a member that has failed on this node, so those may
   * still be in flight. The other node calls again after it has decided about that member, and this
   * method then waits for those requests if the member stays.
   *
   * @param failing the numbers of the members that are being failed, to which no more requests are
   *     sent
   * @param again whether the other node has received the previous response
   * @return the state that the change must take into account
   */
  Held hold(Set<Integer> failing, boolean again);

  /**
   * A node's report about its own I/O while that I/O is paused.
   *
   * @param failing the numbers of additional members that are failing on that node
   * @param missed whether a write has not reached every member, as in {@link
   *     ClusterPort.SetChange#missed}
   */
  record Held(Set<Integer> failing, boolean missed) {}

  /**
   * Applies a change that has become durable. Reads the superblocks, adopts their state, and makes
   * this node's slot durable on the members that are new in the set.
   *
   * @param events the event count in the superblocks
   * @throws IOException if this node cannot follow the change and must stop using the array
   */
  void settle(long events) throws IOException;

  /**
   * Ends the pause begun by {@link #hold}, after the change has been applied on all nodes. I/O
   * resumes unless {@link #quiesce} has stopped it.
   */
  void resume();

  /**
   * Recovers from a node's death in the middle of a change. Reads all superblocks and makes the
   * state of the most recent one durable on all members, with a higher event count. Must be called
   * while all nodes are between hold and resume.
   *
   * @param failing the numbers of the members that any node has reported as failed locally
   * @return the committed state, or empty if no other member is in sync, in which case nothing was
   *     changed
   */
  Optional<ClusterPort.Committed> agree(Set<Integer> failing) throws IOException;

  /** Concludes the change after {@link #agree}, as {@link ClusterPort.SetChange#conclude} does. */
  Optional<ClusterPort.Committed> conclude() throws IOException;

  /**
   * Suspends writes to the ranges that the node of the given slot is about to copy. These ranges
   * replace any that the node was copying before. Returns when no write to them is in flight.
   */
  void suspend(int slot, List<SectorRange> windows);

  /**
   * Takes over the bitmap of a slot whose node can no longer write. The bits are made durable in
   * this node's own slot before they are cleared in the other slot, and their chunks are marked as
   * needing a resync. This method may be called concurrently with the others, and waits while a
   * change of the members is in progress.
   */
  void adopt(int slot) throws IOException;

  /**
   * Completes the atomic write that the node of a slot had started when it died. Called after
   * {@link #adopt} for that slot, and while no node can start copying.
   *
   * @param gone the slots of all dead nodes, which no longer copy anything
   * @throws IOException if the write cannot be completed now, for example because another node is
   *     copying that range
   */
  void finishWrite(int slot, Set<Integer> gone) throws IOException;

  /**
   * Notifies the array that another node is about to start using it. That node must soon be able to
   * see that this node writes to the same disks. Returns immediately.
   */
  void expect();

  /**
   * Makes this node's own slot durable on all members again, because an older write may have
   * overwritten their metadata.
   *
   * @param superblocks the slot whose node also rewrites the superblocks unchanged. No node changes
   *     the set of members in the meantime
   * @throws IOException if the rewrite fails, in which case this node must stop using the array
   */
  void rewrite(int superblocks) throws IOException;

  /**
   * Ends this node's use of the array. Requests in flight and future requests fail, and nothing
   * more is written. Returns immediately; the array must still be closed.
   */
  void halt(String reason);

  /** Returns the handler of requests about checksums. */
  ChecksumControl checksums();
}
