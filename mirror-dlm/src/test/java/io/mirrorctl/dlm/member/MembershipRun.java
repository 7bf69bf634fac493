package io.mirrorctl.dlm.member;

import java.util.function.BiFunction;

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
