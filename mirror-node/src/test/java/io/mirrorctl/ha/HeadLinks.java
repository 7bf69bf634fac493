package io.mirrorctl.ha;

import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.ha.link.SimulatedLink;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.SplittableRandom;
import org.jspecify.annotations.Nullable;

/**
 * Simulates the interlink between the two longest-running heads of a {@link HeadSimulation}. The
 * link occasionally stalls or breaks.
 */
final class HeadLinks {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(300);
  private static final Duration MAX_OUTAGE = Duration.ofSeconds(10);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final List<SimulatedHead> heads;
  private @Nullable SimulatedLink link;
  private List<SimulatedHead> linked = List.of();
  private boolean calm;

  /** The time until which two disconnected heads cannot reconnect. */
  private Duration apartUntil = Duration.ZERO;

  /**
   * Creates the link simulation.
   *
   * @param heads all past and present heads
   */
  HeadLinks(Simulation simulation, List<SimulatedHead> heads) {
    this.simulation = simulation;
    this.random = simulation.random();
    this.heads = heads;
  }

  /** Stops injecting link faults. */
  void stopFaults() {
    calm = true;
  }

  /** Maintains the link from now until the end of the run. */
  void maintain() {
    simulation.after(POLL_INTERVAL, this::maintain);
    List<SimulatedHead> two =
        heads.stream()
            .filter(head -> head.unit != null && !head.isOver())
            .sorted(Comparator.comparingLong(SimulatedHead::incarnation))
            .limit(2)
            .toList();
    if (link == null || link.hasEnded()) {
      if (two.size() == 2 && simulation.time().compareTo(apartUntil) >= 0) {
        linked = two;
        link = new SimulatedLink(simulation, end(two.get(0)), end(two.get(1)));
      }
    } else if (!two.equals(linked)) {
      link.disconnect();
    } else if (!calm && random.nextInt(30) == 0) {
      Duration time = Duration.ofNanos(random.nextLong(MAX_OUTAGE.toNanos()));
      apartUntil = simulation.time().plus(time);
      if (random.nextBoolean()) {
        link.stall(time);
      } else {
        link.disconnect();
      }
    }
  }

  private static SimulatedLink.End end(SimulatedHead head) {
    return new SimulatedLink.End(
        head.node, head.env, head.number, head.incarnation(), head.unit.link());
  }
}
