package io.mirrorctl.core;

import java.io.IOException;
import java.util.stream.Stream;

/** Lets a test's callback throw anything, as one that is written in Kotlin or Scala can. */
public final class Undeclared {
  /** The {@code MethodSource} of {@link #failures}. */
  public static final String FAILURES = "io.mirrorctl.core.Undeclared#failures";

  private Undeclared() {}

  /** Returns one failure of each kind that a {@code catch} clause can distinguish. */
  public static Stream<Throwable> failures() {
    return Stream.of(
        new IllegalStateException("unchecked"),
        new IOException("checked"),
        new NoClassDefFoundError("error"),
        new Throwable("neither"));
  }

  /** Throws the failure. The result lets the caller write {@code throw raise(failure)}. */
  @SuppressWarnings("unchecked") // The cast is erased, which hides the type from the compiler.
  public static <T extends Throwable> RuntimeException raise(Throwable failure) throws T {
    throw (T) failure;
  }
}
