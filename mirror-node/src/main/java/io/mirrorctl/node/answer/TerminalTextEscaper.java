package io.mirrorctl.node.answer;

/** Escapes text from disks and networks so that it is safe to print on a terminal. */
public final class TerminalTextEscaper {
  private TerminalTextEscaper() {}

  /**
   * Returns the text with control characters and unpaired surrogates escaped in the form {@code
   * \x1b}.
   */
  public static String escape(String text) {
    if (text.codePoints().allMatch(TerminalTextEscaper::isPrintable)) {
      return text;
    }
    var escaped = new StringBuilder(text.length() + 16);
    text.codePoints()
        .forEach(codePoint -> {
          if (isPrintable(codePoint)) {
            escaped.appendCodePoint(codePoint);
          } else {
            escaped.append("\\x%02x".formatted(codePoint));
          }
        });
    return escaped.toString();
  }

  private static boolean isPrintable(int codePoint) {
    int type = Character.getType(codePoint);
    return type != Character.CONTROL
        && type != Character.SURROGATE
        && type != Character.FORMAT
        && type != Character.LINE_SEPARATOR
        && type != Character.PARAGRAPH_SEPARATOR;
  }
}
