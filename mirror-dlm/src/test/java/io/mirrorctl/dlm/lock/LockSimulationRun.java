package io.mirrorctl.dlm.lock;

import java.util.List;
import java.util.function.BiFunction;
import java.util.function.UnaryOperator;

/**
 * Runs a lockspace simulation with the classes of its own class loader. {@code LONG} selects a run
 * of joins and departures, and any other name a run with faults. It returns the violation, or null
 * if there was none.
 */
public final class LockSimulationRun implements BiFunction<String, Long, String> {
  static final String LONG = "long";

  @Override
  public String apply(String kind, Long seed) {
    try {
      List<String> violations =
          kind.equals(LONG)
              ? new LockChurnSimulation(seed, UnaryOperator.identity()).run(40)
              : new LockSimulation(seed, UnaryOperator.identity()).run();
      return violations.isEmpty() ? null : violations.getFirst();
    } catch (AssertionError e) {
      return String.valueOf(e.getMessage());
    }
  }
}
