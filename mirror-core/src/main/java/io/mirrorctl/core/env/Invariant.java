package io.mirrorctl.core.env;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;

/**
 * Checks of the engine's internal invariants. A violated invariant is a bug. To protect the data, a
 * violation stops the node.
 */
public final class Invariant {
  private Invariant() {}

  /**
   * Throws an {@link AssertionError} with the given message unless the invariant holds. Unlike
   * {@code assert}, the check cannot be disabled.
   */
  @FormatMethod
  public static void check(boolean holds, @FormatString String message, Object... args) {
    if (!holds) {
      throw new AssertionError(message.formatted(args));
    }
  }
}
