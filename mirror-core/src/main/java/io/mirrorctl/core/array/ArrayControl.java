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
 * What the cluster asks of an array on this node, mostly because another node said so.
 *
 * <p>Threading: {@link #halt}, {@link #expect}, {@link #stillOut} and {@link #mayChange} from any
 * thread at any time; the others one at a time, in the order in which the messages came that ask
 * for them. All may block; all but {@link #adopt} on this node's own I/O only.
 */
public interface ArrayControl {

  /**
   * Whether this node has an incoming disk, or a member that is to receive again, as a member of
   * this number; it reaches it then.
   *
   * @throws IOException if it has it and cannot follow, saying why
   */
  boolean reach(int number, UUID device) throws IOException;

  /**
   * Another node is about to make this disk a member; it is one here when {@link #settle} finds
   * that it was made one. It belongs to the array when this returns.
   *
   * @param disk open
   * @throws IOException if it is not that disk
   */
  void attach(int number, UUID device, BlockDevice disk) throws IOException;

  /**
   * A disk that has not answered everything that this node has sent to it, which could still change
   * it. Also when the array is closed: that waits for no disk that has failed.
   */
  Optional<String> stillOut();

  /** Whether such a thing could change this disk; if it is no member here, it may be any. */
  boolean mayChange(UUID device);

  /**
   * Another node is about to take this member out of the array: {@link #settle} lets go of it.
   *
   * @throws IOException if it is in use here
   */
  void letGo(int number) throws IOException;

  /**
   * Another node is about to give the array another size: {@link #settle} follows. Until then, or
   * until it is {@link #withdraw withdrawn}, no write begins past the new end.
   *
   * @return the number of a member that is too small here, if one is
   * @throws IOException if this node cannot follow for another reason
   */
  OptionalInt resize(BitmapGeometry next) throws IOException;

  /**
   * What was said by {@link #attach}, {@link #letGo} and {@link #resize} does not happen, unless it
   * has.
   */
  void withdraw();

  /**
   * Tries the way to a member from here, by reading its superblock and writing the first page of
   * this node's own slot once more as it is. Also while I/O is held; from any thread, and returns
   * when the I/O has.
   *
   * @throws IOException if that fails, or the member has failed
   */
  void probe(int number) throws IOException;

  /**
   * Whether a member that has failed here for its silence alone has answered everything by now.
   * That may take some seconds.
   */
  boolean isBack(int number);

  /** Those of a member on a disk server; from any thread. */
  Optional<RemoteSessions> sessions(int number);

  /** Whether requests wait for this member, and it answers nothing; from any thread. */
  boolean isSilent(int number);

  /** Whether there is another member that has all data. */
  boolean canDoWithout(Set<Integer> numbers);

  /**
   * Numbers of members that others may count on, and that something could still change for which
   * nobody here waits any more.
   */
  Set<Integer> withLeftWrites();

  /** Numbers of the members that receive writes, those that have failed for all left out. */
  Set<Integer> receiving();

  /** No member I/O begins from now on; returns when none is in flight. */
  void rest();

  /**
   * Makes what clients have written durable on a member with all data, if one can; also while I/O
   * rests.
   */
  void flush();

  /**
   * Another node is about to change the set of members: as {@link #rest}, until {@link #resume},
   * however often it is called. What was sent to a member that has failed here is left out at
   * first, and may still be under way: the other node asks again when it has decided about that
   * member, and then this waits for it if the member stays.
   *
   * @param failing numbers of members that are being failed: nothing more is sent to them
   * @param again whether that node has had the last answer
   * @return what the change has to go by
   */
  Held hold(Set<Integer> failing, boolean again);

  /**
   * What a node reports about its own I/O when that I/O is held.
   *
   * @param failing numbers of further members that fail there
   * @param missed whether a write has not reached every member, as in {@link
   *     ClusterPort.SetChange#missed}
   */
  record Held(Set<Integer> failing, boolean missed) {}

  /**
   * The change is durable: reads the superblocks and goes by them, and makes this node's slot
   * durable on members that are new in the set.
   *
   * @param events what the superblocks show
   * @throws IOException if this node cannot follow: it has to stop using the array
   */
  void settle(long events) throws IOException;

  /** Ends {@link #hold}, as the change is made everywhere: I/O goes on, unless it rests. */
  void resume();

  /**
   * After a node died in the middle of a change, between hold and resume on all nodes: reads all
   * superblocks, and makes what the freshest says durable on all members with higher events.
   *
   * @param failing numbers of members that a node has reported as failed on that node
   * @return empty, with nothing done, if no other member has all data
   */
  Optional<ClusterPort.Committed> agree(Set<Integer> failing) throws IOException;

  /** As {@link ClusterPort.SetChange#conclude}, after {@link #agree}. */
  Optional<ClusterPort.Committed> conclude() throws IOException;

  /**
   * The node of this slot copies these ranges from now on, in place of those it copied before, if
   * any: no write begins there. Returns when none is in flight.
   */
  void suspend(int slot, List<SectorRange> windows);

  /**
   * Takes over the bits of a slot whose node can write no more: they are durable in this node's own
   * slot before they are cleared in the other one, and their chunks are needed. May be called
   * beside the other methods, and waits while a change of the members is under way.
   */
  void adopt(int slot) throws IOException;

  /**
   * Finishes the atomic write that the node of a slot had begun when it died. Called after {@link
   * #adopt} of the slot, and while no node can begin to copy.
   *
   * @param gone the slots of all nodes that are dead: they copy nothing any more
   * @throws IOException if that is not possible now, for example because another node copies there
   */
  void finishWrite(int slot, Set<Integer> gone) throws IOException;

  /**
   * Another node is about to take the array into use: it has to see soon that this one writes on
   * the same disks. Returns at once.
   */
  void expect();

  /**
   * Makes this node's own slot durable on all members again, as something older may have
   * overwritten their metadata.
   *
   * @param superblocks the slot whose node writes the superblocks, too, as they are. Nobody changes
   *     the set of members meanwhile
   * @throws IOException if that is not possible: this node has to stop using the array
   */
  void rewrite(int superblocks) throws IOException;

  /**
   * This node's part in the array is over: requests in flight and to come fail, nothing more is
   * written. Returns at once; the array is still to be closed.
   */
  void halt(String reason);

  /** Returns the handler of requests about checksums. */
  ChecksumControl checksums();
}
