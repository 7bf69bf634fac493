package io.mirrorctl.node.daemon.status;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Waiter;
import io.mirrorctl.node.daemon.status.RecentRequests.Traffic;
import java.util.List;
import java.util.Optional;

/**
 * All that the page at {@code /} shows; the names are the keys of its JSON, which only that page
 * reads. Times are milliseconds since 1970.
 *
 * @param node the name of this node
 * @param concerns what is wrong, the worst first
 * @param absent arrays that are to be in use here, and are not
 * @param events the newest first
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
record LiveState(
    String node,
    Optional<String> cluster,
    List<Concern> concerns,
    List<Shown> arrays,
    List<Absent> absent,
    List<Peer> nodes,
    List<Waiter> waits,
    List<NodeEvent> events) {

  /** How soon somebody should look. */
  enum Level {
    /** Data cannot be reached, or is in danger. */
    CRITICAL,
    /** One more fault would be critical. */
    WARNING,
    /** It mends itself. */
    INFO
  }

  /**
   * Something that is not as it should be.
   *
   * @param text a sentence for people
   * @param since when it began, if that is known
   * @param advice what to do
   */
  @JsonInclude(JsonInclude.Include.NON_ABSENT)
  record Concern(Level level, String text, Optional<Long> since, Optional<String> advice) {
    static Concern of(Level level, String text) {
      return new Concern(level, text, Optional.empty(), Optional.empty());
    }

    Concern since(long millis) {
      return new Concern(level, text, Optional.of(millis), advice);
    }

    Concern advising(String what) {
      return new Concern(level, text, since, Optional.of(what));
    }
  }

  /**
   * An array in use.
   *
   * @param traffic of its clients, lately
   * @param disks what is known of them besides the detail, in its order
   * @param maps of the slots in use
   * @param windows where other nodes copy
   * @param waitingMillis for so long the oldest request of a client has had no answer, if that is
   *     long
   */
  record Shown(
      ArrayDetail detail,
      List<Traffic> traffic,
      List<List<Traffic>> disks,
      List<DirtyMap> maps,
      List<Window> windows,
      long waitingMillis) {}

  /** Where a node copies, and this one does not write. */
  record Window(String node, long fromBytes, long toBytes) {
    static Window of(String node, SectorRange range) {
      return new Window(node, range.startBytes(), range.startBytes() + range.lengthBytes());
    }
  }

  /** An array that is not in use here. */
  record Absent(String name, String state, String reason) {}

  /**
   * A node of the cluster.
   *
   * @param state up, silent, joining, stopping, left, lost or halted
   * @param since when it went away, or was heard of last
   * @param waiting what delays the takeover of its work
   */
  @JsonInclude(JsonInclude.Include.NON_ABSENT)
  record Peer(
      String name, int number, String state, Optional<Long> since, Optional<String> waiting) {}
}
