package io.mirrorctl.cli.output;

/** How a line is to be taken; terminals show it as a colour. */
public enum Tone {
  /** As any other. */
  PLAIN(""),
  /** Somebody should look. */
  WARNING("\033[33m"),
  /** Something is out of use. */
  BAD("\033[31m");

  private static final String END = "\033[0m";

  private final String start;

  Tone(String start) {
    this.start = start;
  }

  /** The text in this colour. */
  public String paint(String text) {
    return this == PLAIN ? text : start + text + END;
  }
}
