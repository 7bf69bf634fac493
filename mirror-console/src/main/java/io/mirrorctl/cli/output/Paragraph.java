package io.mirrorctl.cli.output;

import com.google.common.base.Splitter;

/** Text for people that is longer than a line. */
public final class Paragraph {
  /** What every terminal has. */
  private static final int COLUMNS = 79;

  private static final String INDENT = "    ";

  private Paragraph() {}

  /** Breaks a text between words; a word that is too long for a line has one of its own. */
  public static String of(String text) {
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
