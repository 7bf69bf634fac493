package io.mirrorctl.cluster.simulation;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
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
  enum TriggerPoint {
    /** Any request to a disk. */
    REQUEST,
    /** The node is writing new client data, which has not reached any disk yet. */
    WRITE,
    /** The node copies between members. */
    COPYING,
    /** The node is copying data to a member that is being rebuilt. */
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

    /** Returns whether this action is {@code awaited} or a special case of it. */
    private boolean matches(TriggerPoint awaited) {
      return this == awaited
          || (awaited == REQUEST && this != RENEWAL)
          || (awaited == COPYING && this == FILLING);
    }
  }

  private static final class PendingFault {
    private final Optional<SimulatedHost> host;
    private final TriggerPoint point;
    private final Consumer<SimulatedHost> fault;
    private int remaining;

    private PendingFault(
        Optional<SimulatedHost> host,
        TriggerPoint point,
        int count,
        Consumer<SimulatedHost> fault) {
      this.host = host;
      this.point = point;
      this.remaining = count;
      this.fault = fault;
    }
  }

  /** The approximate round-trip time of a request, in nanoseconds. */
  private static final long ROUND_TRIP_NANOS = 3_000_000;

  /** A delay so short that no request can reach its disk within it. */
  private static final long IMMEDIATE_NANOS = 50_000;

  private final Simulation simulation;
  private final List<PendingFault> awaited = new ArrayList<>();
  private boolean cancelled;

  SimulationFaultTriggers(Simulation simulation) {
    this.simulation = simulation;
  }

  /**
   * Schedules a fault for a node. The fault occurs soon after the node has performed the action
   * {@code point} a total of {@code count} times.
   *
   * @param host the node; any node if empty
   */
  void schedule(
      Optional<SimulatedHost> host, TriggerPoint point, int count, Consumer<SimulatedHost> fault) {
    if (!cancelled) {
      awaited.add(new PendingFault(host, point, count, fault));
    }
  }

  /** Called when a node submits a request. */
  void onReached(SimulatedHost host, TriggerPoint point) {
    for (PendingFault pending : List.copyOf(awaited)) {
      if (point.matches(pending.point)
          && pending.host.filter(wanted -> wanted != host).isEmpty()
          && --pending.remaining == 0) {
        awaited.remove(pending);
        SimulatedNode process = host.process();
        simulation.afterNanos(
            delay(pending.point),
            () -> {
              if (!cancelled && process.equals(host.process())) {
                pending.fault.accept(host);
              }
            });
      }
    }
  }

  private long delay(TriggerPoint point) {
    return switch (point) {
      case RENEWAL -> 0;
      case WRITE -> simulation.randomBetween(0, IMMEDIATE_NANOS);
      default -> simulation.randomBetween(0, ROUND_TRIP_NANOS);
    };
  }

  /** Cancels all pending faults and ignores future ones. */
  void cancelAll() {
    cancelled = true;
    awaited.clear();
  }
}
