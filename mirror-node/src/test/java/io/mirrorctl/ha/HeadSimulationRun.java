package io.mirrorctl.ha;

import com.google.common.base.Throwables;
import java.util.function.BiFunction;

/**
 * Runs a {@link HeadSimulation} with the classes of its own class loader, and returns the
 * violation, or null if there is none. The {@link #CALM} profile injects no faults, and the {@link
 * #ALONE} profile runs a {@link SingleHeadSimulation}.
 */
public final class HeadSimulationRun implements BiFunction<String, Long, String> {
  static final String CALM = "calm";
  static final String TROUBLED = "troubled";
  static final String ALONE = "alone";

  @Override
  public String apply(String profile, Long seed) {
    try {
      if (profile.equals(ALONE)) {
        new SingleHeadSimulation(seed, false).run();
      } else {
        new HeadSimulation(seed, profile.equals(CALM)).run();
      }
      return null;
    } catch (AssertionError e) {
      return Throwables.getRootCause(e).getMessage();
    }
  }
}
