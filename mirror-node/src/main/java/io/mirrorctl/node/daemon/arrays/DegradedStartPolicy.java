package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.cluster.LocalInSyncRecordStore;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.FileInSyncRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;

/**
 * This node's policy for starting a shared array when some members are still missing after an
 * outage. After the reconciler's grace period, the node starts the array only if a {@link
 * DegradedStartSafetyCheck} shows that a degraded start is safe.
 *
 * <p>Threading: any thread. Methods block for as long as ZooKeeper is unreachable.
 */
public final class DegradedStartPolicy {
  private static final System.Logger LOG = System.getLogger(DegradedStartPolicy.class.getName());

  private final Optional<ClusterMembership> membership;
  private final FileInSyncRecordStore inSyncRecords;

  public DegradedStartPolicy(ScanConfig config, Optional<ClusterMembership> membership, Env env) {

    this.membership = membership;
    this.inSyncRecords = new FileInSyncRecordStore(config.last(), env);
  }

  LocalInSyncRecordStore inSyncRecords() {
    return inSyncRecords;
  }

  /**
   * Makes the node's current incarnation store the in-sync records of all arrays and vote on them.
   * This method does not block.
   */
  void followRecords() {
    try {
      if (membership.isPresent()) {
        DegradedStartSafetyCheck.followRecords(
            membership.get().node().lockspaceContext(), inSyncRecords);
      }
    } catch (IOException outOfCluster) {
      // This method is called again when the node has rejoined.
    }
  }

  /** Returns whether the node is in a cluster and its incarnation has not ended. */
  boolean isClusterMember() {
    try {
      return membership.isPresent() && membership.get().node().endReason().isEmpty();
    } catch (IOException outOfCluster) {
      return false;
    }
  }

  /**
   * Publishes this node's record of the in-sync disks to the cluster. Returns false if the node has
   * no such record.
   */
  boolean vote(UUID array) throws IOException {
    if (membership.isEmpty() || inSyncRecords.load(array).isEmpty()) {
      return false;
    }
    safetyCheck(array).vote();
    return true;
  }

  /**
   * Returns whether the cluster knows any current disk of the array. When the array is then started
   * degraded, the safety check is repeated while the array's {@code token} lock is held.
   *
   * @throws IOException if a degraded start cannot be proven safe; the message gives the reason
   */
  boolean proveCurrentDisks(UUID array) throws IOException {
    return !safetyCheck(array).currentDisks().isEmpty();
  }

  /**
   * Records that an operator has stopped a shared array on this node, perhaps to use its disks
   * elsewhere.
   *
   * @param lastNode whether no other node was running the array
   */
  void onStoppedByOperator(UUID array, boolean lastNode) {
    if (inSyncRecords.load(array).isEmpty() || membership.isEmpty()) {
      return;
    }
    inSyncRecords.discard(array);
    try {
      DegradedStartSafetyCheck safetyCheck = safetyCheck(array);
      safetyCheck.vote();
      if (lastNode) {
        safetyCheck.recordOperatorStop();
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot record in ZooKeeper that array {0} was stopped: {1}",
          MdUuid.format(array),
          e.getMessage());
    }
  }

  private DegradedStartSafetyCheck safetyCheck(UUID array) throws IOException {
    return new DegradedStartSafetyCheck(
        membership.orElseThrow().node().lockspaceContext(), array, inSyncRecords);
  }
}
