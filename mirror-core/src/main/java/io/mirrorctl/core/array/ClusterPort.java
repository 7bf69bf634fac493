package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.OwnershipRecord;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.FailureRecording;
import java.io.IOException;
import java.time.Duration;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * The interface through which an array coordinates with its cluster. A single-node array runs the
 * same code as a shared array, but uses the implementation from {@link #singleNode}.
 *
 * <p>Threading: these methods may be called from any thread except the cluster layer's internal
 * threads. Methods that declare exceptions may block.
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
   * Returns the slots of the other nodes that use the array; the set may be empty. No node can join
   * during assembly or during {@link SetChange#commit}. If this method is called during one of
   * those operations, the result therefore stays valid until that operation ends.
   */
  Set<Integer> otherSlots();

  /**
   * Returns a count of node deaths, or a negative number if a slot is currently waiting for a
   * takeover. The count increases each time that a bitmap slot starts to wait for a takeover. If
   * two calls return the same count, no node died between the calls. Callers use the count to
   * detect that a node died during a copy.
   */
  long deaths();

  /**
   * Returns whether the cluster probes a member disk before failing it on all nodes. The probe is
   * needed because an error on one node might only mean that the node has lost its path to the
   * disk. The member is listed in {@link SetChange#suspects} until its failure is {@link
   * SetChange#confirm confirmed}.
   */
  default boolean checksPaths() {
    return false;
  }

  /**
   * Reports that a client request failed on every in-sync member. The array does not mark any of
   * those members as faulty, because this node might simply have lost its paths to the disks. This
   * method returns immediately.
   */
  default void allFailed() {}

  /**
   * Reports that requests are waiting because this node has no connection to a disk server. The
   * array calls this method repeatedly for as long as the requests wait. This method returns
   * immediately.
   */
  default void serverUnreachable() {}

  /**
   * Reports whether this node is stranded, which means that it has long been unable to read or
   * renew its ownership record on any in-sync member. The array calls this method every few
   * seconds. This method returns immediately.
   *
   * @param lastClaims the record that each in-sync member acknowledged last, by device UUID; empty
   *     if this node is not stranded
   */
  default void reportStranded(ImmutableMap<UUID, OwnershipRecord> lastClaims) {}

  /**
   * Returns how long requests wait for a disk server before {@link #confirmUnreachable} is called.
   */
  default Duration unreachableDiskTimeout() {
    return Timeouts.SLOW_DISK;
  }

  /**
   * Decides whether all nodes should treat the member as unreachable. If they should, the callback
   * {@code confirmed} runs on an I/O thread. This method does not block. The array repeats the call
   * for as long as requests wait.
   */
  default void confirmUnreachable(int number, Runnable confirmed) {}

  /**
   * Changes the set of members on every node (docs/protocols/array.md, A change of members). The
   * method first waits until no other node can make a change. If the change {@linkplain
   * SetChange#isDone is no longer needed} when the wait ends, the method returns immediately. If
   * the change is still needed, all nodes pause member I/O and drain the requests in flight. During
   * the pause, {@link SetChange#commit} runs on this node and all nodes read the new superblocks.
   * Finally, all nodes resume I/O.
   *
   * @throws IOException if the change could not start, or {@link SetChange#commit} threw; after
   *     this exception, this node can no longer use the array
   */
  void transact(SetChange change) throws IOException;

  /**
   * Refuses to start the array if all available disks are known to be stale. Only the first node to
   * start the array makes this check. This method is called before anything is written to the
   * disks.
   *
   * @throws ArrayException if the cluster knows that none of the disks is current
   */
  default void refuseStale(AvailableDisks disks) throws IOException {}

  /**
   * Returns how the array records the causes of failures, if it does. A writable array calls this
   * method once, before it writes to a disk.
   */
  default Optional<FailureRecording> failureRecording(UUID array) {
    return Optional.empty();
  }

  /** Records the array's members in the cluster just before this node starts the array. */
  default void recordStart(InSyncMembers members) throws IOException {}

  /**
   * Reports the superblocks of the in-sync members of a new set, after they are durable and before
   * the set takes effect. I/O is paused.
   *
   * @throws IOException if the set must not take effect
   */
  default void beforeActivation(List<Superblock> inSync) throws IOException {}

  /**
   * Ensures that a change to the array's members is recorded in the cluster after another node has
   * made the change. Nodes that run earlier releases do not record their own changes. At the time
   * of the call, I/O is still paused on all nodes.
   */
  default void recordPeerChange(InSyncMembers members) throws IOException {}

  /**
   * Runs an action under the array's cluster-wide lock. During the action, other nodes cannot join,
   * leave or change the set of members.
   */
  void exclusively(Work work) throws IOException;

  /**
   * Runs a task under the array's cluster-wide lock, between {@link SnapshotHold#begin} and {@link
   * SnapshotHold#end} on all other nodes. An exception has no effect on the array.
   *
   * @return the obstacle that the task or any node has reported
   */
  default Optional<SnapshotHold.Obstacle> whilePeersHold(
      Supplier<Optional<SnapshotHold.Obstacle>> task) throws IOException {
    return task.get();
  }

  /**
   * Checks that the nodes can still share the array after a resize.
   *
   * @throws IOException if the nodes cannot share the array at the new size; the message says what
   *     to do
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
    /** The redo area is being created or removed, which changes the usable size of the array. */
    CHANGING,
    KEPT
  }

  /**
   * Declares to the cluster the state of the redo area, which is the journal for atomic writes.
   * After this call, another node can start the array only if that node declares the same state. No
   * node can start the array as long as the state is {@link RedoUse#CHANGING}.
   *
   * @throws IOException if another node is using the array, or if the caller wants to change the
   *     area during a pending takeover. After this exception, the caller declares the previous
   *     state again
   */
  default void redo(RedoUse use) throws IOException {}

  /**
   * Changes the checksum settings by running {@code work}. Before {@code work} runs, every node
   * prepares for the change (see {@linkplain PeerChecksumRequestHandler#prepareChange
   * prepareChange}). During the change, other nodes cannot join, leave or change the member disks.
   * However, {@code work} itself is allowed to change the member disks.
   *
   * @throws IOException if a node refuses, in which case {@code work} has not run
   */
  default void changeChecksums(long neededSectors, Work work) throws IOException {
    work.run();
  }

  /**
   * Asks the node in the given slot which blocks it has written; see {@link
   * PeerChecksumRequestHandler#writtenBlocks}. This method must be called within {@link
   * #exclusively}.
   *
   * @return empty if no node replies for that slot
   */
  default Optional<BitSet> writtenBlocks(int slot, long first, int count) throws IOException {
    return Optional.empty();
  }

  /**
   * Declares to the cluster whether the array has checksums. After this call, another node can
   * start the array only if its own checksum setting is the same.
   *
   * @throws ArrayException if other nodes are using the array with a different setting
   */
  default void keepsChecksums(boolean value) throws IOException {}

  /**
   * Acquires the resync permit, which is the exclusive right to copy data between members. This
   * method waits until no other node holds the permit. Closing the permit releases it.
   */
  Permit beginResync() throws IOException, InterruptedException;

  /**
   * Acquires the resync permit like {@link #beginResync}, but only to compare members. Other nodes
   * can see that the permit is held for a check.
   */
  default Permit beginCheck() throws IOException, InterruptedException {
    return beginResync();
  }

  /** Acquires the resync permit like {@link #beginResync}, but only to compute checksums. */
  default Permit beginFill() throws IOException, InterruptedException {
    return beginCheck();
  }

  /**
   * Acquires the exclusive right to copy data, in order to make a short repair that a client
   * request is waiting for. This method works like {@link #beginResync}. While the repair is
   * waiting for the permit, {@link Permit#isWanted} returns true on the node that holds it.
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
   * Returns the incarnation number of the node that holds the given slot. Each node writes its
   * incarnation number into the array's ownership records. Returns empty if the incarnation is
   * unknown.
   */
  default OptionalLong incarnation(int slot) {
    return OptionalLong.empty();
  }

  /**
   * Returns the damage that this node's late writes might have caused. A late write was issued
   * before the node rejoined the cluster, and might have reached a disk after the node was declared
   * dead. This method is called during assembly.
   */
  default Optional<LateWriteImpact> late() {
    return Optional.empty();
  }

  /**
   * The owner of an array. While the array is in use, the owner's identity is stored in an
   * ownership record on the member disks.
   */
  interface Claimant {
    /** Returns the owner, which does not change while the array is in use. */
    ArrayOwnerIdentity owner();

    /** Returns the epoch of the owner's current cluster view. */
    long epoch();

    /**
     * Returns the most recent known lease renewal of another cluster node. The result is empty if
     * the other node is no longer in the cluster or can no longer renew its lease.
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

  /**
   * The steps that this node performs when the array's set of members changes. A single thread
   * calls all methods.
   */
  interface SetChange {
    /**
     * Returns whether another node has already made the change, so that nothing remains to be done.
     */
    boolean isDone();

    /** Returns the minimum event count that the superblocks will have after the change. */
    long events();

    /** Returns the numbers of the failed members that the change excludes. */
    Set<Integer> failing();

    /**
     * Stores why the given members are {@link #failing}. Call this method before other nodes learn
     * of the failures, because those nodes complete the change if this node dies.
     */
    void recordCauses(Set<Integer> numbers);

    /**
     * Returns the numbers of the suspect members, which failed on this node but might still work on
     * other nodes. Suspect members exist only if {@link ClusterPort#checksPaths path checking} is
     * enabled. Before the change, the cluster determines for each failure whether the disk itself
     * has failed, or only this node's path to it.
     */
    Set<Integer> suspects();

    /**
     * Confirms that every node must mark the given members as faulty. This method is called when no
     * other node has a better path to those disks than this node has. If one of these members
     * {@linkplain ArrayControl#isBack responds again}, it is re-added after the change.
     */
    void confirm(Set<Integer> numbers);

    /**
     * Returns the disks that join the array or start to receive writes as a result of this change.
     * Before I/O is paused, every node is asked whether it can reach these disks. If the change
     * turns out to be impossible, the list is empty and {@link #isDone} returns true.
     */
    List<Incoming> incoming();

    /**
     * Returns the numbers of the members that this change removes from the array. Any node is
     * allowed to refuse the removal of these members.
     */
    Set<Integer> leaving();

    /**
     * Returns the new bitmap geometry if the change resizes the array. Every node either prepares
     * for the new geometry or refuses the change.
     */
    Optional<BitmapGeometry> resized();

    /**
     * Reports that a node has refused the change. The members stay unchanged, and the caller that
     * requested the change receives the reason.
     */
    void refused(int slot, String reason);

    /**
     * Reports that a node has refused a resize because a member is too small on that node. The
     * effect is the same as for {@link #refused}.
     */
    void tooSmall(int slot, int number);

    /**
     * Reports that a node has refused the change because it cannot find a disk that is being added.
     * This call has the same effect as {@link #refused}.
     */
    void unseen(int slot);

    /** Pauses this node's member I/O, and waits until all member I/O in flight has completed. */
    void hold();

    /**
     * Reports that the given members have also failed on other nodes. Called between {@link #hold}
     * and {@link #commit}.
     */
    void alsoFailing(Set<Integer> numbers);

    /**
     * Reports that another node has had a write error on a member disk since the last change of
     * members. The other node might be marking the affected member as faulty, or might have
     * returned the error to its client. After this call, the change in progress must not mark any
     * member as in sync, because the failed write might not have reached that member. This method
     * is called between {@link #hold} and {@link #commit}.
     */
    void missed();

    /**
     * Writes the change durably to the members and applies it on this node. If the change is
     * impossible, this method rewrites the superblocks with the previous set of members and a
     * higher event count. If the change is rejected, the reason is saved so that the caller can
     * report it.
     *
     * @throws IOException if the superblocks of the members cannot be made consistent
     */
    Committed commit() throws IOException;

    /**
     * Records in the superblocks which members are excluded. This method is called after all nodes
     * have adopted the change and before they resume I/O. Until this method has run, the
     * superblocks indicate that the excluded members might have newer data. Starting the array
     * without those members during that time would produce a warning about missing data.
     *
     * @return empty on success. If a member failed in the meantime, the result is a new state. All
     *     nodes must adopt the new state before this method is called again
     * @throws IOException if the superblocks of the members cannot be made consistent
     */
    Optional<Committed> conclude() throws IOException;

    /** Resumes this node's I/O. Called even if the change failed. */
    void resume();
  }

  /**
   * A disk that joins the array, or a member that starts to receive writes. Every node must be able
   * to reach the disk before the change is made.
   *
   * @param device the disk's UUID
   * @param disk the disk's name on this node
   */
  record Incoming(int number, UUID device, String disk) {}

  /**
   * The members that were in sync at a given event count of the array.
   *
   * @param disks the members' names, by device UUID. Each node can have its own name for a disk
   */
  record InSyncMembers(long events, ImmutableMap<UUID, String> disks) {}

  /**
   * The disks that are available for starting an array.
   *
   * @param events the event count of each disk, by device UUID
   * @param inSync the disks that are in sync according to the available superblocks, by name
   * @param membersMissing whether the available superblocks list members that are not available
   */
  record AvailableDisks(
      Map<UUID, Long> events, Map<String, Superblock> inSync, boolean membersMissing) {}

  /**
   * A record, kept outside the disks, of which members of an unshared array hold all data.
   *
   * <p>Threading: one call at a time, from any thread. Methods may block.
   */
  interface CurrentDiskRecord {
    /** The record of an array whose user keeps none. */
    CurrentDiskRecord NONE =
        new CurrentDiskRecord() {
          @Override
          public void checkStart(AvailableDisks disks) {}

          @Override
          public void update(List<Superblock> inSync) {}
        };

    /** Implements {@link ClusterPort#refuseStale}. */
    void checkStart(AvailableDisks disks) throws IOException;

    /** Implements {@link ClusterPort#beforeActivation}. */
    void update(List<Superblock> inSync) throws IOException;
  }

  /** An action that must run without interference from other nodes. */
  @FunctionalInterface
  interface Work {
    void run() throws IOException;
  }

  /**
   * The committed array state, which is stored in the superblock of every active member.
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

    /** Returns whether the given range lies entirely within one part of this resync window. */
    public boolean holds(SectorRange range) {
      return parts.stream().anyMatch(part -> part.contains(range));
    }
  }

  /** The right to copy data between members. */
  interface Permit extends AutoCloseable {
    /**
     * Announces to all nodes which resync windows this node will copy. The announcement replaces
     * the previous one. This method returns when no other node is writing inside the announced
     * windows. Only one thread at a time may call this method.
     *
     * @param windows at most two windows, which must not overlap. If there are two windows, an
     *     earlier call must have announced the first window
     * @throws IOException if some nodes might not have received the announcement. After this
     *     exception, the caller may copy only previously announced ranges
     */
    void announce(List<Window> windows) throws IOException;

    /** Returns the approximate maximum size of a resync window, in sectors. */
    long windowSectors();

    /**
     * Returns whether a repair on any node is waiting for this resync permit (the exclusive right
     * to copy data between members). A running resync soon yields to a waiting repair by releasing
     * the permit and then requesting it again.
     */
    boolean isWanted();

    @Override
    void close();
  }

  /** Returns the port for an array that is not shared with other nodes. */
  static ClusterPort singleNode() {
    return singleNode(CurrentDiskRecord.NONE, _ -> Optional.empty());
  }

  /** Returns the port for an unshared array whose node records the current and the failed disks. */
  static ClusterPort singleNode(
      CurrentDiskRecord record, Function<UUID, Optional<FailureRecording>> failures) {
    return new SingleNodeCoordinator(record, failures);
  }
}
