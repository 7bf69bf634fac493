package io.mirrorctl.node.daemon.status;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.Waiter;
import io.mirrorctl.node.daemon.status.RecentRequests.Traffic;
import io.mirrorctl.node.targets.KnownTargets;
import io.mirrorctl.node.targets.TargetStatus;
import java.util.List;
import java.util.Optional;

/**
 * All that the page at {@code /} shows; the names are the keys of its JSON, which only that page
 * reads. Times are milliseconds since 1970.
 *
 * @param node the name of this node
 * @param paths the paths to the targets that several nodes serve
 * @param absent arrays that are to be in use here, and are not
 * @param events the newest first
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
record LiveState(
    String node,
    Optional<String> cluster,
    Health health,
    List<Shown> arrays,
    List<Absent> absent,
    List<Peer> nodes,
    List<TargetStatus> targets,
    List<KnownTargets.HeadPath> paths,
    List<Waiter> waits,
    List<RecentEvent> events) {

  /** An event as the page lists it. */
  record RecentEvent(String time, Severity severity, String text) {}

  /**
   * An array in use.
   *
   * @param traffic of its clients, lately
   * @param disks what is known of them besides the detail, in its order
   * @param maps of the slots in use
   * @param windows where other nodes copy
   * @param state the state that {@code status} shows
   */
  record Shown(
      ArrayDetail detail,
      List<Traffic> traffic,
      List<List<Traffic>> disks,
      List<DirtyMap> maps,
      List<Window> windows,
      String state) {}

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
