package io.mirrorctl.cli.output;

/** The severity of a line of output, which terminals show as a color. */
public enum OutputSeverity {
  /** Normal output. */
  PLAIN(""),
  /** A condition that needs attention. */
  WARNING("\033[33m"),
  /** A failure that has made something unavailable. */
  BAD("\033[31m");

  private static final String RESET = "\033[0m";

  private final String escapeSequence;

  OutputSeverity(String escapeSequence) {
    this.escapeSequence = escapeSequence;
  }

  /** Returns the text wrapped in the escape sequences for this color. */
  public String colorize(String text) {
    return this == PLAIN ? text : escapeSequence + text + RESET;
  }
}
