package io.mirrorctl.node.answer;

/** Escapes text from disks and networks so that it is safe to print on a terminal. */
public final class TerminalTextEscaper {
  private TerminalTextEscaper() {}

  /**
   * Returns the text with control characters and unpaired surrogates escaped in the form {@code
   * \x1b}.
   */
  public static String of(String text) {
    if (text.codePoints().allMatch(TerminalTextEscaper::isPlain)) {
      return text;
    }
    var plain = new StringBuilder(text.length() + 16);
    text.codePoints()
        .forEach(point -> {
          if (isPlain(point)) {
            plain.appendCodePoint(point);
          } else {
            plain.append("\\x%02x".formatted(point));
          }
        });
    return plain.toString();
  }

  private static boolean isPlain(int point) {
    int type = Character.getType(point);
    return type != Character.CONTROL
        && type != Character.SURROGATE
        && type != Character.FORMAT
        && type != Character.LINE_SEPARATOR
        && type != Character.PARAGRAPH_SEPARATOR;
  }
}
