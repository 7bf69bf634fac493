package io.mirrorctl.cli.output;

import java.util.List;

/** How reports are printed. */
public enum Format {
  /** For people. */
  TEXT,
  /** For programs: one object, or an array if there is not exactly one report. */
  JSON,
  /** For shells: {@code MD_KEY=value}, one a line, quoted so that {@code eval} takes it. */
  EXPORT;

  /** The text of the reports, ending with a line break unless it is empty. */
  public String render(List<Report> reports) {
    return switch (this) {
      case TEXT -> TextRenderer.render(reports, false);
      case JSON -> JsonRenderer.render(reports);
      case EXPORT -> ExportRenderer.render(reports);
    };
  }
}
