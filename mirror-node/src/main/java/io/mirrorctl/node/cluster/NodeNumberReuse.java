package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.dlm.member.Roll;
import java.time.Duration;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;

/**
 * Which number may go to a new name when all are taken: that of a node which is away and has left
 * no work, the longest away first. A later life under the same number has a higher incarnation, so
 * anything that has fenced the earlier ones lets it in.
 *
 * @param roll the nodes in the cluster; a node stays there until it is surely dead and fenced
 * @param tenures the arrays in which a node has a slot, or left one that waits for a takeover
 * @param now calendar time in milliseconds
 */
record NodeNumberReuse(
    NodeNumbers known, Roll roll, Map<Integer, Set<String>> tenures, LastSeen seen, long now) {

  /** A node that was present so recently may just be restarting. */
  static final Duration RESTART = Duration.ofSeconds(30);

  /** Why a number stays with its name. */
  enum Obstacle {
    THERE("in the cluster"),
    LEFT_WORK("away, with a slot in an array that is still to be taken over"),
    RESTARTS("away for less than %d s, perhaps to come back".formatted(RESTART.toSeconds()));

    private final String text;

    Obstacle(String text) {
      this.text = text;
    }

    @Override
    public String toString() {
      return text;
    }
  }

  boolean isVacant(int number) {
    return obstacle(number).isEmpty();
  }

  private Optional<Obstacle> obstacle(int number) {
    if (roll.nodes().contains(number)) {
      return Optional.of(Obstacle.THERE);
    }
    if (tenures.containsKey(number)) {
      return Optional.of(Obstacle.LEFT_WORK);
    }
    // a time far in the future comes from a wrong clock, and means nothing
    long away = Math.abs(now - seen.of(number));
    return away < RESTART.toMillis() ? Optional.of(Obstacle.RESTARTS) : Optional.empty();
  }

  /** The number of the node that has been away longest. */
  Optional<Integer> longestAway() {
    return known.names().keySet().stream()
        .filter(this::isVacant)
        .min(
            Comparator.<Integer>comparingLong(number -> seen.of(number) > now ? 0 : seen.of(number))
                .thenComparing(Comparator.naturalOrder()));
  }

  /** What keeps all numbers with their names: {@code 63 are ..., 1 is ...}. */
  String obstacles() {
    return known.names().keySet().stream()
        .flatMap(number -> obstacle(number).stream())
        .collect(groupingBy(obstacle -> obstacle, TreeMap::new, counting()))
        .entrySet()
        .stream()
        .map(each -> (each.getValue() == 1 ? "1 is " : each.getValue() + " are ") + each.getKey())
        .collect(joining(", "));
  }
}
