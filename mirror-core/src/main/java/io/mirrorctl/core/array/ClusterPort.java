package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.BitmapGeometry;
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
 * The interface through which an array coordinates with its cluster. An array that one node uses
 * exclusively runs the same code, with the port that {@link #singleNode} returns.
 *
 * <p>Threading: may be called from any thread except the cluster's own threads. Methods that
 * declare exceptions may block.
 */
public interface ClusterPort {

  /** Returns the number of this node's bitmap slot. */
  int slot();

  /**
   * Returns whether other nodes may also use the array. The metadata of a shared array is changed
   * only by agreement between the nodes.
   */
  boolean isShared();

  /**
   * Returns the slots of the other nodes that use the array; may be empty. The result remains valid
   * while the array is being assembled and during {@link SetChange#commit}, because no node can
   * join then.
   */
  Set<Integer> otherSlots();

  /**
   * Returns how many times a slot has started waiting for a takeover, or a negative number while a
   * slot is waiting. If two calls return the same count, no node died between the calls. Callers
   * use the count to detect a death during a copy.
   */
  long deaths();

  /**
   * Returns whether a member that fails on this node is probed before it is failed on all nodes.
   * The probe detects the case in which only this node's path to the member is lost. Such a member
   * is among the {@link SetChange#suspects} until its failure is {@link SetChange#confirm
   * confirmed}.
   */
  default boolean checksPaths() {
    return false;
  }

  /**
   * Reports that a client request failed on every in-sync member. No member is marked faulty in
   * that case, but this node may have lost its paths to the disks. This method returns immediately.
   */
  default void allFailed() {}

  /**
   * Reports that requests are waiting for a disk server to which this node has no connection. This
   * method is called repeatedly while the requests wait, and returns immediately.
   */
  default void serverUnreachable() {}

  /**
   * Returns how long requests wait for a disk server before {@link #confirmUnreachable} is called.
   */
  default Duration unreachableDiskTimeout() {
    return Timeouts.SLOW_DISK;
  }

  /**
   * Runs an action on an I/O thread if the member should be treated as unreachable for all nodes.
   * The call does not block, and is repeated for as long as requests wait.
   */
  default void confirmUnreachable(int number, Runnable confirmed) {}

  /**
   * Changes the set of members on every node (docs/protocols/array.md, A change of members). The
   * method first waits until no other node can make a change, and returns immediately if the change
   * {@link SetChange#isDone is done} by then. Otherwise all nodes stop starting member I/O and
   * drain the requests in flight. {@link SetChange#commit} then runs on this node, all nodes read
   * the new superblocks, and I/O resumes.
   *
   * @throws IOException if the change could not start, or {@link SetChange#commit} threw; this node
   *     can then no longer use the array
   */
  void transact(SetChange change) throws IOException;

  /**
   * Checks the disks from which the first node is about to start the array. Nothing has been
   * written to the disks yet.
   *
   * @throws ArrayException if the cluster knows that none of the disks is current
   */
  default void refuseStale(AvailableDisks disks) throws IOException {}

  /** Records in the cluster the members with which this node is about to start the array. */
  default void recordStart(InSyncMembers members) throws IOException {}

  /**
   * Ensures that the cluster has recorded a member change that another node has made. Nodes of
   * earlier releases do not record their own changes. This method is called while I/O is still
   * paused on all nodes.
   */
  default void recordPeerChange(InSyncMembers members) throws IOException {}

  /** Runs an action while no other node changes the set of members, joins or leaves. */
  void exclusively(Work work) throws IOException;

  /**
   * Checks that the nodes can continue to share the array at another size.
   *
   * @throws IOException if they cannot; the message says what to do
   */
  default void checkSize(long sectors) throws IOException {}

  /** Returns whether overlapping requests of different nodes are serialized. */
  default boolean ordersRequests() {
    return true;
  }

  /**
   * The state of an array's {@link RedoArea}, which nodes must know before they start the array.
   */
  enum RedoUse {
    NONE,
    /** The end of the array is being moved. */
    CHANGING,
    KEPT
  }

  /**
   * Declares the state of the redo area. From now on, only nodes that know this state can start the
   * array. No node can start the array while the state is {@link RedoUse#CHANGING}.
   *
   * @throws IOException if another node is using the array, or if the area is to change while a
   *     takeover is pending; the caller then declares the previous state again
   */
  default void redo(RedoUse use) throws IOException {}

  /**
   * Runs a change of the checksums once every node has {@linkplain
   * PeerChecksumRequestHandler#prepareChange prepared} for it. Meanwhile no other node joins,
   * leaves or changes the members, but {@code work} itself may change the members.
   *
   * @throws IOException if a node refuses, in which case {@code work} has not run
   */
  default void changeChecksums(long neededSectors, Work work) throws IOException {
    work.run();
  }

  /**
   * Asks the node of a slot for its {@link PeerChecksumRequestHandler#writtenBlocks}. This method
   * must be called within {@link #exclusively}.
   *
   * @return empty if no node replies for that slot
   */
  default Optional<BitSet> writtenBlocks(int slot, long first, int count) throws IOException {
    return Optional.empty();
  }

  /**
   * Declares whether the array has checksums. From now on, only nodes that know this setting can
   * start the array.
   *
   * @throws ArrayException if other nodes are using the array with a different setting
   */
  default void keepsChecksums(boolean value) throws IOException {}

  /**
   * Acquires the resync permit, waiting until this node is the only node that may copy data.
   * Closing the permit releases it.
   */
  Permit beginResync() throws IOException, InterruptedException;

  /**
   * Works like {@link #beginResync} for a node that only compares members. Other nodes can see that
   * the permit is held for a check.
   */
  default Permit beginCheck() throws IOException, InterruptedException {
    return beginResync();
  }

  /** Works like {@link #beginResync} for a node that only computes checksums. */
  default Permit beginFill() throws IOException, InterruptedException {
    return beginCheck();
  }

  /**
   * Works like {@link #beginResync} for a short repair that a client is waiting for. While the
   * repair waits, {@link Permit#isWanted} returns true on the node that holds the resync permit.
   */
  Permit beginRepair() throws IOException, InterruptedException;

  /**
   * Returns the owner that is recorded on the members of a clustered array, or empty if no
   * ownership is recorded there.
   */
  default Optional<Claimant> claimant() {
    return Optional.empty();
  }

  /**
   * Returns the incarnation in which the node of a slot uses the array, as stated in that node's
   * ownership records. Returns empty if the incarnation is unknown.
   */
  default OptionalLong incarnation(int slot) {
    return OptionalLong.empty();
  }

  /**
   * Returns the possible effects of late writes, which this node's earlier incarnations may have
   * completed after they were declared dead. This method is called while the array is being
   * assembled.
   */
  default Optional<PostLeaseWriteImpact> late() {
    return Optional.empty();
  }

  /** The owner whose ownership record is maintained on the members while the array is in use. */
  interface Claimant {
    /** Returns the owner, which does not change while the array is in use. */
    ArrayOwnerIdentity owner();

    /** Returns the current epoch of the owner's view of its cluster. */
    long epoch();

    /**
     * Returns when another node of the cluster last renewed its lease, as far as this node knows.
     * The result is empty if that node is gone or can no longer renew its lease.
     */
    default Optional<Renewal> renewal(long incarnation) throws IOException {
      return Optional.empty();
    }

    /**
     * Reports that a node outside this cluster is also using the array, so this node must stop
     * using the array. Implementations must not block.
     */
    void overruled(String reason);
  }

  /**
   * A node's most recent lease renewal.
   *
   * @param holds whether the lease is still valid, so that the node can write
   */
  record Renewal(long agoMillis, boolean holds) {}

  /** This node's part of a change to the set of members. A single thread calls all methods. */
  interface SetChange {
    /**
     * Returns whether nothing remains to be done, because another node has already made the change.
     */
    boolean isDone();

    /** Returns the minimum event count that the superblocks will have after the change. */
    long events();

    /** Returns the numbers of the failed members that the change excludes. */
    Set<Integer> failing();

    /**
     * Returns the numbers of the members that failed on this node but may work on other nodes.
     * Suspects exist only if the port {@link ClusterPort#checksPaths checks paths}. All suspects
     * are resolved before the change is made.
     */
    Set<Integer> suspects();

    /**
     * Confirms that members have failed for all nodes, because no other node has a better path to
     * them. Members that {@linkplain ArrayControl#isBack have returned} are re-added afterwards.
     */
    void confirm(Set<Integer> numbers);

    /**
     * Returns the incoming disks and the members that start receiving writes with this change.
     * Before I/O is paused, every node is asked whether it can reach these disks. If the change
     * turns out to be impossible, the list is empty and {@link #isDone} returns true.
     */
    List<Incoming> incoming();

    /**
     * Returns the numbers of the members that leave the array with this change. Any node may refuse
     * their removal.
     */
    Set<Integer> leaving();

    /**
     * Returns the new bitmap geometry if the change resizes the array. Every node either prepares
     * for the new geometry or refuses the change.
     */
    Optional<BitmapGeometry> resized();

    /**
     * Called when a node refuses the change. Nothing is changed, and the caller receives the
     * reason.
     */
    void refused(int slot, String reason);

    /**
     * Works like {@link #refused} when, on some node, a member is too small for the array's new
     * size.
     */
    void tooSmall(int slot, int number);

    /** Works like {@link #refused} when a node has not found an incoming disk. */
    void unseen(int slot);

    /** Stops this node's member I/O and waits until none is in flight. */
    void hold();

    /**
     * Reports that the given members have also failed on other nodes. Called between {@link #hold}
     * and {@link #commit}.
     */
    void alsoFailing(Set<Integer> numbers);

    /**
     * Reports that, since the previous change, a write on another node has not reached every
     * member. The other node may be failing a member as a result, or may have returned the error to
     * its client. No member may then become in sync with this change, because the member could
     * still have the data from before that write. Called between {@link #hold} and {@link #commit}.
     */
    void missed();

    /**
     * Makes the change durable on the members and applies it on this node. If the change is
     * impossible, the previous set of members is written again with a higher event count, and the
     * reason is saved for the caller.
     *
     * @throws IOException if the superblocks of the members cannot be made consistent
     */
    Committed commit() throws IOException;

    /**
     * Records in the superblocks which members are excluded. Called after all nodes have adopted
     * the change, while their I/O is still paused. Until this method has run, the superblocks
     * indicate that the excluded members may have newer data, which warns a node that starts
     * without those members.
     *
     * @return empty on success; if a member failed meanwhile, the state that all nodes must adopt
     *     before this method is called again
     * @throws IOException if the superblocks of the members cannot be made consistent
     */
    Optional<Committed> conclude() throws IOException;

    /** Resumes this node's I/O. Called even if the change failed. */
    void resume();
  }

  /**
   * An incoming disk, or a member that starts receiving writes. Every node must be able to reach
   * the disk before the change is made.
   *
   * @param device the disk's UUID
   * @param disk the disk's name on this node
   */
  record Incoming(int number, UUID device, String disk) {}

  /**
   * The members that hold all data of an array at a given event count.
   *
   * @param disks the members' names, by device UUID. Each node may have its own name for a disk
   */
  record InSyncMembers(long events, ImmutableMap<UUID, String> disks) {}

  /**
   * The disks from which an array is about to start.
   *
   * @param events the event count of each disk, by device UUID
   * @param inSync the disks that are in sync according to the available superblocks, by name
   * @param membersMissing whether the available superblocks list members that are not available
   */
  record AvailableDisks(
      Map<UUID, Long> events, Map<String, Superblock> inSync, boolean membersMissing) {}

  /** An action with which other nodes must not interfere. */
  @FunctionalInterface
  interface Work {
    void run() throws IOException;
  }

  /**
   * The state that the superblocks of all active members record.
   *
   * @param source the number of a member that has this state
   */
  record Committed(InSyncMembers inSync, int source) {
    /** Returns the event count of the superblocks. */
    public long events() {
      return inSync.events();
    }
  }

  /**
   * A resync window: the ranges in which data is being copied.
   *
   * @param parts at least one range; the ranges are non-empty, ascending and not adjacent
   */
  record Window(List<SectorRange> parts) {
    public Window {
      parts = List.copyOf(parts);
      checkArgument(!parts.isEmpty(), "a window must have at least one range");
      long end = -1;
      for (SectorRange part : parts) {
        checkArgument(!part.isEmpty() && part.start() > end, "%s is not a valid window", parts);
        end = part.end();
      }
    }

    /** Returns a window that consists of one range. */
    public static Window of(SectorRange range) {
      return new Window(List.of(range));
    }

    /** Returns the range from the first copied sector to the last. */
    public SectorRange range() {
      return new SectorRange(parts.getFirst().start(), parts.getLast().end());
    }

    /** Returns whether one of the parts contains the whole range. */
    public boolean holds(SectorRange range) {
      return parts.stream().anyMatch(part -> part.contains(range));
    }
  }

  /** The right to copy data between members. */
  interface Permit extends AutoCloseable {
    /**
     * Announces to all nodes the windows that are copied from now on, replacing the previous
     * announcement. Returns when no other node is writing in the windows' ranges. Must be called by
     * one thread at a time.
     *
     * @param windows at most two windows, which do not overlap; if there are two, the first must
     *     have been announced before
     * @throws IOException if some nodes may not have received the announcement; only previously
     *     announced ranges may then be copied
     */
    void announce(List<Window> windows) throws IOException;

    /** Returns the approximate maximum number of sectors that a window should span. */
    long windowSectors();

    /**
     * Returns whether a repair on any node is waiting for the permit. In that case, a running
     * resync soon releases the permit and requests it again.
     */
    boolean isWanted();

    @Override
    void close();
  }

  /** Returns the port for an array that is not shared with other nodes. */
  static ClusterPort singleNode() {
    return new StandaloneClusterPort();
  }
}
