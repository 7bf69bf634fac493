package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotOccupancyReader;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.TimeUnit;

/**
 * This node's membership in the cluster's group of iSCSI heads. An instance lasts for one
 * incarnation of the node, that is, until the node leaves the cluster or halts. The instance also
 * holds the state that is shared by the {@linkplain ClusterLunAdmissionGate admission gates} of all
 * LUNs on the node.
 *
 * <p>Threading: may be called from any thread except the node's event loop, because the methods
 * wait for that loop.
 */
public final class IscsiHeadGroupMembership implements Closeable {
  private static final System.Logger LOG =
      System.getLogger(IscsiHeadGroupMembership.class.getName());

  private static final String LOCKSPACE = "heads";
  private static final int MAX_HEADS = 64;

  private static final long GATE_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(5);
  private static final long RECENT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(30);

  private final Lockspace.Node node;
  private final Membership membership;
  private final Lockspace lockspace;
  private final ClusterTextRecordStore luns;
  private final Set<Runnable> viewListeners = new CopyOnWriteArraySet<>();

  /** The callbacks that restore a missing LUN record, by array. */
  private final Map<UUID, Restorer> restorers = new ConcurrentHashMap<>();

  /**
   * The ticker time at which this head last timed out waiting for a LUN's cluster lock. The value
   * is 0 if no wait has timed out.
   */
  private volatile long lastTimeout;

  private IscsiHeadGroupMembership(
      Lockspace.Node node, Membership membership, Lockspace lockspace) {
    this.node = node;
    this.membership = membership;
    this.lockspace = lockspace;
    this.luns = new ClusterTextRecordStore(node, "luns");
  }

  /**
   * Joins the group of heads.
   *
   * @param node the current incarnation of this node
   * @param parameters the settings that must be the same on all heads, by name
   * @throws IOException if this node is out of the cluster, or if a setting differs from the other
   *     heads' setting; for a differing setting, the message names both values
   */
  public static IscsiHeadGroupMembership join(
      Lockspace.Node node, Membership membership, Map<String, String> parameters)
      throws IOException {
    String what = "joining the nodes that serve iSCSI";
    JoinOutcome outcome =
        Await.uninterruptibly(
            Lockspace.join(
                node,
                LOCKSPACE,
                new LockspaceSettings(MAX_HEADS, parameters),
                new LockspaceListener() {}),
            what);
    return switch (outcome) {
      case JoinOutcome.Joined(Lockspace lockspace) -> {
        lockspace.removeUnused();
        var headGroup = new IscsiHeadGroupMembership(node, membership, lockspace);
        membership.onViewChange(headGroup::handleViewChange);
        headGroup.handleViewChange();
        var _ =
            Await.uninterruptibly(
                headGroup.luns.watch(headGroup::onLunsChanged), "watching the LUNs");
        yield headGroup;
      }
      case JoinOutcome.Mismatch(String parameter, String ours, String theirs) ->
          throw new IOException(
              ("%s: %s is \"%s\" on this node and \"%s\" on the others; use the same"
                      + " value on all nodes")
                  .formatted(what, parameter, ours, theirs));
      case JoinOutcome.Full(int members, int _) ->
          throw new IOException(
              "%s: the group of iSCSI heads is full; it has %d nodes".formatted(what, members));
      case JoinOutcome.Halted(String reason) -> throw new IOException(what + ": " + reason);
    };
  }

  private void handleViewChange() {
    lockspace.nodesGone();
    viewListeners.forEach(Runnable::run);
  }

  private void onLunsChanged() {
    BackgroundTasks.onSuccess(
        luns.names(),
        names ->
            restorers.forEach((array, restorer) -> {
              if (!names.contains(array.toString())) {
                env().ioWhenPossible(() -> restore(array, restorer));
              }
            }));
  }

  /**
   * Returns whether this head's lease is valid according to its own clocks. As long as the lease is
   * valid, no other head can proceed without this head. The head checks the lease before each
   * response to an initiator. If the lease has expired, the response might be based on an outdated
   * LUN record.
   */
  public boolean hasLease() {
    return node.standing().hasLease();
  }

  /**
   * Returns the incarnation number that identifies this head in its {@link
   * io.mirrorctl.scsi.state.NexusSession sessions}.
   */
  public long incarnation() {
    return node.standing().incarnation();
  }

