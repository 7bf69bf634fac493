package io.mirrorctl.node.daemon.status;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.status.RequestRateTracker.Traffic;
import io.mirrorctl.node.targets.TargetRegistry;
import io.mirrorctl.node.targets.TargetStatus;
import java.util.List;
import java.util.Optional;

/**
 * The data that the status page at {@code /} shows. The component names are the JSON keys. Only the
 * status page reads this JSON. Times are milliseconds since 1970.
 *
 * @param node the name of this node
 * @param paths the paths to multi-head iSCSI targets
 * @param absent the arrays that should be running here but are not
 * @param storage the pools and volumes
 * @param traffic the requests of all nodes
 * @param olderServices the services that run an older version than others in the cluster
 * @param events the recent events, newest first
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
record StatusPageModel(
    String node,
    Optional<String> cluster,
    Health health,
    List<ArrayView> arrays,
    List<AbsentArray> absent,
    PoolOverview storage,
    ClusterTraffic traffic,
    List<Mount> mounts,
    List<Peer> nodes,
    List<OlderService> olderServices,
    List<TargetStatus> targets,
    List<TargetRegistry.HeadPath> paths,
    List<BlockedOperation> waits,
    List<RecentEvent> events) {

  /** A service that runs an older version. */
  record OlderService(String host, String service, String version) {}

  /** An entry in the status page's list of events. */
  record RecentEvent(String time, Severity severity, String text) {}

  /**
   * A running array.
   *
   * @param traffic the recent traffic of its clients
   * @param copies the members in the order of {@code detail}, followed by the missing disks
   * @param notices the notices of {@code detail}, with the short names of disks
   * @param maps the dirty maps of the slots in use
   * @param windows the ranges that other nodes are copying
   * @param state the state that {@code status} shows
   * @param holder the host that has the array attached
   */
  record ArrayView(
      ArrayDetail detail,
      List<Traffic> traffic,
      List<Copy> copies,
      List<String> notices,
      List<DirtyChunkMap> maps,
      List<Window> windows,
      String state,
      ArrayHolder holder) {}

  /**
   * A resync window, which is a range of the array that another node is copying. This node does not
   * write to the range.
   */
  record Window(String node, long fromBytes, long toBytes) {
    static Window of(String node, SectorRange range) {
      return new Window(node, range.startBytes(), range.startBytes() + range.lengthBytes());
    }
  }

  /**
   * A disk of an array.
   *
   * @param name the short name, such as {@code h1:sdb}, or else the path
   * @param state the state of a member, replaced or missing
   * @param cause why the disk is faulty or missing
   */
  record Copy(
      String name, String path, String state, Optional<String> cause, List<Traffic> traffic) {}

  /** A mounted file system, and the node on whose host it is. */
  record Mount(String node, FileSystemUsage usage) {}

  /** An array that is not running on this node. */
  record AbsentArray(String name, String state, String reason) {}

  /**
   * A node of the cluster.
   *
   * @param state up, silent, joining, stopping, left, lost or halted
   * @param since the time at which the node departed or was last heard from
   * @param waiting the reason why the takeover of the node is delayed
   */
  @JsonInclude(JsonInclude.Include.NON_ABSENT)
  record Peer(
      String name, int number, String state, Optional<Long> since, Optional<String> waiting) {}
}
