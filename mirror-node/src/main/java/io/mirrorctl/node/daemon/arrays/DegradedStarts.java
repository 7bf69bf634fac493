package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.cluster.DegradedStartProof;
import io.mirrorctl.dlm.cluster.InSyncWitness;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.WitnessFiles;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;

/**
 * This node's policy for starting a shared array whose members have not all returned after an
 * outage. The node waits for them first, and then starts the array only with a {@link
 * DegradedStartProof}.
 *
 * <p>Threading: any thread. Methods block while ZooKeeper is unreachable.
 */
public final class DegradedStarts {
  private static final System.Logger LOG = System.getLogger(DegradedStarts.class.getName());

  /** How long missing disks are awaited. mdadm waits equally long. */
  static final Duration GRACE_PERIOD = Duration.ofSeconds(30);

  private final ScanConfig config;
  private final Optional<ClusterMembership> membership;
  private final WitnessFiles witness;
  private final Env env;

  public DegradedStarts(ScanConfig config, Optional<ClusterMembership> membership, Env env) {
    this.config = config;
    this.membership = membership;
    this.witness = new WitnessFiles(config.last(), env);
    this.env = env;
  }

  InSyncWitness witness() {
    return witness;
  }

  /**
   * Casts this node's vote for an array that has failed to start, and returns whether a degraded
   * start is due. That start checks the proof again while it holds the array's token.
   *
   * @param sinceMillis when the node began to wait for the array
   * @throws IOException if the start is due but cannot be proven safe, with the reason
   */
  boolean isDue(String name, UUID array, long sinceMillis) throws IOException {
    if (membership.isEmpty() || witness.load(array).isEmpty()) {
      return false;
    }
    DegradedStartProof proof = proof(array);
    proof.vote();
    if (env.millis() - sinceMillis < GRACE_PERIOD.toMillis()
        || config.arrays().stream()
            .anyMatch(one -> one.name().equals(name) && one.requiresAllDisks())) {
      return false;
    }
    return !proof.currentDisks().isEmpty();
  }

  /** Extends the reason why an array has not started by the reason why it stays stopped. */
  static String explain(String reason, IOException refusal) {
    return "%s. It does not start degraded automatically: %s"
        .formatted(reason, refusal.getMessage());
  }

  /**
   * Records that an operator has stopped a shared array here, perhaps to use its disks elsewhere.
   *
   * @param last whether no other node was running it
   */
  void stoppedByOperator(UUID array, boolean last) {
    if (witness.load(array).isEmpty() || membership.isEmpty()) {
      return;
    }
    witness.discard(array);
    try {
      DegradedStartProof proof = proof(array);
      proof.vote();
      if (last) {
        proof.revoke();
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot record in the cluster that array {0} was stopped: {1}",
          MdUuid.format(array),
          e.getMessage());
    }
  }

  private DegradedStartProof proof(UUID array) throws IOException {
    return new DegradedStartProof(membership.orElseThrow().node().lockspaces(), array, witness);
  }
}
