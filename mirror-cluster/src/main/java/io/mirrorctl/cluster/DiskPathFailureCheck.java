package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.collect.ImmutableSet;
import com.google.common.collect.ImmutableSortedSet;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.cluster.MemberDiskPathProber.Reachability;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.Delivery;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.function.IntFunction;

/**
 * A check that distinguishes a failed disk from a failure of this node's path to the disk. If only
 * the path has failed, this node stops using the array, and the other nodes keep using the member
 * (docs/protocols/array.md, A lost path). If no other node uses the array, the two kinds of failure
 * cannot be distinguished, and this node keeps using the array. It also keeps the array if it wins
 * a partition; see {@link PartitionResolver}.
 *
 * <p>A path failure goes undetected if it occurs after the check, while this node is writing the
 * superblocks. In that case, the member is marked as failed on all nodes.
 *
 * <p>Threading: may be called from any thread except the event loop. Methods block, but not for
 * much longer than the probe timeout. In a partition, they can wait for a slow disk until it counts
 * as silent.
 */
final class DiskPathFailureCheck {
  /**
   * The reply that means "this node can still reach the disk". The reply is encoded as a refusal of
   * the query, with this text as the reason.
   */
  static final String REACHABLE_REASON = "reached";

  private static final String NO_ANSWER = "it does not answer";

  private static final System.Logger LOG = Slf4jLoggerBridge.of(DiskPathFailureCheck.class);

  /**
   * A listener that is notified when this node must stop using the array. When the listener is
   * called, this node holds the array's {@code token} lock, or its holder waits for this node.
   */
  interface Listener {
    void onPathLost(PathLoss loss);
  }

  /**
   * A report that this node has lost its path to a member, although another node can still reach
   * the member.
   *
   * @param number the number of the member; empty if the loss does not concern a single member
   * @param reachedBy the slot of the node that can reach the member; empty if no node was asked
   */
  record PathLoss(Optional<Integer> number, Optional<Integer> reachedBy, String cause) {}

  private final PathPolicy policy;
  private final MemberDiskPathProber prober;

  /**
   * The members that this node recently found unreachable, each with the cause of the failure. Each
   * entry remains until the disk's failure has been processed.
   */
  private final ConcurrentMap<Integer, String> unreachable = new ConcurrentHashMap<>();

  private volatile Optional<PartitionResolver> partitions = Optional.empty();

  private final Object lock = new Object();
  private Optional<Listener> listener = Optional.empty();
  private Optional<PathLoss> loss = Optional.empty();

  DiskPathFailureCheck(PathPolicy policy, Env env) {
    this.policy = policy;
    this.prober = new MemberDiskPathProber(policy.limit(), env);
  }

  /**
   * Returns whether path checking is enabled. With path checking, this node fails a member only
   * after asking whether the other nodes can still reach that member.
   */
  boolean isEnabled() {
    return policy.leaves();
  }

  /** Sets the resolver of partitions, which is used only if the policy picks a side. */
  void setPartitions(PartitionResolver resolver) {
    partitions = Optional.of(resolver).filter(_ -> policy.picksSide());
  }

  /** Returns the resolver of partitions, or empty if this node picks no side. */
  Optional<PartitionResolver> partitions() {
    return partitions;
  }

  /** Sets the listener, which is notified immediately if a path has already been lost. */
  void setListener(Listener next) {
    Optional<PathLoss> before;
    synchronized (lock) {
      listener = Optional.of(next);
      before = loss;
    }
    before.ifPresent(next::onPathLost);
  }

  /**
   * Probes the members whose I/O has failed on this node, and records which of them are
   * unreachable. This method is called before this node acquires the array's {@code token} lock.
   */
  void probeSuspects(Optional<ArrayControl> array, Set<Integer> suspects) throws IOException {
    if (array.isEmpty() || suspects.isEmpty()) {
      return;
    }
    var unknown = new TreeSet<Integer>();
    for (int number : suspects) {
      if (array.get().isSilent(number)) {
        unreachable.put(number, NO_ANSWER);
      } else {
        unknown.add(number);
      }
    }
    probeMembers(array.get(), unknown)
        .forEach((number, reach) -> cause(reach, true).ifPresent(c -> unreachable.put(number, c)));
  }

  /** Probes every member that receives writes, to determine which of them this node can reach. */
  Map<Integer, Reachability> probeMembers(ArrayControl array) throws IOException {
    return probeMembers(array, array.receiving());
  }

  /**
   * Returns the members that {@link #probeSuspects} could not reach. A member is listed only until
   * its failure has been processed.
   */
  Set<Integer> unreachableMembers() {
    return Set.copyOf(unreachable.keySet());
  }

