package io.mirrorctl.dlm.member;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import java.util.function.BiFunction;
import org.slf4j.LoggerFactory;

/**
 * Runs a {@link MembershipSimulation} with the classes of its own class loader, and returns the
 * violations. In the {@link #APART} profile nodes lose contact with each other; the {@link #OUTAGE}
 * profile runs an {@link OutageSimulation}.
 */
public final class MembershipRun implements BiFunction<String, Long, String> {
  /** The profile in which nodes lose contact with each other. */
  public static final String APART = "apart";

  /** The profile in which an outage affects many nodes with fence agents at the same time. */
  public static final String OUTAGE = "outage";

  @Override
  public String apply(String profile, Long seed) {
    ((Logger) LoggerFactory.getLogger("io.mirrorctl.dlm.member")).setLevel(Level.OFF);
    try {
      if (profile.equals(OUTAGE)) {
        new OutageSimulation(seed).run();
      } else {
        new MembershipSimulation(seed, profile.equals(APART)).run();
      }
      return null;
    } catch (AssertionError | IllegalStateException e) {
      return e.getMessage();
    }
  }
}
