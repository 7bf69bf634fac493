package io.mirrorctl.cli.output;

import java.util.List;

/** The output format of reports. */
public enum ReportFormat {
  /** Human-readable text. */
  TEXT,
  /** JSON: an object for a single report, or an array for any other number of reports. */
  JSON,
  /** Shell variables: one {@code MD_KEY=value} per line, quoted for use with {@code eval}. */
  EXPORT;

  /** Renders the reports as text. Non-empty text ends with a line break. */
  public String render(List<CommandOutputReport> reports) {
    return switch (this) {
      case TEXT -> TextRenderer.render(reports, false);
      case JSON -> JsonRenderer.render(reports);
      case EXPORT -> KeyValueOutputRenderer.render(reports);
    };
  }
}
