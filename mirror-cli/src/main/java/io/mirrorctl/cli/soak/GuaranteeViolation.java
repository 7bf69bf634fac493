package io.mirrorctl.cli.soak;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;

/** Thrown when a test detects that a guarantee was violated or that something hangs. */
public final class GuaranteeViolation extends RuntimeException {
  private static final long serialVersionUID = 1L;

  @FormatMethod
  public GuaranteeViolation(@FormatString String text, Object... arguments) {
    super(text.formatted(arguments));
  }
}
