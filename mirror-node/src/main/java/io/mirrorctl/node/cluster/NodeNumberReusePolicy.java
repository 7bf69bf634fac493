package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.dlm.member.ClusterRoster;
import java.time.Duration;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;

/**
 * The policy that decides which node number can be reassigned to a new name when all numbers are
 * taken. A number is eligible if its node is offline and none of that node's bitmap slots is
 * waiting for a takeover. The node that has been offline longest is chosen first. The node that
 * takes over a node number has a higher incarnation number than the previous owner, so fencing the
 * previous owner does not block the new one.
 *
 * @param roster the nodes in the cluster; a node remains listed until it is confirmed dead and
 *     fenced
 * @param occupiedArrays the arrays in which each node has a slot, or has left a slot that needs a
 *     takeover
 * @param now the wall-clock time in milliseconds
 */
record NodeNumberReusePolicy(
    NodeNumberMap known,
    ClusterRoster roster,
    Map<Integer, Set<String>> occupiedArrays,
    NodeLastSeenTimes lastSeen,
    long now) {

  /**
   * The minimum time that a node must be offline before its number is reassigned. A node that was
   * seen more recently may merely be restarting.
   */
  static final Duration RESTART_GRACE_PERIOD = Duration.ofSeconds(30);

  /** The reason why a number cannot be reassigned. */
  enum Obstacle {
    IN_CLUSTER("in the cluster"),
    NEEDS_TAKEOVER("down, with a slot in an array that is still to be taken over"),
    MAY_BE_RESTARTING(
        "down for less than %d s and possibly restarting"
            .formatted(RESTART_GRACE_PERIOD.toSeconds()));

    private final String text;

    Obstacle(String text) {
      this.text = text;
    }

    @Override
    public String toString() {
      return text;
    }
  }

  boolean isReusable(int number) {
    return obstacle(number).isEmpty();
  }

  private Optional<Obstacle> obstacle(int number) {
    if (roster.nodes().contains(number)) {
      return Optional.of(Obstacle.IN_CLUSTER);
    }
    if (occupiedArrays.containsKey(number)) {
      return Optional.of(Obstacle.NEEDS_TAKEOVER);
    }
    // A time far in the future comes from an incorrect clock, and is meaningless.
    long offlineMillis = Math.abs(now - lastSeen.lastSeenMillis(number));
    return offlineMillis < RESTART_GRACE_PERIOD.toMillis()
        ? Optional.of(Obstacle.MAY_BE_RESTARTING)
        : Optional.empty();
  }

  /** Returns the reassignable number whose node has been offline longest. */
  Optional<Integer> longestOffline() {
    return known.names().keySet().stream()
        .filter(this::isReusable)
        .min(
            Comparator.<Integer>comparingLong(number ->
                    lastSeen.lastSeenMillis(number) > now ? 0 : lastSeen.lastSeenMillis(number))
                .thenComparing(Comparator.naturalOrder()));
  }

  /**
   * Returns a summary of why no node number can be reassigned. For each reason, the summary gives
   * the number of nodes to which it applies, as in {@code 63 are in the cluster}.
   */
  String describeObstacles() {
    return known.names().keySet().stream()
        .flatMap(number -> obstacle(number).stream())
        .collect(groupingBy(obstacle -> obstacle, TreeMap::new, counting()))
        .entrySet()
        .stream()
        .map(each -> (each.getValue() == 1 ? "1 is " : each.getValue() + " are ") + each.getKey())
        .collect(joining(", "));
  }
}
