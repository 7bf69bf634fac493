package io.mirrorctl.nbd.failover;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.List;

/**
 * A unit that should run on the holder, and that neither runs nor has failed. It is reported, but
 * it does not move the array, because an operator may have stopped it.
 *
 * @param toStart the units that an operator can start to end this state, if there are any
 */
public record InactiveUnit(String unit, State state, List<String> toStart) {
  private static final int MAX_NAME_CHARS = 255;

  public InactiveUnit {
    toStart = List.copyOf(toStart);
    checkArgument(
        isName(unit) && toStart.stream().allMatch(InactiveUnit::isName), "invalid unit name");
  }

  private static boolean isName(String text) {
    return text.length() <= MAX_NAME_CHARS && text.matches("[!-~]+");
  }

  /** The reason why a unit does not run. */
  public enum State {
    STOPPED("is stopped"),
    SKIPPED("was skipped, because its start condition is not met"),
    EMPTY("only groups other units, and none of them is active"),
    EXITED("is a one-shot service that has exited"),
    STARTING("has not finished starting"),
    STOPPING("has not finished stopping");

    private final String predicate;

    State(String predicate) {
      this.predicate = predicate;
    }
  }

  /** Returns a clause such as "db.service is stopped". */
  public String describe() {
    return unit + " " + state.predicate;
  }
}
