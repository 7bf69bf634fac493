package io.mirrorctl.dlm.message;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;

/**
 * A breadth-first search of all states that a {@link SteppedCluster} can reach. A state is stored
 * as the steps that lead to it, which are replayed for each subsequent step.
 */
final class StateSearch {
  private final Supplier<SteppedCluster> start;
  private final Set<Long> seen = ConcurrentHashMap.newKeySet();

  StateSearch(Supplier<SteppedCluster> start) {
    this.start = start;
  }

  /** A state, represented by its predecessor and the step that led to it. */
  private record State(State before, int step) {
    SteppedCluster reached(Supplier<SteppedCluster> start) {
      if (before == null) {
        return start.get();
      }
      SteppedCluster cluster = before.reached(start);
      cluster.take(step);
      return cluster;
    }
  }

  /**
   * Returns the number of states that are reachable in at most the given number of steps. Each of
   * them, including those at the bound, must have a path to a quiescent state.
   *
   * @throws AssertionError with the steps to the first state that violates an invariant
   */
  int run(int maxSteps) {
    List<State> states = List.of(new State(null, 0));
    for (int steps = 0; steps < maxSteps && !states.isEmpty(); steps++) {
      states = states.parallelStream().map(this::next).flatMap(Collection::stream).toList();
    }
    states.parallelStream()
        .forEach(state -> checked(state, () -> runToQuiescence(state.reached(start))));
    return seen.size();
  }

  private static void runToQuiescence(SteppedCluster cluster) {
    while (!cluster.steps().isEmpty()) {
      cluster.take(0);
      cluster.check();
    }
    cluster.checkQuiescent();
  }

  private List<State> next(State state) {
    List<State> next = new ArrayList<>();
    SteppedCluster cluster = state.reached(start);
    int steps = cluster.steps().size();
    if (steps == 0) {
      checked(state, cluster::checkQuiescent);
    }
    for (int step = 0; step < steps; step++) {
      var after = new State(state, step);
      SteppedCluster reached = step == 0 ? cluster : state.reached(start);
      int taken = step;
      checked(
          after,
          () -> {
            reached.take(taken);
            reached.check();
          });
      if (seen.add(reached.fingerprint())) {
        next.add(after);
      }
    }
    return next;
  }

  private void checked(State state, Runnable check) {
    try {
      check.run();
    } catch (AssertionError | RuntimeException e) {
      throw new AssertionError("after " + names(state), e);
    }
  }

  private List<String> names(State state) {
    List<Integer> steps = new ArrayList<>();
    for (State at = state; at.before() != null; at = at.before()) {
      steps.addFirst(at.step());
    }
    SteppedCluster cluster = start.get();
    List<String> names = new ArrayList<>();
    for (int step : steps) {
      names.add(cluster.steps().get(step).name());
      cluster.take(step);
    }
    return names;
  }
}
