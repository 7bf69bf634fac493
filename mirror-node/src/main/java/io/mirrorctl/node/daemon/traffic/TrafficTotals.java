package io.mirrorctl.node.daemon.traffic;

import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.IoRates;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * The sums of the rates of several nodes, at one moment and optionally before it.
 *
 * <p>Threading: one thread at a time.
 */
final class TrafficTotals {
  private static final long STEP_MILLIS = ClusterTraffic.INTERVAL.toMillis();
  private static final int STEPS_PER_POINT = 3;
  private static final long POINT_MILLIS = STEPS_PER_POINT * STEP_MILLIS;
  private static final int POINTS = (int) (TrafficHistory.LENGTH_MILLIS / POINT_MILLIS);

  private final long nowMillis;
  private final Map<UUID, IoRates> current = new HashMap<>();
  private final Map<UUID, List<String>> nodes = new HashMap<>();
  private final Map<UUID, List<IoRates>> past = new HashMap<>();

  TrafficTotals(long nowMillis) {
    this.nowMillis = nowMillis;
  }

  /** Adds the current rates of a node. */
  void addCurrent(String node, TrafficHistory history) {
    history
        .at(nowMillis)
        .forEach((uuid, rates) -> {
          current.merge(uuid, rates, IoRates::plus);
          nodes.computeIfAbsent(uuid, _ -> new ArrayList<>()).add(node);
        });
  }

  /** Adds the earlier rates of a node, which may have left the cluster since. */
  void addPast(TrafficHistory history) {
    // Fixed boundaries keep the shape of a graph as it moves. The last point is unfinished, so
    // that a short burst does not vanish between the current rates and the history.
    long start = (Math.floorDiv(nowMillis, POINT_MILLIS) + 1 - POINTS) * POINT_MILLIS;
    for (int step = 0; step < POINTS * STEPS_PER_POINT; step++) {
      int point = step / STEPS_PER_POINT;
      history
          .at(Math.min(nowMillis, start + (step + 1) * STEP_MILLIS))
          .forEach((uuid, rates) -> {
            List<IoRates> points =
                past.computeIfAbsent(
                    uuid, _ -> new ArrayList<>(Collections.nCopies(POINTS, IoRates.IDLE)));
            points.set(point, points.get(point).plus(rates.dividedBy(STEPS_PER_POINT)));
          });
    }
  }

  /** Returns the sums for an array or a pool. */
  ClusterTraffic.Device of(UUID uuid, String name) {
    return new ClusterTraffic.Device(
        name,
        nodes.getOrDefault(uuid, List.of()).stream().sorted().toList(),
        current.getOrDefault(uuid, IoRates.IDLE),
        List.copyOf(past.getOrDefault(uuid, List.of())));
  }
}
