package io.mirrorctl.cluster.simulation;

import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.LongConsumer;

/**
 * A tracker of the time at which each session last renewed its lease. The tracker records each
 * renewal from the point of view of the ZooKeeper servers, using the simulation's exact clock.
 */
final class LeaseRenewalTracker {
  private static final String LEASES_PATH = "/leases/";

  /**
   * The limit on clock drift, expressed as a divisor. A simulated clock drifts by less than the
   * elapsed time divided by this value.
   */
  private static final int DRIFT_DIVISOR = 200;

  private final Simulation simulation;
  private final Map<Long, Long> renewals = new HashMap<>();

  /**
   * Creates the tracker.
   *
   * @param onRenewal called with the session ID on each renewal, before the session's node learns
   *     of the renewal
   */
  LeaseRenewalTracker(Simulation simulation, SimulatedZooKeeper servers, LongConsumer onRenewal) {
    this.simulation = simulation;
    servers.onCommit(commit -> {
      if (commit.ops().stream().anyMatch(LeaseRenewalTracker::isRenewal)) {
        renewals.put(commit.session(), simulation.nanos());
        onRenewal.accept(commit.session());
      }
    });
  }

  private static boolean isRenewal(StoreOp op) {
    return !(op instanceof StoreOp.Delete) && op.path().contains(LEASES_PATH);
  }

  /**
   * Returns whether the session's lease has certainly expired, given the lease's length and the
   * maximum clock drift. If the result is true, the lease has expired according to every correct
   * clock, even if the node still considers it valid.
   */
  boolean hasExpired(long session, Duration length) {
    return isRenewalOlderThan(session, length.plus(length.dividedBy(DRIFT_DIVISOR)));
  }

  /**
   * Returns whether the session's last renewal is older than the given duration, according to the
   * simulation's exact clock.
   */
  boolean isRenewalOlderThan(long session, Duration time) {
    return simulation.nanos() - renewals.getOrDefault(session, 0L) > time.toNanos();
  }
}
