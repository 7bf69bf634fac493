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

/** What heads write to. Requests of a dead node may be under way for long, until it is fenced. */
final class SimulatedArray {
  private static final Duration LONGEST_DELAY = Duration.ofSeconds(60);

  /**
   * A write under way.
   *
   * @param range empty if the write stands for a command that takes no range lock
   * @param version of the record by which it was judged
   */
  record Write(
      SimulatedNode from,
      long incarnation,
      OptionalInt range,
      long version,
      CompletableFuture<Void> done) {}

  private final Simulation simulation;
  private final List<Write> underWay = new ArrayList<>();
  private final Set<Long> fenced = new HashSet<>();

  SimulatedArray(Simulation simulation) {
    this.simulation = simulation;
  }

  /** Complete when it has taken effect; never if the node is refused. */
  CompletableFuture<Void> write(
      SimulatedNode from, long incarnation, long version, Duration takes) {
    return write(from, incarnation, OptionalInt.empty(), version, takes);
  }

  /** The same, in a range if there is one. */
  CompletableFuture<Void> write(
      SimulatedNode from, long incarnation, OptionalInt range, long version, Duration takes) {
    var write = new Write(from, incarnation, range, version, new CompletableFuture<>());
    if (!fenced.contains(incarnation)) {
      underWay.add(write);
      simulation.after(takes, () -> arrives(write, true));
    }
    return write.done;
  }

  private void arrives(Write write, boolean mayBeLate) {
    if (!underWay.contains(write)) {
      return;
    }
    if (mayBeLate && write.from.isKilled()) {
      long late = simulation.random().nextLong(LONGEST_DELAY.toNanos());
      simulation.after(Duration.ofNanos(late), () -> arrives(write, false));
    } else {
      underWay.remove(write);
      write.done.complete(null);
    }
  }

  /** No request of that incarnation takes effect from now on. */
  void fence(long incarnation) {
    fenced.add(incarnation);
    underWay.removeIf(write -> write.incarnation == incarnation);
  }

  /** Complete when nothing of that incarnation is under way. */
  CompletableFuture<Void> idle(long incarnation) {
    return CompletableFuture.allOf(
        underWay.stream()
            .filter(write -> write.incarnation == incarnation)
            .map(Write::done)
            .toArray(CompletableFuture[]::new));
  }

  /** Those that may still take effect. */
  List<Write> underWay() {
    return underWay;
  }
}
