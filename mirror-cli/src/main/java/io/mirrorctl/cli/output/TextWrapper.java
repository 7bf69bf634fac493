package io.mirrorctl.cli.output;

import com.google.common.base.Splitter;

/** A helper that wraps human-readable text that is longer than one line. */
public final class TextWrapper {
  /** The width that fits every terminal. */
  private static final int COLUMNS = 79;

  private static final String INDENT = "    ";

  private TextWrapper() {}

  /** Wraps a text between words. A word that is too long for a line gets a line of its own. */
  public static String wrap(String text) {
    var paragraph = new StringBuilder();
    int column = 0;
    for (String word : Splitter.on(' ').split(text)) {
      if (column > 0 && column + 1 + word.length() > COLUMNS) {
        paragraph.append('\n').append(INDENT);
        column = INDENT.length();
      } else if (column > 0) {
        paragraph.append(' ');
        column++;
      }
      paragraph.append(word);
      column += word.length();
    }
    return paragraph.toString();
  }
}
