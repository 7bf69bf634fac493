package io.mirrorctl.manual;

import java.util.List;
import java.util.Locale;

/**
 * A builder for a manual page in {@code man(7)} format. The builder escapes all text, so that roff
 * never interprets it as a formatting command.
 */
final class ManPageBuilder {
  private final StringBuilder out = new StringBuilder();

  ManPageBuilder(String name, String section) {
    line(
        ".TH \"%s\" \"%s\" \"\" \"mirrorctl\" \"mirrorctl manual\""
            .formatted(escaped(name.toUpperCase(Locale.ROOT)), section));
    line(".ad l"); // Disk names are long, so justified lines would have large gaps.
    line(".nh");
  }

  /** Begins a section. */
  void section(String title) {
    line(".SH \"" + title + "\"");
  }

  /** Adds a paragraph of plain text. */
  void paragraph(String text) {
    line(".PP");
    line(atLineStart(escaped(text)));
  }

  /**
   * Adds a term with its definition.
   *
   * @param heading the term, formatted with {@link #bold} and {@link #italic}
   * @param paragraphs the definition as plain text
   */
  void entry(String heading, List<String> paragraphs) {
    line(".TP");
    line(atLineStart(heading));
    for (int i = 0; i < paragraphs.size(); i++) {
      if (i > 0) {
        line(".IP");
      }
      line(atLineStart(escaped(paragraphs.get(i))));
    }
  }

  /** Adds lines of plain text and preserves their line breaks. */
  void lines(List<String> lines) {
    line(".nf");
    lines.forEach(text -> line(atLineStart(escaped(text))));
    line(".fi");
  }

  /** Formats text in bold, the style for text that the user types literally. */
  static String bold(String text) {
    return "\\fB" + escaped(text) + "\\fR";
  }

  /** Formats a placeholder. */
  static String italic(String text) {
    return "\\fI" + escaped(text) + "\\fR";
  }

  /** Returns the source of the page. */
  String text() {
    return out.toString();
  }

  private void line(String text) {
    out.append(text).append('\n');
  }

  /**
   * Escapes text so that it can be copied from the page unchanged: a minus sign does not become a
   * hyphen, and quotes stay straight.
   */
  private static String escaped(String text) {
    return text.replace("\\", "\\e")
        .replace("-", "\\-")
        .replace("~", "\\(ti")
        .replace("^", "\\(ha")
        .replace("'", "\\(aq")
        .replace("`", "\\(ga")
        .replace("\n", " ");
  }

  private static String atLineStart(String text) {
    return text.startsWith(".") || text.startsWith("'") ? "\\&" + text : text;
  }
}
