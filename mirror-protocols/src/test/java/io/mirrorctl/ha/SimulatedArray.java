package io.mirrorctl.ha;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** What heads write to. Requests of a dead node may be under way for long, until it is fenced. */
final class SimulatedArray {
  private static final Duration LONGEST_DELAY = Duration.ofSeconds(60);

  /**
   * A write under way.
   *
   * @param version of the record by which it was judged
   */
  record Write(
      SimulatedNode from,
      long incarnation,
      int initiator,
      long version,
      CompletableFuture<Void> done) {}

  private final Simulation simulation;
  private final List<Write> underWay = new ArrayList<>();
  private final Set<Long> fenced = new HashSet<>();

  /** By block: who may write to it, and behind that who waits. */
  private final Map<Integer, Deque<Range>> ranges = new HashMap<>();

  /** By block: who had the range last, and keeps it until another one wants it. */
  private final Map<Integer, Long> owners = new HashMap<>();

  private record Range(long incarnation, CompletableFuture<Void> granted) {}

  SimulatedArray(Simulation simulation) {
    this.simulation = simulation;
  }

  /** Complete when it has taken effect; never if the node is refused. */
  CompletableFuture<Void> write(
      SimulatedNode from, long incarnation, int initiator, long version, Duration takes) {
    var write = new Write(from, incarnation, initiator, version, new CompletableFuture<>());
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
    owners.values().removeIf(owner -> owner == incarnation);
    ranges
        .values()
        .forEach(queue -> {
          queue.removeIf(range -> range.incarnation == incarnation);
        });
    ranges.forEach(this::grant);
  }

  /**
   * Complete when no other write to a block is under way, from any head; what a dead node had is
   * free when it is fenced.
   */
  CompletableFuture<Void> range(int block, long incarnation) {
    var range = new Range(incarnation, new CompletableFuture<>());
    if (!fenced.contains(incarnation)) {
      Deque<Range> queue = ranges.computeIfAbsent(block, _ -> new ArrayDeque<>());
      queue.add(range);
      grant(block, queue);
    }
    return range.granted;
  }

  private void grant(int block, Deque<Range> queue) {
    if (!queue.isEmpty()) {
      owners.put(block, queue.getFirst().incarnation);
      queue.getFirst().granted.complete(null);
    }
  }

  /** Whether a head has the range of a block, and no other one waits for it. */
  boolean has(int block, long incarnation) {
    return Long.valueOf(incarnation).equals(owners.get(block))
        && ranges.get(block).stream().allMatch(range -> range.incarnation == incarnation);
  }

  /** The end of a write to a block. */
  void release(int block, long incarnation) {
    Deque<Range> queue = ranges.get(block);
    if (!fenced.contains(incarnation)) {
      queue.removeFirst();
      grant(block, queue);
    }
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
