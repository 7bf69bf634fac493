package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.member.ClusterRoster;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Simulates clusters of randomly named nodes that join, die, leave unfinished work and return. */
class NodeNameChurnTest {
  private static final int STEPS = 5_000;

  /** The check that is omitted before a node number is reassigned to another name. */
  enum Bug {
    NONE,
    WHO_IS_THERE,
    SLOTS_THAT_WAIT,
    WHO_MAY_BE_RESTARTING
  }

  private final Map<Integer, String> liveNodes = new HashMap<>();
  private final Map<Integer, Set<String>> tenures = new HashMap<>();
  private final Map<Integer, Long> departureTimes = new HashMap<>();
  private NodeNumberMap known = NodeNumberMap.NONE;
  private NodeLastSeenTimes seen = NodeLastSeenTimes.NONE;
  private long now = 1_800_000_000_000L;
  private int names;
  private int reassignments;

  /** Runs one simulation and returns the violation, if any. */
  private static Optional<String> simulate(long seed, Bug bug) {
    var cluster = new NodeNameChurnTest();
    var random = new SplittableRandom(seed);
    for (int step = 0; step < STEPS; step++) {
      Optional<String> violation = cluster.step(random, bug);
      if (violation.isPresent()) {
        return violation;
      }
    }
    return cluster.reassignments > 500
        ? Optional.empty()
        : Optional.of("no number got another name");
  }

  private Optional<String> step(SplittableRandom random, Bug bug) {
    now += random.nextLong(10_000);
    switch (random.nextInt(5)) {
      case 0, 1 -> {
        return join("container-" + ++names, bug);
      }
      case 2 -> {
        return join("container-" + random.nextInt(Math.max(1, names - 100), names + 2), bug);
      }
      case 3 -> {
        if (!liveNodes.isEmpty()) {
          int number = pick(liveNodes.keySet(), random);
          liveNodes.remove(number);
          departureTimes.put(number, now);
          seen = seen.withSeen(Set.of(number), now);
          if (random.nextBoolean()) {
            tenures.put(number, Set.of("array"));
          }
        }
      }
      default -> {
        if (!tenures.isEmpty()) {
          tenures.remove(pick(tenures.keySet(), random));
        }
      }
    }
    return Optional.empty();
  }

  private static int pick(Set<Integer> numbers, SplittableRandom random) {
    return numbers.stream().sorted().skip(random.nextInt(numbers.size())).findFirst().orElseThrow();
  }

  private Optional<String> join(String name, Bug bug) {
    Optional<Integer> number = known.numberOf(name).or(known::lowestFreeNumber);
    if (number.isEmpty()) {
      number =
          new NodeNumberReusePolicy(
                  known,
                  new ClusterRoster(
                      bug == Bug.WHO_IS_THERE ? Set.of() : liveNodes.keySet(), Optional.empty()),
                  bug == Bug.SLOTS_THAT_WAIT ? Map.of() : tenures,
                  bug == Bug.WHO_MAY_BE_RESTARTING ? NodeLastSeenTimes.NONE : seen,
                  now)
              .longestOffline();
      if (number.isEmpty()) {
        return Optional.empty(); // The node retries later.
      }
      Optional<String> violation = findViolation(number.get());
      if (violation.isPresent()) {
        return violation;
      }
      reassignments++;
    }
    known = known.with(number.get(), name);
    liveNodes.put(number.get(), name);
    Set<Integer> all = new HashSet<>(liveNodes.keySet());
    seen = seen.withSeen(all, now);
    return Optional.empty();
  }

  private Optional<String> findViolation(int number) {
    if (liveNodes.containsKey(number)) {
      return Optional.of("two nodes have number " + number);
    }
    if (tenures.containsKey(number)) {
      return Optional.of("the slot of number %d waits for a takeover".formatted(number));
    }
    return now - departureTimes.getOrDefault(number, 0L)
            < NodeNumberReusePolicy.RESTART_GRACE_PERIOD.toMillis()
        ? Optional.of("the node of number %d has just gone".formatted(number))
        : Optional.empty();
  }

  @Tag("slow")
  @Test
  void aNumberIsNeverReassignedWhileItsNodeMayNeedIt() {
    for (long seed = 0; seed < 50; seed++) {
      assertThat(simulate(seed, Bug.NONE)).as("seed %d", seed).isEmpty();
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource(names = "NONE", mode = EnumSource.Mode.EXCLUDE)
  void aPlantedBugIsDetected(Bug bug) {
    assertThat(LongStream.range(0, 50).filter(seed -> simulate(seed, bug).isPresent()).findFirst())
        .isPresent();
  }
}