  /**
   * Returns the lockspace of the heads, in which the heads can create additional locks. A node
   * joins this lockspace once per incarnation.
   */
  public Lockspace lockspace() {
    return lockspace;
  }

  /** Returns whether a node is one of the heads, even if it is not serving yet. */
  public boolean isMember(int number) {
    return lockspace.view().slots().stream()
        .anyMatch(slot ->
            slot instanceof SlotState.Member(int one, long incarnation)
                && one == number
                && !node.standing().isGone(incarnation));
  }

  /** Leaves the group of heads. The caller must first close the gates of all LUNs. */
  @Override
  public void close() throws IOException {
    if (node.standing().end().isEmpty()) {
      LeaveOutcome _ =
          Await.uninterruptibly(
              lockspace.leave(Lockspace.Leaving.CLEAN), "leaving the nodes that serve iSCSI");
    }
  }

  // Methods for the gates

  Env env() {
    return node.env();
  }

  Membership membership() {
    return membership;
  }

  /** Returns the records of all LUNs. */
  ClusterTextRecordStore luns() {
    return luns;
  }

  /** Returns this head's membership of the cluster. */
  public Standing standing() {
    return node.standing();
  }

  /**
   * Returns the timeout for acquiring a LUN's cluster lock (the gate), in nanoseconds. When the
   * timeout expires, the head continues without the lock. If a wait for any LUN's lock has timed
   * out recently, this method returns a much shorter timeout, so that a dead head does not cause a
   * full timeout on each of its LUNs.
   */
  long gateTimeoutNanos() {
    long timedOutAt = lastTimeout;
    return timedOutAt != 0 && env().ticker().read() - timedOutAt < RECENT_TIMEOUT_NANOS
        ? GATE_TIMEOUT_NANOS / 50
        : GATE_TIMEOUT_NANOS;
  }

  /** Records that a wait for a LUN's cluster lock has timed out. */
  void recordTimeout() {
    lastTimeout = env().ticker().read();
  }

  /**
   * Registers a task that runs on the event loop whenever nodes have joined or left. The task stays
   * registered until {@link #unregister} is called.
   */
  void onViewChange(Runnable task) {
    viewListeners.add(task);
  }

  void unregister(Runnable task) {
    viewListeners.remove(task);
  }

  /** An action that rewrites the record of a LUN if the cluster has lost it. */
  @FunctionalInterface
  public interface Restorer {
    /** Rewrites the record if it is missing, and returns whether it did so. */
    boolean restore() throws IOException;
  }

  /**
   * Registers a callback that restores the record of a LUN. Until the callback is unregistered, it
   * runs whenever the record might have been lost.
   */
  public void registerRestorer(UUID array, Restorer restorer) {
    restorers.put(array, restorer);
  }

  /**
   * Unregisters the given callback for restoring a deleted LUN record. If a newer callback has been
   * registered for the same LUN, the newer callback stays registered.
   */
  public void unregister(UUID array, Restorer restorer) {
    boolean _ = restorers.remove(array, restorer);
  }

  void restore(UUID array, Restorer restorer) {
    try {
      if (restorer.restore()) {
        LOG.log(
            Level.WARNING, "the LUN record of array {0} was deleted and has been restored", array);
      }
    } catch (IOException e) {
      // This node is out of the cluster.
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage());
    }
  }

  /**
   * Returns whether the array is safe from late I/O by dead nodes. The array is safe once the slots
   * of the dead nodes have been taken over.
   */
  boolean areTakeoversComplete(UUID array) throws IOException {
    return Await.uninterruptibly(
            SlotOccupancyReader.slots(node.store(), "md-" + array),
            "listing the nodes that use array " + array)
        .stream()
        .noneMatch(this::belongsToDeadNode);
  }

  private boolean belongsToDeadNode(SlotState slot) {
    return switch (slot) {
      case SlotState.Free _ -> false;
      case SlotState.NeedsTakeover _ -> true;
      case SlotState.Member(int _, long incarnation) ->
          node.standing().isGone(incarnation) || isDeadHead(incarnation);
    };
  }

  /**
   * Returns whether the incarnation belongs to a dead head. This method consults the heads'
   * lockspace, which may be more up to date than this node's view of the cluster.
   */
  private boolean isDeadHead(long incarnation) {
    return lockspace.view().slots().stream()
        .anyMatch(slot ->
            slot instanceof SlotState.NeedsTakeover dead && dead.incarnation() == incarnation);
  }
}
