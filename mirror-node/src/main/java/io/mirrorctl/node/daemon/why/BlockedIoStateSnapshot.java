package io.mirrorctl.node.daemon.why;

import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.ArrayLockReport;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A snapshot of a node's state, used to explain why operations are blocked. Times are in
 * milliseconds.
 *
 * @param self the name of the node
 * @param cluster the state of the cluster, or empty if the node is standalone or its membership
 *     service does not respond
 * @param membershipFailure the reason why the membership service does not respond
 * @param arrays the running arrays
 * @param notRunning the shared arrays that are temporarily not running
 * @param commands the commands that are being executed, in order of arrival
 * @param forwarded the SCSI commands that this node has forwarded to another head
 */
record BlockedIoStateSnapshot(
    String self,
    Optional<ClusterSnapshot> cluster,
    Optional<String> membershipFailure,
    List<ArraySnapshot> arrays,
    List<NotRunningArray> notRunning,
    List<Command> commands,
    List<Forwarded> forwarded) {

  /**
   * The state of one array.
   *
   * @param clients the client requests in flight
   * @param internalWaits the conditions within the array that block requests
   * @param disks the disks that have requests in flight
   * @param workingCopies the in-sync disks that respond
   * @param syncAction the running sync action: resync, recovery, check, repair or checksums
   * @param paused whether copying is paused while data remains to be copied
   * @param pendingDisks the disks that other nodes are adding
   * @param shared the cluster state of the array, if the array is shared
   */
  record ArraySnapshot(
      String name,
      Optional<InFlightRequests.Summary> clients,
      List<ArrayWait> internalWaits,
      List<Disk> disks,
      List<String> workingCopies,
      Optional<String> syncAction,
      boolean paused,
      List<PeerAddedDiskLocator.PendingDisk> pendingDisks,
      Optional<ClusterState> shared) {}

  /**
   * The forwarded SCSI commands of one LUN.
   *
   * @param array the name of the array, or empty if this node does not run it
   */
  record Forwarded(Optional<String> array, ForwardedCommandWait commands) {}

  /** A member that has requests in flight. */
  record Disk(String name, InFlightRequests.Summary requests) {}

  /**
   * The cluster state of a shared array.
   *
   * @param slot this node's slot
   * @param nodes the name of the node that holds, or held, each slot
   * @param locks the array's locks, or empty if ZooKeeper does not respond
   * @param pendingTakeovers the slots of departed nodes that have not been taken over yet
   */
  record ClusterState(
      int slot,
      Map<Integer, String> nodes,
      Optional<ArrayLockReport> locks,
      List<SlotAwaitingTakeover> pendingTakeovers) {}

  /**
   * A dead node's bitmap slot that another node has yet to take over.
   *
   * @param node the node that held the slot
   * @param minWaitMillis the time since this node first saw the slot waiting
   * @param lastFailure the reason why this node's last takeover attempt failed
   */
  record SlotAwaitingTakeover(
      int slot, String node, long minWaitMillis, Optional<String> lastFailure) {}

  /**
   * An operator command that is being executed.
   *
   * @param disk a failed disk of an array that is being stopped, if the command is waiting for that
   *     disk's outstanding requests
   */
  record Command(CommandText text, Optional<String> array, Optional<String> disk, long millis) {}
}
