package io.mirrorctl.cli.setup;

import java.util.List;
import java.util.Map;

/**
 * The syntax of a configuration file. It finds the settings in a text, and changes one value at a
 * time without touching the rest of the text. A setting with a single value is a list of one.
 *
 * <p>All methods throw an {@link IllegalArgumentException} if the text is invalid.
 */
interface SettingsSyntax {
  /**
   * One value of a setting.
   *
   * @param meaning the value without quotes, which is the same however the value is written
   * @param source the text with which the value can be inserted into another file
   * @param start the offset of the value in its file
   * @param end the offset after the value
   */
  record Value(String meaning, String source, int start, int end) {}

  /** Returns the values of each key, in the order of the text. */
  Map<String, List<Value>> parse(String text);

  /** Returns whether the key takes several values. For other keys, the last value applies. */
  boolean isList(String key);

  /** Appends a value to a key, and creates the key if necessary. */
  String add(String text, String key, String source);

  /** Removes a value, and with the last one, its key. */
  String remove(String text, String key, Value value);

  default String replace(String text, Value value, String source) {
    return splice(text, value.start(), value.end(), source);
  }

  static String splice(String text, int start, int end, String replacement) {
    return text.substring(0, start) + replacement + text.substring(end);
  }

  static int lineStart(String text, int offset) {
    return text.lastIndexOf('\n', offset - 1) + 1;
  }

  /** Returns the offset after the line break that ends a line, or else the length of the text. */
  static int nextLine(String text, int offset) {
    int end = text.indexOf('\n', offset);
    return end < 0 ? text.length() : end + 1;
  }

  static String lineBreak(String text) {
    return text.contains("\r\n") ? "\r\n" : "\n";
  }

  /** Inserts a line at the start of another line, or at the end of the text. */
  static String insertLine(String text, int offset, String line) {
    String before = offset == lineStart(text, offset) ? "" : lineBreak(text);
    return splice(text, offset, offset, before + line + lineBreak(text));
  }

  /** Removes a range, and its line if nothing else is left on it. */
  static String cut(String text, int start, int end) {
    int from = lineStart(text, start);
    int to = nextLine(text, end);
    return (text.substring(from, start) + text.substring(end, to)).isBlank()
        ? splice(text, from, to, "")
        : splice(text, start, end, "");
  }
}
