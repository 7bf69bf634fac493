package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.dlm.cluster.LocalInSyncRecordStore;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.FileInSyncRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;

/**
 * This node's policy for starting a shared array when some members are still missing after an
 * outage. The node first waits for the missing members. After that wait, the node starts the array
 * only if a {@link DegradedStartSafetyCheck} shows that a degraded start is safe.
 *
 * <p>Threading: any thread. Methods block for as long as ZooKeeper is unreachable.
 */
public final class DegradedStartPolicy {
  private static final System.Logger LOG = System.getLogger(DegradedStartPolicy.class.getName());

  /**
   * The time for which the node waits for missing disks. The value matches the grace period of
   * mdadm.
   */
  static final Duration GRACE_PERIOD = Duration.ofSeconds(30);

  private final ScanConfig config;
  private final Optional<ClusterMembership> membership;
  private final FileInSyncRecordStore inSyncRecords;
  private final Env env;

  public DegradedStartPolicy(ScanConfig config, Optional<ClusterMembership> membership, Env env) {
    this.config = config;
    this.membership = membership;
    this.inSyncRecords = new FileInSyncRecordStore(config.last(), env);
    this.env = env;
  }

  LocalInSyncRecordStore inSyncRecords() {
    return inSyncRecords;
  }

  /**
   * Returns whether it is time to start the array without its missing disks. Called after an array
   * has failed to start. This method also publishes this node's record of the in-sync disks to the
   * cluster. When the array is then started degraded, the safety check is repeated while the
   * array's {@code token} lock is held.
   *
   * @param sinceMillis when the node began to wait for the array
   * @throws IOException if the start is due but cannot be proven safe; the message gives the reason
   */
  boolean isDue(String name, UUID array, long sinceMillis) throws IOException {
    if (membership.isEmpty() || inSyncRecords.load(array).isEmpty()) {
      return false;
    }
    DegradedStartSafetyCheck safetyCheck = safetyCheck(array);
    safetyCheck.vote();
    if (env.millis() - sinceMillis < GRACE_PERIOD.toMillis()
        || config.arrays().stream()
            .anyMatch(one -> one.name().equals(name) && one.requiresAllDisks())) {
      return false;
    }
    return !safetyCheck.currentDisks().isEmpty();
  }

  /**
   * Returns a message that explains why an array failed to start normally, and why a degraded start
   * was then refused.
   */
  static String explain(String reason, IOException refusal) {
    return "%s. It does not start degraded automatically: %s"
        .formatted(reason, refusal.getMessage());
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
