package io.mirrorctl.cluster.simulation;

import com.google.common.base.Throwables;
import java.util.function.BiFunction;

/**
 * Runs a simulation with the classes of its own class loader. The result describes the violated
 * check, or is null if all checks passed.
 */
public final class PlantedBugRun implements BiFunction<String, Long, String> {
  @Override
  public String apply(String profile, Long seed) {
    return WholeClusterSimulation.run(SimulationProfile.find(profile).orElseThrow(), seed)
        .finding()
        .map(PlantedBugRun::describe)
        .orElse(null);
  }

  /**
   * Returns the message of the innermost failed check, or names the node on which an unexpected
   * exception was thrown.
   */
  private static String describe(Throwable finding) {
    return Throwables.getCausalChain(finding).stream()
        .filter(AssertionError.class::isInstance)
        .reduce((_, inner) -> inner)
        .orElse(finding)
        .getMessage();
  }
}
