package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The mapping between node names and node numbers. Operators use the names, and the stored records
 * use the numbers. The whole mapping is stored in a single entry; see docs/reference/formats.md.
 * Using a single entry ensures that two nodes never get the same number, and that one name never
 * gets two numbers. As long as free numbers remain, every node keeps its number. Once all numbers
 * are assigned, {@link NodeNumberReusePolicy} decides which numbers may be reassigned.
 *
 * @param names the names by number
 */
record NodeNumberMap(SortedMap<Integer, String> names) {
  /** The path of the entry in the store. */
  static final String PATH = "/names";

  static final int MAX_NUMBER = 64;
  private static final int MAX_NAME_LENGTH = 128;
  private static final String HEADER = "mirrorctl-names 1";

  /** The empty mapping. */
  static final NodeNumberMap NONE = new NodeNumberMap(new TreeMap<>());

  static void checkName(String name) {
    checkArgument(
        !name.isEmpty()
            && name.length() <= MAX_NAME_LENGTH
            && name.chars().noneMatch(c -> c <= ' ' || c == 127),
        "the node name \"%s\" is empty, contains a space or control character, or has"
            + " more than %s characters",
        name,
        MAX_NAME_LENGTH);
  }

  Optional<Integer> numberOf(String name) {
    return names.entrySet().stream()
        .filter(entry -> entry.getValue().equals(name))
        .map(Map.Entry::getKey)
        .findFirst();
  }

  /** Returns the display name of a node. */
  String nameOf(int number) {
    return names.getOrDefault(number, "#" + number);
  }

  /** Returns the lowest unassigned number. */
  Optional<Integer> lowestFreeNumber() {
    for (int number = 1; number <= MAX_NUMBER; number++) {
      if (!names.containsKey(number)) {
        return Optional.of(number);
      }
    }
    return Optional.empty();
  }

  NodeNumberMap with(int number, String name) {
    var updated = new TreeMap<>(names);
    updated.put(number, name);
    return new NodeNumberMap(updated);
  }

  Bytes encode() {
    var text = new StringBuilder(HEADER).append('\n');
    names.forEach((number, name) -> text.append(number).append(' ').append(name).append('\n'));
    return Bytes.utf8(text.toString());
  }

  /**
   * Decodes the entry.
   *
   * @throws IllegalArgumentException if a line is invalid; the message names the line
   */
  static NodeNumberMap decode(Bytes data) {
    var names = new TreeMap<Integer, String>();
    boolean first = true;
    for (String line : data.text().lines().toList()) {
      if (first) {
        checkArgument(
            line.equals(HEADER),
            "%s begins with \"%s\" instead of the expected header",
            PATH,
            line);
        first = false;
        continue;
      }
      int blank = line.indexOf(' ');
      checkArgument(blank > 0, "%s contains the invalid line \"%s\"", PATH, line);
      String name = line.substring(blank + 1);
      checkName(name);
      int number;
      try {
        number = Integer.parseInt(line.substring(0, blank));
      } catch (NumberFormatException e) {
        throw new IllegalArgumentException(
            "%s contains the invalid line \"%s\"".formatted(PATH, line), e);
      }
      checkArgument(
          number >= 1
              && number <= MAX_NUMBER
              && !names.containsValue(name)
              && names.put(number, name) == null,
          "%s contains the line \"%s\", which is out of range or a duplicate",
          PATH,
          line);
    }
    checkArgument(!first, "%s is empty", PATH);
    return new NodeNumberMap(names);
  }
}