  /**
   * Returns whether this node is abandoning the array or has abandoned it; see {@link
   * #abandonArray}.
   */
  boolean isAbandoned() {
    synchronized (lock) {
      return loss.isPresent();
    }
  }

  /**
   * Throws if this node has abandoned the array. A node must not change an array that it has
   * abandoned.
   */
  void checkNotAbandoned() throws IOException {
    if (isAbandoned()) {
      throw new IOException("this node has abandoned the array");
    }
  }

  /** Discards the results of {@link #probeSuspects} for the given members. */
  void forget(Set<Integer> suspects) {
    unreachable.keySet().removeAll(suspects);
  }

  /** Returns whether this node can reach a member, in response to another node's query. */
  boolean isReachable(ArrayControl array, int number) {
    if (isKnownUnreachable(array, number) || array.isSilent(number)) {
      return false;
    }
    // In a partition, a wrong "no" would let the asking node take the array without a survey.
    CompletableFuture<Reachability> probe =
        mayBePartitioned(array, number)
            ? probeAllowingSlowDisk(array, number)
            : prober.probe(array, number);
    try {
      return Await.uninterruptibly(probe, "reaching member " + number)
          instanceof Reachability.Reached;
    } catch (IOException e) {
      throw new IllegalStateException(e); // A probe always produces a result.
    }
  }

  /** Returns whether this node picks sides and has lost a member other than the given one. */
  private boolean mayBePartitioned(ArrayControl array, int number) {
    return partitions.isPresent()
        && array.receiving().stream()
            .filter(other -> other != number)
            .anyMatch(other -> unreachable.containsKey(other) || hasLostSession(array, other));
  }

  /**
   * Returns the members that receive writes and that this node can reach. The result includes
   * members that are slow but not silent.
   */
  ImmutableSortedSet<Integer> reachableMembers(ArrayControl array) throws IOException {
    var candidates = new TreeSet<>(array.receiving());
    candidates.removeIf(number -> isKnownUnreachable(array, number) || array.isSilent(number));
    candidates.removeAll(
        unreachableMembers(probeAll(candidates, number -> probeAllowingSlowDisk(array, number))));
    return ImmutableSortedSet.copyOf(candidates);
  }

  private CompletableFuture<Reachability> probeAllowingSlowDisk(ArrayControl array, int number) {
    return prober.probeAllowingSlowDisk(array, number, () -> isKnownUnreachable(array, number));
  }

  /**
   * Returns whether requests wait for a member that has neither failed nor lost its connection.
   * Such a member may still respond before its timeout.
   */
  boolean mayStillRespond(ArrayControl array, int number) {
    return array.isUnresponsive(number) && !isKnownUnreachable(array, number);
  }

  private boolean isKnownUnreachable(ArrayControl array, int number) {
    return unreachable.containsKey(number) || isWaitingForConnection(array, number);
  }

  /**
   * Asks the other nodes whether they can reach the members that this node cannot reach. The check
   * covers every member that receives writes, not just those whose I/O has failed.
   *
   * @return the members that no node can reach
   * @throws IOException if another node can reach a member that this node cannot; this node then
   *     abandons the array
   */
  @CanIgnoreReturnValue
  Set<Integer> check(
      ArrayTokenLock.Handle held, Optional<ArrayControl> array, Set<Integer> suspects)
      throws IOException {
    if (!policy.leaves() || held.peerSlots().isEmpty()) {
      return Set.of();
    }
    if (array.isEmpty()) {
      if (!suspects.isEmpty()) {
        throw new IOException("a member failed while the array was being assembled");
      }
      return Set.of();
    }
    var unknown = new TreeSet<>(suspects);
    unknown.addAll(array.get().receiving());
    unknown.removeAll(unreachable.keySet());
    Map<Integer, Reachability> found = probeMembers(array.get(), unknown);
    boolean arrayUnusable = !array.get().canDoWithout(unreachableMembers(found));
    var lost = new TreeMap<Integer, String>();
    found.forEach((number, reach) ->
        cause(reach, arrayUnusable || suspects.contains(number))
            .ifPresent(c -> lost.put(number, c)));
    for (int number : suspects) {
      String before = unreachable.get(number);
      if (before != null) {
        lost.put(number, before);
      }
    }
    var unreachableFromAll = new TreeSet<Integer>();
    for (Map.Entry<Integer, String> member : lost.entrySet()) {
      int number = member.getKey();
      if (!askOtherNodes(held, array.get(), number, member.getValue(), suspects.contains(number))) {
        unreachableFromAll.add(number);
      }
    }
    return ImmutableSet.copyOf(unreachableFromAll);
  }

