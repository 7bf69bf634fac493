package io.mirrorctl.dlm.cluster;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.Probes.Reach;
import io.mirrorctl.dlm.log.DlmLogger;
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

/**
 * Finds out whether a member that fails here has failed for all, or only this node has lost its
 * path to it; then this node gives up the array, and the others go on with the member
 * (docs/protocols/array.md, A lost path). The last node of an array asks nobody and so never
 * leaves.
 *
 * <p>Not covered: a member that answers the probes, and first fails while this node writes
 * superblocks. It is failed for all.
 *
 * <p>Threading: any thread but the loop's; methods block, but not for much longer than the limit.
 */
final class DiskPaths {
  /** The reason with which a node that reaches a member refuses to fail that member. */
  static final String REACHED = "reached";

  private static final System.Logger LOG = DlmLogger.of(DiskPaths.class);

  /** Notified that the array must be given up; the caller holds the token, or has its I/O held. */
  interface Listener {
    void lost(Loss loss);
  }

  /**
   * A member that another node reaches.
   *
   * @param number of the member; empty if it is not a single one
   * @param reachedBy slot of the node that does; empty if nobody was asked
   */
  record Loss(Optional<Integer> number, Optional<Integer> reachedBy, String cause) {}

  private final PathPolicy policy;
  private final Probes probes;

  /** Members that this node has just not reached, and why; as long as a change waits for them. */
  private final ConcurrentMap<Integer, String> unreached = new ConcurrentHashMap<>();

  private final Object lock = new Object();
  private Optional<Listener> listener = Optional.empty();
  private Optional<Loss> loss = Optional.empty();

  DiskPaths(PathPolicy policy, Env env) {
    this.policy = policy;
    this.probes = new Probes(policy.limit(), env);
  }

  /** Whether anything is looked at. */
  boolean areChecked() {
    return policy.leaves();
  }

  /** Hears of the loss, also if it came before. */
  void listen(Listener next) {
    Optional<Loss> before;
    synchronized (lock) {
      listener = Optional.of(next);
      before = loss;
    }
    before.ifPresent(next::lost);
  }

  /** Looks for itself which of these members this node reaches, before it has the token. */
  void look(Optional<ArrayControl> array, Set<Integer> suspects) throws IOException {
    if (array.isEmpty() || suspects.isEmpty()) {
      return;
    }
    reach(array.get(), suspects)
        .forEach((number, reach) -> cause(reach, true).ifPresent(c -> unreached.put(number, c)));
  }

  /** Whether this node reaches the members that receive writes. */
  Map<Integer, Reach> reach(ArrayControl array) throws IOException {
    return reach(array, array.receiving());
  }

  /** What {@link #look} has found and no change has come of yet. */
  Set<Integer> unreached() {
    return Set.copyOf(unreached.keySet());
  }

  /** Whether this node gives up the array, or has. */
  boolean isLost() {
    synchronized (lock) {
      return loss.isPresent();
    }
  }

  /** A node that has given up the array changes nothing any more. */
  void checkNotLost() throws IOException {
    if (isLost()) {
      throw new IOException("this node has given the array up");
    }
  }

  /** What {@link #look} has found means nothing any more. */
  void forget(Set<Integer> suspects) {
    unreached.keySet().removeAll(suspects);
  }

  /** For another node. */
  boolean isReached(ArrayControl array, int number) {
    if (unreached.containsKey(number) || isWaitingForConnection(array, number)) {
      return false;
    }
    try {
      return Await.done(probes.reach(array, number), "reaching member " + number)
          instanceof Reach.Reached;
    } catch (IOException e) {
      throw new IllegalStateException(e); // a probe has an answer, whatever happens
    }
  }

