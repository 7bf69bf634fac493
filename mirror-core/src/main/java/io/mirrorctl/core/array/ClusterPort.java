package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ClaimOwner;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.time.Duration;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;

/**
 * What an array asks of the cluster it belongs to. An array that one node has for itself uses
 * {@link #singleNode} and knows no difference.
 *
 * <p>Threading: any thread but the cluster's own. Methods that throw may block.
 */
public interface ClusterPort {

  /** The number of this node's own bitmap slot. */
  int slot();

  /** Whether other nodes may have the array too: then its metadata is changed only by agreement. */
  boolean isShared();

  /**
   * The slots of the other nodes that have the array in use, or none. What it says stays true while
   * the array is being assembled and inside {@link SetChange#commit}, as nobody can join then.
   */
  Set<Integer> otherSlots();

  /**
   * How often a slot has begun to wait for a takeover; negative while one waits. What was copied
   * between two equal answers was copied while nobody died.
   */
  long deaths();

  /**
   * Whether a member that fails here is looked at before it is failed for all: only the path to it
   * may be lost. Then it is among {@link SetChange#suspects} until it is {@link SetChange#confirm
   * confirmed}.
   */
  default boolean checksPaths() {
    return false;
  }

  /**
   * No in-sync member could do what a client asked. No member is failed for that, but this node may
   * have lost its paths. Returns at once.
   */
  default void allFailed() {}

  /**
   * Requests wait for a disk server to which this node has no connection. Called again and again
   * while that lasts. Returns at once.
   */
  default void serverUnreachable() {}

  /** Returns how long requests wait for a disk server before {@link #confirmUnreachable}. */
  default Duration unreachableDiskTimeout() {
    return Timeouts.SLOW_DISK;
  }

  /**
   * Runs an action on an I/O thread if the member should be treated as unreachable for all nodes.
   * The call does not block, and is repeated for as long as requests wait.
   */
  default void confirmUnreachable(int number, Runnable confirmed) {}

  /**
   * Makes a change of the set of members on every node (docs/protocols/array.md, A change of
   * members). When no other node can make one: ends at once if the change says that it {@link
   * SetChange#isDone is done}; else all nodes stop starting member I/O and drain what is in flight,
   * {@link SetChange#commit} runs here, all nodes read what it wrote, and I/O runs again.
   *
   * @throws IOException if the change was not begun, or {@link SetChange#commit} threw: this node's
   *     part in the array is over then
   */
  void transact(SetChange change) throws IOException;

  /**
   * Checks the disks from which the first node is about to start the array. Nothing has been
   * written to them yet.
   *
   * @throws ArrayException if the cluster knows that none of them is current
   */
  default void refuseStale(AvailableDisks disks) throws IOException {}

  /** Records in the cluster with which members this node is about to use the array. */
  default void recordStart(InSyncMembers members) throws IOException {}

  /**
   * Ensures that the cluster has recorded a change that another node has made, because nodes of
   * earlier releases do not record theirs. I/O is still held on all nodes.
   */
  default void recordPeerChange(InSyncMembers members) throws IOException {}

  /** Runs it while no other node changes the set of members, comes or goes. */
  void exclusively(Work work) throws IOException;

  /**
   * Looks whether the nodes can go on together if the array gets another size.
   *
   * @throws IOException if not, with what can be done
   */
  default void checkSize(long sectors) throws IOException {}

  /** Whether requests of different nodes to the same place come one after the other. */
  default boolean ordersRequests() {
    return true;
  }

  /** What nodes have to know of an array's {@link RedoArea} before they have it in use. */
  enum RedoUse {
    NONE,
    /** The end of the array moves. */
    CHANGING,
    KEPT
  }

  /**
   * From now on only nodes that know this can begin to use the array; none while the area is {@link
   * RedoUse#CHANGING}.
   *
   * @throws IOException if another node has the array in use, or if the area is to change and a
   *     node is still to be taken over; the caller then says what it was before
   */
  default void redo(RedoUse use) throws IOException {}

