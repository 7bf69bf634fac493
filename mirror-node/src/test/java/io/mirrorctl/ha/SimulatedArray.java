package io.mirrorctl.ha;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * The simulated array to which heads write. The requests of a dead node may stay in flight for a
 * long time, until the node is fenced.
 */
final class SimulatedArray {
  private static final Duration LONGEST_DELAY = Duration.ofSeconds(60);

  /**
   * A write in flight.
   *
   * @param range empty if the write represents a command that takes no range lock
   * @param version the version of the record under which the write was admitted
   */
  record Write(
      SimulatedNode from,
      long incarnation,
      OptionalInt range,
      long version,
      CompletableFuture<Void> done) {}

  private final Simulation simulation;
  private final List<Write> inFlight = new ArrayList<>();
  private final Set<Long> fenced = new HashSet<>();

  SimulatedArray(Simulation simulation) {
    this.simulation = simulation;
  }

  /**
   * Starts a write. The future completes when the write has taken effect, and never if the node is
   * fenced.
   */
  CompletableFuture<Void> write(
      SimulatedNode from, long incarnation, long version, Duration takes) {
    return write(from, incarnation, OptionalInt.empty(), version, takes);
  }

  /** Starts a write, within the given range if there is one. */
  CompletableFuture<Void> write(
      SimulatedNode from, long incarnation, OptionalInt range, long version, Duration takes) {
    var write = new Write(from, incarnation, range, version, new CompletableFuture<>());
    if (!fenced.contains(incarnation)) {
      inFlight.add(write);
      simulation.after(takes, () -> arrives(write, true));
    }
    return write.done;
  }

  private void arrives(Write write, boolean mayBeLate) {
    if (!inFlight.contains(write)) {
      return;
    }
    if (mayBeLate && write.from.isKilled()) {
      long late = simulation.random().nextLong(LONGEST_DELAY.toNanos());
      simulation.after(Duration.ofNanos(late), () -> arrives(write, false));
    } else {
      inFlight.remove(write);
      write.done.complete(null);
    }
  }

  /** Prevents any further request of that incarnation from taking effect. */
  void fence(long incarnation) {
    fenced.add(incarnation);
    inFlight.removeIf(write -> write.incarnation == incarnation);
  }

  /** Returns a future that completes when that incarnation has no request in flight. */
  CompletableFuture<Void> idle(long incarnation) {
    return CompletableFuture.allOf(
        inFlight.stream()
            .filter(write -> write.incarnation == incarnation)
            .map(Write::done)
            .toArray(CompletableFuture[]::new));
  }

  /** Returns the writes that may still take effect. */
  List<Write> inFlight() {
    return inFlight;
  }
}
