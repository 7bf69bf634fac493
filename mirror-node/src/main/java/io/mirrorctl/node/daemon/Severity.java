package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.Api;
import java.util.Locale;

/** The severity of an event or a problem, in ascending order. The names are stable. */
@Api
public enum Severity {
  DEBUG("internal details that accompany other events"),
  INFO("normal operation or planned work"),
  WARNING("clients are not affected yet, but an operator should investigate"),
  CRITICAL("clients are stalled or receive errors, data is in danger, or a takeover is blocked");

  private final String meaning;

  Severity(String meaning) {
    this.meaning = meaning;
  }

  /** Returns a description of what this severity means. */
  public String meaning() {
    return meaning;
  }

  /**
   * Returns the name of the severity as it appears in human-readable and machine-readable output.
   */
  @Override
  public String toString() {
    return name().toLowerCase(Locale.ROOT);
  }
}