  /**
   * Runs a change of the checksums once every node has {@linkplain ChecksumControl#prepareChange
   * prepared} for it. Meanwhile no other node joins, leaves or changes the members; the work itself
   * may change them.
   *
   * @throws IOException if a node refuses, in which case the work has not run
   */
  default void changeChecksums(long neededSectors, Work work) throws IOException {
    work.run();
  }

  /**
   * Asks the node of a slot for its {@link ChecksumControl#writtenBlocks}. It must be called within
   * {@link #exclusively}.
   *
   * @return empty if no node replies for that slot
   */
  default Optional<BitSet> writtenBlocks(int slot, long first, int count) throws IOException {
    return Optional.empty();
  }

  /**
   * From now on only nodes can begin to use the array that know whether it has checksums.
   *
   * @throws ArrayException if other nodes have it in use that go by something else
   */
  default void keepsChecksums(boolean value) throws IOException {}

  /** Waits until this node is the only one that copies data; released by closing. */
  Permit beginResync() throws IOException, InterruptedException;

  /** The same for a node that only compares members, as other nodes can see. */
  default Permit beginCheck() throws IOException, InterruptedException {
    return beginResync();
  }

  /** The same for a node that only makes checksums. */
  default Permit beginFill() throws IOException, InterruptedException {
    return beginCheck();
  }

  /**
   * The same for something short that a client waits for: the node with the permit for a resync
   * sees it {@link Permit#isWanted wanted}.
   */
  Permit beginRepair() throws IOException, InterruptedException;

  /**
   * In whose name a clustered array is taken into use, as recorded on its members; empty if nothing
   * is recorded there.
   */
  default Optional<Claimant> claimant() {
    return Optional.empty();
  }

  /**
   * The incarnation in which the node of this slot has the array in use, as it says in its claims;
   * empty if that is not known.
   */
  default OptionalLong incarnation(int slot) {
    return OptionalLong.empty();
  }

  /**
   * What this node's earlier incarnations may have written to the array when others did not expect
   * it any more; asked while the array is being assembled.
   */
  default Optional<LateEffects> late() {
    return Optional.empty();
  }

  /** Whose claim on the members is kept up while the array is in use. */
  interface Claimant {
    /** The same as long as the array is in use. */
    ClaimOwner owner();

    /** Of the owner's view of its cluster, now. */
    long epoch();

    /**
     * When another node of the cluster last renewed its lease, as far as this one knows; empty if
     * it is gone, or cannot renew it any more.
     */
    default Optional<Renewal> renewal(long incarnation) throws IOException {
      return Optional.empty();
    }

    /**
     * A node that is not in the same cluster has the array too: this node's part in it is over.
     * Must not block.
     */
    void overruled(String reason);
  }

  /**
   * A node has renewed its lease.
   *
   * @param holds whether the lease still does: it can write
   */
  record Renewal(long agoMillis, boolean holds) {}

  /** This node's part of a change. Called by one thread. */
  interface SetChange {
    /** Whether there is nothing left to do, as another node has done it. */
    boolean isDone();

    /** What the superblocks will at least show when it is made. */
    long events();

    /** Numbers of the members that the change takes out because they failed. */
    Set<Integer> failing();

    /**
     * Numbers of those that failed on this node and may be well on others, if the port {@link
     * ClusterPort#checksPaths checks} that. None is left when the change is made.
     */
    Set<Integer> suspects();

    /**
     * No other node reaches them better: they failed for all. Those that {@linkplain
     * ArrayControl#isBack are back} are re-added afterwards.
     */
    void confirm(Set<Integer> numbers);

    /**
     * Incoming disks, and members that begin to receive by it: before anything is held, every node
     * is asked whether it reaches them. None if the change turns out not to be possible: it is done
     * then.
     */
    List<Incoming> incoming();

    /** Numbers of members that leave the array by it; a node may refuse. */
    Set<Integer> leaving();

    /**
     * What the bitmaps cover afterwards, if the array gets another size by it: every node makes
     * ready for that, or refuses.
     */
    Optional<BitmapGeometry> resized();

    /** A node says no: nothing is changed, and the caller gets the reason. */
    void refused(int slot, String reason);

    /** On a node this member has no room for the array's new size; else as {@link #refused}. */
    void tooSmall(int slot, int number);

