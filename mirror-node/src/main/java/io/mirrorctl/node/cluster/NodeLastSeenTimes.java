package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.Bytes;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The times at which nodes were last known to be in the cluster. A node's last-seen time is
 * recorded when the node leaves or dies. Whenever a node starts, the last-seen times of all members
 * are recorded as well. The times are stored in one entry; see docs/reference/formats.md.
 *
 * @param byNode the times by node number
 */
record NodeLastSeenTimes(SortedMap<Integer, Sighting> byNode) {
  /** The path of the entry. */
  static final String PATH = "/seen";

  private static final String HEADER = "mirrorctl-seen 1";
  private static final String LOST = " lost";

  /** The empty record, in which no node has been seen. */
  static final NodeLastSeenTimes NONE = new NodeLastSeenTimes(new TreeMap<>());

  /**
   * The time at which a node was last seen.
   *
   * @param millis the wall-clock time on the node that recorded it
   * @param lost whether the node died at that time and is expected to return
   */
  record Sighting(long millis, boolean lost) {}

  /** Returns a copy that records the given nodes as present or as leaving cleanly. */
  NodeLastSeenTimes withSeen(Iterable<Integer> numbers, long now) {
    var updated = new TreeMap<>(byNode);
    numbers.forEach(number -> updated.put(number, new Sighting(now, false)));
    return new NodeLastSeenTimes(updated);
  }

  /** Returns a copy that records the death of a node. */
  NodeLastSeenTimes withLost(int number, long now) {
    var updated = new TreeMap<>(byNode);
    updated.put(number, new Sighting(now, true));
    return new NodeLastSeenTimes(updated);
  }

  /** Returns a copy in which the node is no longer expected to return. */
  NodeLastSeenTimes withLostCleared(int number) {
    var updated = new TreeMap<>(byNode);
    updated.computeIfPresent(number, (_, sighting) -> new Sighting(sighting.millis(), false));
    return new NodeLastSeenTimes(updated);
  }

  /** Returns the time at which a node was last seen, or zero if it is unknown. */
  long lastSeenMillis(int number) {
    return byNode.containsKey(number) ? byNode.get(number).millis() : 0;
  }

  /** Returns whether a node died and is expected to return. */
  boolean isLost(int number) {
    return byNode.containsKey(number) && byNode.get(number).lost();
  }

  Bytes encode() {
    var text = new StringBuilder(HEADER).append('\n');
    byNode.forEach((number, sighting) ->
        text.append(number)
            .append(' ')
            .append(sighting.millis())
            .append(sighting.lost() ? LOST : "")
            .append('\n'));
    return Bytes.utf8(text.toString());
  }

  /**
   * Decodes the entry.
   *
   * @throws IllegalArgumentException if the entry is malformed; the message names the invalid line
   */
  static NodeLastSeenTimes decode(Bytes data) {
    var lines = data.text().lines().toList();
    checkArgument(
        !lines.isEmpty() && lines.getFirst().equals(HEADER),
        "%s does not begin with the expected header",
        PATH);
    var byNode = new TreeMap<Integer, Sighting>();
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
              && number <= NodeNumberMap.MAX_NUMBER
              && byNode.put(number, new Sighting(Long.parseLong(words[1]), line.endsWith(LOST)))
                  == null,
          "%s contains the line \"%s\", which is out of range or a duplicate",
          PATH,
          line);
    }
    return new NodeLastSeenTimes(byNode);
  }
}
