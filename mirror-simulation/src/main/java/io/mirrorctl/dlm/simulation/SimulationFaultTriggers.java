package io.mirrorctl.dlm.simulation;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The pending faults of a simulation. Each fault is triggered when a node performs a certain
 * action, such as a particular kind of disk request.
 */
final class SimulationFaultTriggers {
  /** An action of a node that can trigger a fault. */
  enum Moment {
    /** Any request to a disk. */
    REQUEST,
    /** The node is writing new client data, which has not reached any disk yet. */
    WRITE,
    /** The node copies between members. */
    COPYING,
    /** The node copies to a member that is being rebuilt. */
    FILLING,
    /** The node writes superblocks. */
    CHANGE,
    /** The node writes the bitmap slot of another node, as in a takeover of that slot. */
    TAKEOVER,
    /** The node's lease has been renewed, but the node does not know about the renewal yet. */
    RENEWAL;

    /** Returns whether every node performs this action frequently. */
    boolean isFrequent() {
      return this == REQUEST || this == WRITE || this == RENEWAL;
    }

    /**
     * Returns whether this action counts as the action that a pending fault is waiting for ({@code
     * awaited}).
     */
    private boolean isOf(Moment awaited) {
      return this == awaited
          || (awaited == REQUEST && this != RENEWAL)
          || (awaited == COPYING && this == FILLING);
    }
  }

  private static final class Awaited {
    private final Optional<SimulatedHost> host;
    private final Moment moment;
    private final Consumer<SimulatedHost> fate;
    private int left;

    private Awaited(
        Optional<SimulatedHost> host, Moment moment, int count, Consumer<SimulatedHost> fate) {
      this.host = host;
      this.moment = moment;
      this.left = count;
      this.fate = fate;
    }
  }

  /** The approximate round-trip time of a request, in nanoseconds. */
  private static final long ROUND_TRIP_NANOS = 3_000_000;

  /** A delay so short that no request can reach its disk in that time. */
  private static final long IMMEDIATE_NANOS = 50_000;

  private final Simulation simulation;
  private final List<Awaited> awaited = new ArrayList<>();
  private boolean over;

  SimulationFaultTriggers(Simulation simulation) {
    this.simulation = simulation;
  }

  /**
   * Schedules a fault for a node. The fault occurs soon after the node has performed the action
   * {@code moment} a total of {@code count} times.
   *
   * @param host the node; any node if empty
   */
  void await(Optional<SimulatedHost> host, Moment moment, int count, Consumer<SimulatedHost> fate) {
    if (!over) {
      awaited.add(new Awaited(host, moment, count, fate));
    }
  }

  /** Called when a node submits a request. */
  void happens(SimulatedHost host, Moment moment) {
    for (Awaited one : List.copyOf(awaited)) {
      if (moment.isOf(one.moment)
          && one.host.filter(wanted -> wanted != host).isEmpty()
          && --one.left == 0) {
        awaited.remove(one);
        SimulatedNode process = host.process();
        simulation.afterNanos(
            delay(one.moment),
            () -> {
              if (!over && process.equals(host.process())) {
                one.fate.accept(host);
              }
            });
      }
    }
  }

  private long delay(Moment moment) {
    return switch (moment) {
      case RENEWAL -> 0;
      case WRITE -> simulation.between(0, IMMEDIATE_NANOS);
      default -> simulation.between(0, ROUND_TRIP_NANOS);
    };
  }

  /** Cancels all pending faults and ignores future ones. */
  void end() {
    over = true;
    awaited.clear();
  }
}
