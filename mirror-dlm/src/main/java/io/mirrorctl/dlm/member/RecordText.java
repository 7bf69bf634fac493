package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Lines;
import io.mirrorctl.dlm.store.Bytes;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.function.Function;

/** What the membership's stored records have in common beyond {@link Lines}. */
final class RecordText {

  /** What a record of more nodes than there can be would still not reach. */
  private static final int MOST_BYTES = 512 * 1024;

  private static final String PARAMETER = "parameter";

  private RecordText() {}

  /** As {@link Lines#read}, for the entry at this path. */
  static <T> T read(String path, Bytes data, String kind, int version, Function<Lines, T> content)
      throws UnreadableRecordException {
    if (data.size() > MOST_BYTES) {
      throw new UnreadableRecordException(
          "%s: %d bytes, at most %d are expected".formatted(path, data.size(), MOST_BYTES));
    }
    String text = data.text();
    if (!Bytes.utf8(text).equals(data) || !text.endsWith("\n")) {
      throw new UnreadableRecordException(path + ": not a record of text lines");
    }
    try {
      return Lines.read(text, kind, version, content);
    } catch (IllegalArgumentException e) {
      throw new UnreadableRecordException(path + ": " + e.getMessage());
    }
  }

  static void write(Lines.Writer text, SortedMap<String, String> parameters) {
    parameters.forEach((name, value) -> text.line(PARAMETER, name, value));
  }

  /** All parameters that come next, which are named once each and in the order of their names. */
  static SortedMap<String, String> parameters(Lines lines) {
    var parameters = new TreeMap<String, String>();
    while (lines.at(PARAMETER)) {
      String text = lines.value(PARAMETER);
      int space = text.indexOf(' ');
      String name = space < 0 ? text : text.substring(0, space);
      if (space < 0 || (!parameters.isEmpty() && name.compareTo(parameters.lastKey()) <= 0)) {
        throw lines.broken(
            "parameter \"%s\" without a value, twice, or not in order".formatted(name));
      }
      parameters.put(name, text.substring(space + 1));
    }
    return parameters;
  }

  static String word(Incarnation id) {
    return id.node() + "/" + id.number();
  }

  static Incarnation incarnation(Lines lines, String word) {
    int slash = word.indexOf('/');
    if (slash < 0) {
      throw lines.broken("\"%s\" is no node/incarnation".formatted(word));
    }
    return new Incarnation(
        (int) lines.parsed(word.substring(0, slash), 1, MemberSettings.MOST_NODES),
        lines.parsed(word.substring(slash + 1), 1, Long.MAX_VALUE));
  }

  /** An entry of the store does not hold what it should; the message says which and why. */
  static final class UnreadableRecordException extends Exception {
    private static final long serialVersionUID = 1;

    UnreadableRecordException(String message) {
      super(message);
    }
  }
}
