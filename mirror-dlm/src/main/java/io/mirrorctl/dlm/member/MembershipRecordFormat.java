package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.store.Bytes;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.function.Function;

/**
 * Helpers for encoding and parsing the stored membership records. They supplement {@link
 * TextRecordReader}.
 */
final class MembershipRecordFormat {

  /**
   * The maximum size of a record in bytes. The limit is large enough for a cluster with the maximum
   * number of nodes.
   */
  private static final int MAX_BYTES = 512 * 1024;

  private static final String PARAMETER = "parameter";

  private MembershipRecordFormat() {}

  /** Parses the data of the entry at {@code path} with {@link TextRecordReader#read}. */
  static <T> T read(
      String path, Bytes data, String kind, int version, Function<TextRecordReader, T> content)
      throws UnreadableRecordException {
    if (data.size() > MAX_BYTES) {
      throw new UnreadableRecordException(
          "%s is %d bytes long, but the maximum is %d".formatted(path, data.size(), MAX_BYTES));
    }
    String text = data.text();
    if (!Bytes.utf8(text).equals(data) || !text.endsWith("\n")) {
      throw new UnreadableRecordException(path + ": not a record of text lines");
    }
    try {
      return TextRecordReader.read(text, kind, version, content);
    } catch (IllegalArgumentException e) {
      throw new UnreadableRecordException(path + ": " + e.getMessage());
    }
  }

  static void writeParameters(TextRecordReader.Writer text, SortedMap<String, String> parameters) {
    parameters.forEach((name, value) -> text.line(PARAMETER, name, value));
  }

  /** Reads all consecutive parameter lines. The names must be unique and sorted. */
  static SortedMap<String, String> readParameters(TextRecordReader lines) {
    var parameters = new TreeMap<String, String>();
    while (lines.nextKeyIs(PARAMETER)) {
      String text = lines.value(PARAMETER);
      int space = text.indexOf(' ');
      String name = space < 0 ? text : text.substring(0, space);
      if (space < 0 || (!parameters.isEmpty() && name.compareTo(parameters.lastKey()) <= 0)) {
        throw lines.invalidLine(
            "parameter \"%s\" has no value, is repeated, or is not in order".formatted(name));
      }
      parameters.put(name, text.substring(space + 1));
    }
    return parameters;
  }

  static String formatIncarnation(Incarnation id) {
    return id.node() + "/" + id.number();
  }

  static Incarnation parseIncarnation(TextRecordReader lines, String word) {
    int slash = word.indexOf('/');
    if (slash < 0) {
      throw lines.invalidLine("\"%s\" is not of the form node/incarnation".formatted(word));
    }
    return new Incarnation(
        (int) lines.parseNumber(word.substring(0, slash), 1, MemberSettings.MAX_NODES),
        lines.parseNumber(word.substring(slash + 1), 1, Long.MAX_VALUE));
  }

  /**
   * Thrown when an entry in the store has invalid content. The message names the entry and the
   * reason.
   */
  static final class UnreadableRecordException extends Exception {
    private static final long serialVersionUID = 1;

    UnreadableRecordException(String message) {
      super(message);
    }
  }
}