  /**
   * Asks the others about the suspects that this node does not reach, and about members that it
   * finds unreachable by the way.
   *
   * @return those that no node reaches
   * @throws IOException if one of them reaches such a member: the array is given up here
   */
  @CanIgnoreReturnValue
  Set<Integer> check(Token.Held held, Optional<ArrayControl> array, Set<Integer> suspects)
      throws IOException {
    if (!policy.leaves() || held.others().isEmpty()) {
      return Set.of();
    }
    if (array.isEmpty()) {
      if (!suspects.isEmpty()) {
        throw new IOException("a member failed while the array was being taken into use");
      }
      return Set.of();
    }
    var unknown = new TreeSet<>(suspects);
    unknown.addAll(array.get().receiving());
    unknown.removeAll(unreached.keySet());
    Map<Integer, Reach> found = reach(array.get(), unknown);
    boolean none = !array.get().canDoWithout(unreached(found));
    var lost = new TreeMap<Integer, String>();
    found.forEach((number, reach) ->
        cause(reach, none || suspects.contains(number)).ifPresent(c -> lost.put(number, c)));
    for (int number : suspects) {
      String before = unreached.get(number);
      if (before != null) {
        lost.put(number, before);
      }
    }
    var reachedByNobody = new TreeSet<Integer>();
    for (Map.Entry<Integer, String> member : lost.entrySet()) {
      int number = member.getKey();
      if (!ask(held, array.get(), number, member.getValue(), suspects.contains(number))) {
        reachedByNobody.add(number);
      }
    }
    return reachedByNobody;
  }

  /** A probe would add nothing to what the waiting requests show, and would prolong their stall. */
  private static boolean isWaitingForConnection(ArrayControl array, int number) {
    return array.sessions(number).flatMap(RemoteSessions::lost).isPresent()
        && array.isSilent(number);
  }

  static Set<Integer> unreached(Map<Integer, Reach> found) {
    return found.entrySet().stream()
        .filter(one -> !(one.getValue() instanceof Reach.Reached))
        .map(Map.Entry::getKey)
        .collect(toImmutableSet());
  }

  /** Whether anybody reaches the member. */
  private boolean ask(
      Token.Held held, ArrayControl array, int number, String cause, boolean suspect)
      throws IOException {
    LOG.log(
        Level.WARNING,
        "member {0} is not reached from here, the other nodes are asked: {1}",
        number,
        cause);
    Optional<Delivery.Refused> refused = held.propose(new ClusterMessage.Probe(number));
    if (refused.isPresent() && refused.get().reason().equals(REACHED)) {
      if (!suspect && reach(array, Set.of(number)).get(number) instanceof Reach.Reached) {
        LOG.log(Level.INFO, "member {0} is reached again: it was away for a moment", number);
        return true;
      }
      if (!suspect && !array.receiving().contains(number)) {
        return true; // it is being failed for all, which the probe has noticed
      }
      if (suspect && array.isBack(number)) {
        LOG.log(Level.INFO, "member {0} answers again: it was away for a while", number);
        return true;
      }
      if (array.withLeftWrites().contains(number) && array.canDoWithout(Set.of(number))) {
        LOG.log(
            Level.WARNING,
            "member {0} cannot be left to the others: writes from here are still out",
            number);
        return true;
      }
      lose(new Loss(Optional.of(number), Optional.of(refused.get().slot()), cause));
      throw new DeviceException(
          IoFailure.GONE,
          "member %d is reached by another node and not by this one: %s".formatted(number, cause));
    }
    return false;
  }

  /** This node gives up the array. */
  void lose(Loss found) {
    Optional<Listener> told;
    synchronized (lock) {
      if (loss.isPresent()) {
        return;
      }
      loss = Optional.of(found);
      told = listener;
    }
    told.ifPresent(hears -> hears.lost(found));
  }

  /**
   * Time may run out for a disk that is only slow: that counts if something else speaks against it.
   */
  private static Optional<String> cause(Reach reach, boolean doubtful) {
    return switch (reach) {
      case Reach.Reached _ -> Optional.empty();
      case Reach.Failed(var cause) -> Optional.of(cause);
      case Reach.Silent _ -> doubtful ? Optional.of("it does not answer") : Optional.empty();
    };
  }

  private Map<Integer, Reach> reach(ArrayControl array, Set<Integer> numbers) throws IOException {
    var asked = new TreeMap<Integer, CompletableFuture<Reach>>();
    for (int number : numbers) {
      asked.put(number, probes.reach(array, number));
    }
    var found = new TreeMap<Integer, Reach>();
    for (Map.Entry<Integer, CompletableFuture<Reach>> one : asked.entrySet()) {
      found.put(one.getKey(), Await.done(one.getValue(), "reaching member " + one.getKey()));
    }
    return found;
  }
}
