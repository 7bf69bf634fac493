package io.mirrorctl.core.env;

import com.google.common.base.Splitter;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/**
 * A parser for stored text records that consist of {@code key value} lines. The first line names
 * the record's kind and version. Keys appear in a fixed order, so that equal records have identical
 * text.
 *
 * <p>Invalid input is rejected with an {@link IllegalArgumentException} that names the line.
 */
public final class TextRecordReader {

  private static final Splitter LINE_SPLITTER = Splitter.on('\n');
  private static final Splitter WORD_SPLITTER = Splitter.on(' ');

  private final List<String> lines;
  private int next;

  private TextRecordReader(String text) {
    lines = LINE_SPLITTER.splitToList(text);
  }

  /** A builder for a text record in the format that {@link TextRecordReader} parses. */
  public static final class Writer {
    private final StringBuilder text = new StringBuilder();

    public Writer(String kind, int version) {
      line(kind, version);
    }

    /** Adds a line whose value consists of the given words, separated by spaces. */
    public void line(String key, Object... words) {
      text.append(key);
      for (Object word : words) {
        text.append(' ').append(word);
      }
      text.append('\n');
    }

    @Override
    public String toString() {
      return text.toString();
    }
  }

  /**
   * Parses a whole record.
   *
   * @param content reads the lines after the first; any line that it leaves unread is an error
   */
  public static <T> T read(
      String text, String kind, int version, Function<TextRecordReader, T> content) {
    var lines = new TextRecordReader(text);
    String found = lines.value(kind);
    if (!found.equals(Integer.toString(version))) {
      throw new IllegalArgumentException(
          "the record has version %s of the format %s, but this program supports version %d; use a newer release"
              .formatted(found, kind, version));
    }
    T record = content.apply(lines);
    lines.expectEnd();
    return record;
  }

  private void expectEnd() {
    if (next == lines.size()) {
      throw invalidLine("the record is truncated");
    }
    if (next < lines.size() - 1 || !lines.get(next).isEmpty()) {
      throw new IllegalArgumentException(
          "line %d was not expected: \"%s\"".formatted(next + 1, lines.get(next)));
    }
  }

  /** Returns whether the next line has the given key. */
  public boolean nextKeyIs(String key) {
    return next < lines.size() && lines.get(next).startsWith(key + " ");
  }

  /** Reads the value of the next line, which must have the given key. */
  public String value(String key) {
    if (!nextKeyIs(key)) {
      throw new IllegalArgumentException("line %d should be \"%s\"".formatted(next + 1, key));
    }
    return lines.get(next++).substring(key.length() + 1);
  }

  /** Reads the next line's value as a number in the given range. */
  public long number(String key, long min, long max) {
    return parseNumber(value(key), min, max);
  }

  /** Reads the next line's value as a list of words. */
  public List<String> words(String key) {
    return WORD_SPLITTER.splitToList(value(key));
  }

  /** Reads the next line's value as exactly the given number of words. */
  public List<String> words(String key, int count) {
    return requireCount(count, words(key));
  }

  /** Reads the next line if that line has the given key, and otherwise returns empty. */
  public <T> Optional<T> optional(String key, int count, Function<List<String>, T> read) {
    return nextKeyIs(key) ? Optional.of(read.apply(words(key, count))) : Optional.empty();
  }

  /** Reads all consecutive lines that have the given key. */
  public <T> List<T> all(String key, int count, Function<List<String>, T> read) {
    List<T> found = new ArrayList<>();
    while (nextKeyIs(key)) {
      found.add(read.apply(words(key, count)));
    }
    return found;
  }

  // The following methods parse parts of the line that was read last.

  /** Returns the words, after checking that there are exactly {@code count} of them. */
  public List<String> requireCount(int count, List<String> words) {
    if (words.size() != count) {
      throw invalidLine("found %d values, expected %d".formatted(words.size(), count));
    }
    return words;
  }

  /** Parses a decimal number in the given range, without a plus sign or leading zeroes. */
  public long parseNumber(String word, long min, long max) {
    long number;
    try {
      number = Long.parseLong(word);
    } catch (NumberFormatException e) {
      throw invalidLine("\"%s\" is not a number".formatted(word));
    }
    if (number < min || number > max || !Long.toString(number).equals(word)) {
      throw invalidLine(
          "invalid number %s; it must be %d to %d, in plain decimal notation"
              .formatted(word, min, max));
    }
    return number;
  }

  /** Returns the enum constant that has the given name. */
  public <E extends Enum<E>> E parseEnum(String word, Class<E> constants) {
    for (E constant : constants.getEnumConstants()) {
      if (constant.name().equals(word)) {
        return constant;
      }
    }
    throw invalidLine("\"%s\" is not known".formatted(word));
  }

  /**
   * Parses a word that must be one of two alternatives, and returns whether it equals {@code yes}.
   */
  public boolean parseFlag(String word, String yes, String no) {
    if (!word.equals(yes) && !word.equals(no)) {
      throw invalidLine("\"%s\" is neither \"%s\" nor \"%s\"".formatted(word, yes, no));
    }
    return word.equals(yes);
  }

  /** Returns an exception that reports the most recently read line as invalid. */
  public IllegalArgumentException invalidLine(String why) {
    return new IllegalArgumentException("line %d: %s".formatted(next, why));
  }
}
