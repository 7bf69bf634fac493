package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.Bytes;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * When nodes were last known to be there: when they left or died, and whenever another started
 * while they were in the cluster. Kept in one entry: docs/reference/formats.md.
 *
 * @param sights by number
 */
record LastSeen(SortedMap<Integer, Sight> sights) {
  /** The entry. */
  static final String PATH = "/seen";

  private static final String HEADER = "mirrorctl-seen 1";
  private static final String LOST = " lost";

  /** Nobody is known to have been there. */
  static final LastSeen NONE = new LastSeen(new TreeMap<>());

  /**
   * When a node was there.
   *
   * @param millis calendar time by the clock of the node that recorded it
   * @param lost whether it died then and is to come back
   */
  record Sight(long millis, boolean lost) {}

  /** They are there, or leave as they should. */
  LastSeen with(Iterable<Integer> numbers, long now) {
    var more = new TreeMap<>(sights);
    numbers.forEach(number -> more.put(number, new Sight(now, false)));
    return new LastSeen(more);
  }

  /** It has died. */
  LastSeen withLost(int number, long now) {
    var more = new TreeMap<>(sights);
    more.put(number, new Sight(now, true));
    return new LastSeen(more);
  }

  /** Nobody waits for it any more. */
  LastSeen withGivenUp(int number) {
    var more = new TreeMap<>(sights);
    more.computeIfPresent(number, (_, sight) -> new Sight(sight.millis(), false));
    return new LastSeen(more);
  }

  /** Zero if that is not known. */
  long of(int number) {
    return sights.containsKey(number) ? sights.get(number).millis() : 0;
  }

  /** Whether it died and is to come back. */
  boolean isLost(int number) {
    return sights.containsKey(number) && sights.get(number).lost();
  }

  Bytes encode() {
    var text = new StringBuilder(HEADER).append('\n');
    sights.forEach((number, sight) ->
        text.append(number)
            .append(' ')
            .append(sight.millis())
            .append(sight.lost() ? LOST : "")
            .append('\n'));
    return Bytes.utf8(text.toString());
  }

  /**
   * Reads the entry.
   *
   * @throws IllegalArgumentException naming the line that cannot be understood
   */
  static LastSeen decode(Bytes data) {
    var lines = data.text().lines().toList();
    checkArgument(
        !lines.isEmpty() && lines.getFirst().equals(HEADER),
        "%s does not begin with the expected header",
        PATH);
    var sights = new TreeMap<Integer, Sight>();
    for (String line : lines.subList(1, lines.size())) {
      checkArgument(
          line.matches("[0-9]{1,2} [0-9]{1,18}(" + LOST + ")?"),
          "%s contains the invalid line \"%s\"",
          PATH,
          line);
      String[] words = line.split(" ", -1);
      int number = Integer.parseInt(words[0]);
      checkArgument(
          number >= 1
              && number <= NodeNumbers.HIGHEST
              && sights.put(number, new Sight(Long.parseLong(words[1]), line.endsWith(LOST)))
                  == null,
          "%s contains the line \"%s\", which is out of range or a duplicate",
          PATH,
          line);
    }
    return new LastSeen(sights);
  }
}
