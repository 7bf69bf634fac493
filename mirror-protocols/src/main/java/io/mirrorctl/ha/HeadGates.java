package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.lock.Tenures;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.record.SharedRecords;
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
 * The part that one incarnation of a node has among the heads of its cluster: what the {@linkplain
 * SharedGate gates} of all its LUNs need.
 *
 * <p>Threading: any thread but the node's loop, as methods wait for it.
 */
public final class HeadGates implements Closeable {
  private static final System.Logger LOG = System.getLogger(HeadGates.class.getName());

  private static final String LOCKSPACE = "heads";
  private static final int MOST_HEADS = 64;

  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(5);
  private static final long RECENT = TimeUnit.SECONDS.toNanos(30);

  private final Lockspace.Node node;
  private final Membership membership;
  private final Lockspace lockspace;
  private final SharedRecords luns;
  private final Set<Runnable> onViewChange = new CopyOnWriteArraySet<>();

  /** By array: what to do if its record is not there. */
  private final Map<UUID, Restorer> onLoss = new ConcurrentHashMap<>();

  /** By the ticker; 0 for never. */
  private volatile long lastInVain;

  private HeadGates(Lockspace.Node node, Membership membership, Lockspace lockspace) {
    this.node = node;
    this.membership = membership;
    this.lockspace = lockspace;
    this.luns = new SharedRecords(node, "luns");
  }

  /**
   * Meets the other heads.
   *
   * @param node of this incarnation
   * @param parameters settings that all heads have to share, by name
   * @throws IOException if a setting is another one there, naming both, or this node is out of the
   *     cluster
   */
  public static HeadGates join(
      Lockspace.Node node, Membership membership, Map<String, String> parameters)
      throws IOException {
    String what = "joining the nodes that serve iSCSI";
    JoinOutcome outcome =
        Await.done(
            Lockspace.join(
                node,
                LOCKSPACE,
                new LockspaceSettings(MOST_HEADS, parameters),
                new LockspaceListener() {}),
            what);
    switch (outcome) {
      case JoinOutcome.Joined(Lockspace lockspace) -> {
        lockspace.removeUnused();
        var gates = new HeadGates(node, membership, lockspace);
        membership.onViewChange(gates::viewChanged);
        gates.viewChanged();
        var _ = Await.done(gates.luns.watch(gates::lunsChanged), "watching the LUNs");
        return gates;
      }
      case JoinOutcome.Mismatch(String parameter, String ours, String theirs) ->
          throw new IOException(
              ("%s: %s is \"%s\" on this node and \"%s\" on the others; use the same"
                      + " value on all nodes")
                  .formatted(what, parameter, ours, theirs));
      case JoinOutcome.Full(int members, int _) ->
          throw new IOException("%s: there are %d already".formatted(what, members));
      case JoinOutcome.Halted(String reason) -> throw new IOException(what + ": " + reason);
    }
  }

  private void viewChanged() {
    lockspace.nodesGone();
    onViewChange.forEach(Runnable::run);
  }

  private void lunsChanged() {
    Background.onSuccess(
        luns.names(),
        names ->
            onLoss.forEach((array, restorer) -> {
              if (!names.contains(array.toString())) {
                env().ioWhenPossible(() -> restore(array, restorer));
              }
            }));
  }

  /**
   * Whether no other head can go on without this one at this moment, by its own clocks. Asked
   * before each answer to an initiator: without it, the answer may be of an old record.
   */
  public boolean hasLease() {
    return node.standing().hasLease();
  }

  /**
   * The incarnation by which {@link io.mirrorctl.scsi.state.NexusSession sessions} at this head
   * name it.
   */
  public long incarnation() {
    return node.standing().incarnation();
  }

  /** For other locks among heads. A node joins it once in an incarnation. */
  public Lockspace lockspace() {
    return lockspace;
  }

  /** Whether a node is among the heads, also if it does not serve yet. */
  public boolean isMember(int number) {
    return lockspace.view().slots().stream()
        .anyMatch(slot ->
            slot instanceof SlotState.Member(int one, long incarnation)
                && one == number
                && !node.standing().isGone(incarnation));
  }

  /** Leaves the heads. All gates are closed before. */
  @Override
  public void close() throws IOException {
    if (node.standing().end().isEmpty()) {
      LeaveOutcome _ =
          Await.done(
              lockspace.leave(Lockspace.Leaving.CLEAN), "leaving the nodes that serve iSCSI");
    }
  }

  // for the gates

  Env env() {
    return node.env();
  }

  Membership membership() {
    return membership;
  }

  /** The records of all LUNs. */
  SharedRecords luns() {
    return luns;
  }

  Standing standing() {
    return node.standing();
  }

  /**
   * For how long, in nanoseconds, a head waits for the gate of a LUN before it goes on without it.
   * If one dead head holds several gates, the head waits that long only once.
   */
  long patience() {
    long vain = lastInVain;
    return vain != 0 && env().ticker().read() - vain < RECENT ? PATIENCE / 50 : PATIENCE;
  }

  /** Somebody has waited for as long, and goes on. */
  void waitedInVain() {
    lastInVain = env().ticker().read();
  }

  /** Runs a task on the loop whenever nodes have come or gone, until {@link #forget}. */
  void onViewChange(Runnable task) {
    onViewChange.add(task);
  }

  void forget(Runnable task) {
    onViewChange.remove(task);
  }

  /** Writes the record of a LUN again if the cluster has lost it. */
  @FunctionalInterface
  public interface Restorer {
    /** Returns whether it did. */
    boolean restore() throws IOException;
  }

  /** Calls a restorer whenever the record of a LUN may be lost, until it is forgotten. */
  public void onLoss(UUID array, Restorer restorer) {
    onLoss.put(array, restorer);
  }

  /** Forgets only this restorer: one that serves the LUN anew by now is still called. */
  public void forget(UUID array, Restorer restorer) {
    boolean _ = onLoss.remove(array, restorer);
  }

  void restore(UUID array, Restorer restorer) {
    try {
      if (restorer.restore()) {
        LOG.log(
            Level.WARNING, "the LUN record of array {0} was deleted and has been restored", array);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // this node is out
    }
  }

  /**
   * Whether nothing that dead nodes have sent can reach the array any more: the slots that they had
   * are taken over.
   */
  boolean isSettled(UUID array) throws IOException {
    return Await.done(Tenures.slots(node.store(), "md-" + array), "reading who uses array " + array)
        .stream()
        .noneMatch(this::isOfTheDead);
  }

  private boolean isOfTheDead(SlotState slot) {
    return switch (slot) {
      case SlotState.Free _ -> false;
      case SlotState.NeedsTakeover _ -> true;
      case SlotState.Member(int _, long incarnation) ->
          node.standing().isGone(incarnation) || isDeadHead(incarnation);
    };
  }

  /** The heads' view may be newer than the cluster's as this node knows it. */
  private boolean isDeadHead(long incarnation) {
    return lockspace.view().slots().stream()
        .anyMatch(slot ->
            slot instanceof SlotState.NeedsTakeover dead && dead.incarnation() == incarnation);
  }
}