    /** A node has not found an incoming disk; else as {@link #refused}. */
    void unseen(int slot);

    /** Stops this node's member I/O; returns when none is in flight. */
    void hold();

    /** Other nodes have found these members failing too; called between hold and commit. */
    void alsoFailing(Set<Integer> numbers);

    /**
     * A write on another node has not reached every member since the change before, whether that
     * node is failing one for it or the client got the error; called between hold and commit. So no
     * member becomes in sync by this change: it could show what was there before the write.
     */
    void missed();

    /**
     * Makes the change durable on the members and takes it into use on this node. If the change is
     * not possible the set that was is made durable once more, with higher events, and the reason
     * is kept for its caller.
     *
     * @throws IOException if the superblocks of the members cannot be made to agree
     */
    Committed commit() throws IOException;

    /**
     * All nodes go by the change, and hold their I/O still: lets the superblocks say which members
     * are out. Until then they show a node that starts without the other members that those members
     * may have gone on.
     *
     * @return empty if that is done; else a member failed on the way, and what all nodes have to go
     *     by before this is called again
     * @throws IOException if the superblocks of the members cannot be made to agree
     */
    Optional<Committed> conclude() throws IOException;

    /** Lets this node's I/O run again; called also if the change failed. */
    void resume();
  }

  /**
   * An incoming disk, or a member that begins to receive: every node has to reach it before a
   * change is made.
   *
   * @param device its UUID
   * @param disk under what name this node knows it
   */
  record Incoming(int number, UUID device, String disk) {}

  /**
   * The members that hold all data of an array at a given event count.
   *
   * @param disks their names, by device UUID. Each node may have its own name for a disk
   */
  record InSyncMembers(long events, ImmutableMap<UUID, String> disks) {}

  /**
   * The disks from which an array is about to start.
   *
   * @param events the event counts of all of them, by device UUID
   * @param inSync those that are in sync according to the available superblocks, by name
   * @param membersMissing whether these superblocks list members that are not available
   */
  record AvailableDisks(
      Map<UUID, Long> events, Map<String, Superblock> inSync, boolean membersMissing) {}

  /** Something that other nodes must not interfere with. */
  @FunctionalInterface
  interface Work {
    void run() throws IOException;
  }

  /**
   * What the superblocks of all members in use show.
   *
   * @param source number of a member that has it
   */
  record Committed(InSyncMembers inSync, int source) {
    /** Returns the event count of the superblocks. */
    public long events() {
      return inSync.events();
    }
  }

  /**
   * Where data is copied.
   *
   * @param parts rising and apart from each other; one at least, none empty
   */
  record Window(List<SectorRange> parts) {
    public Window {
      parts = List.copyOf(parts);
      checkArgument(!parts.isEmpty(), "a window of nothing");
      long end = -1;
      for (SectorRange part : parts) {
        checkArgument(!part.isEmpty() && part.start() > end, "%s is no window", parts);
        end = part.end();
      }
    }

    /** All of a range. */
    public static Window of(SectorRange range) {
      return new Window(List.of(range));
    }

    /** From the first sector that is copied to the last. */
    public SectorRange range() {
      return new SectorRange(parts.getFirst().start(), parts.getLast().end());
    }

    /** Whether all of the range is in one of the parts. */
    public boolean holds(SectorRange range) {
      return parts.stream().anyMatch(part -> part.contains(range));
    }
  }

  /** The right to copy data between members. */
  interface Permit extends AutoCloseable {
    /**
     * Announces to all nodes which windows are copied from now on, replacing those announced
     * before; returns when no other node writes in their parts. By one thread at a time.
     *
     * @param windows at most two, not overlapping; of two the first is one that was announced
     *     before
     * @throws IOException if perhaps not all nodes know: nothing may be copied that was not
     *     announced to them before
     */
    void announce(List<Window> windows) throws IOException;

    /** Sectors, about, that a window should span at most. */
    long windowSectors();

    /**
     * Whether a repair on any node waits for it: a resync closes it soon, and asks for it again.
     */
    boolean isWanted();

    @Override
    void close();
  }

  /** The port of a node that shares its array with nobody. */
  static ClusterPort singleNode() {
    return new SingleNode();
  }
}
