package io.mirrorctl.ha.link;

import com.google.common.base.Throwables;
import java.io.IOException;
import java.util.function.BiFunction;

/**
 * Runs a {@link ProxySimulation} with the classes of its own class loader, and returns the
 * violation, if any.
 */
public final class ProxySimulationRun implements BiFunction<String, Long, String> {
  @Override
  public String apply(String profile, Long seed) {
    try {
      new ProxySimulation(seed).run();
      return null;
    } catch (AssertionError e) {
      return Throwables.getRootCause(e).getMessage();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }
}