  /**
   * Returns whether requests are stalled because this node is reconnecting to a member. During a
   * reconnect, a probe would reveal nothing new and would prolong the stall.
   */
  private static boolean isWaitingForConnection(ArrayControl array, int number) {
    return hasLostSession(array, number) && array.isUnresponsive(number);
  }

  private static boolean hasLostSession(ArrayControl array, int number) {
    return array.sessions(number).flatMap(DiskServerSessionRecovery::lostSession).isPresent();
  }

  static Set<Integer> unreachableMembers(Map<Integer, Reachability> found) {
    return found.entrySet().stream()
        .filter(entry -> !(entry.getValue() instanceof Reachability.Reached))
        .map(Map.Entry::getKey)
        .collect(toImmutableSet());
  }

  /** Asks the other nodes about a member, and returns whether any node can reach it. */
  private boolean askOtherNodes(
      ArrayTokenLock.Handle held, ArrayControl array, int number, String cause, boolean suspect)
      throws IOException {
    if (partitions.isPresent() && !array.receiving().contains(number)) {
      return false; // The member may have been excluded although a node of this side reaches it.
    }
    LOG.log(
        Level.WARNING,
        "member {0} is unreachable from this node; checking whether the other nodes can reach it: {1}",
        number,
        cause);
    Optional<Delivery.Refused> refused = held.propose(new ClusterMessage.Probe(number));
    if (refused.isPresent() && refused.get().reason().equals(REACHABLE_REASON)) {
      if (!suspect
          && probeMembers(array, Set.of(number)).get(number) instanceof Reachability.Reached) {
        LOG.log(Level.INFO, "member {0} is reachable again after a brief outage", number);
        return true;
      }
      if (!suspect && !array.receiving().contains(number)) {
        // The probe failed only because the member is already being failed for all nodes.
        return true;
      }
      if (suspect && array.isBack(number)) {
        LOG.log(Level.INFO, "member {0} is responding again after an outage", number);
        return true;
      }
      if (array.withAbandonedWrites().contains(number) && array.canDoWithout(Set.of(number))) {
        LOG.log(
            Level.WARNING,
            "this node cannot leave the array yet, because it still has writes in flight"
                + " to member {0}",
            number);
        return true;
      }
      if (partitions.isPresent() && partitions.get().keepArrayOrPrepareToLeave(held, array)) {
        return array.receiving().contains(number);
      }
      abandonArray(new PathLoss(Optional.of(number), Optional.of(refused.get().slot()), cause));
      throw new DeviceException(
          IoFailure.GONE,
          "member %d is reachable from another node but not from this one: %s"
              .formatted(number, cause));
    }
    return false;
  }

  /** Makes this node abandon (stop using) the array. */
  void abandonArray(PathLoss found) {
    Optional<Listener> currentListener;
    synchronized (lock) {
      if (loss.isPresent()) {
        return;
      }
      loss = Optional.of(found);
      currentListener = listener;
    }
    currentListener.ifPresent(target -> target.onPathLost(found));
  }

  /**
   * Returns the reason why a member counts as unreachable, or empty if it counts as reachable. A
   * timeout counts as a failure only if {@code suspect} is true, because the disk might merely be
   * slow. The caller sets {@code suspect} if the member's I/O has already failed. It also sets the
   * flag if the array cannot run without the members that the probe failed to reach.
   */
  private static Optional<String> cause(Reachability reach, boolean suspect) {
    return switch (reach) {
      case Reachability.Reached _ -> Optional.empty();
      case Reachability.Failed(var cause) -> Optional.of(cause);
      case Reachability.TimedOut _ -> suspect ? Optional.of(NO_ANSWER) : Optional.empty();
    };
  }

  private Map<Integer, Reachability> probeMembers(ArrayControl array, Set<Integer> numbers)
      throws IOException {
    return probeAll(numbers, number -> prober.probe(array, number));
  }

  private static Map<Integer, Reachability> probeAll(
      Set<Integer> numbers, IntFunction<CompletableFuture<Reachability>> probe) throws IOException {
    var pending = new TreeMap<Integer, CompletableFuture<Reachability>>();
    for (int number : numbers) {
      pending.put(number, probe.apply(number));
    }
    var found = new TreeMap<Integer, Reachability>();
    for (Map.Entry<Integer, CompletableFuture<Reachability>> entry : pending.entrySet()) {
      found.put(
          entry.getKey(),
          Await.uninterruptibly(entry.getValue(), "reaching member " + entry.getKey()));
    }
    return found;
  }
}
