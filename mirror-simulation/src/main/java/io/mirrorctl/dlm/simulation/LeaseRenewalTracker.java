package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.LongConsumer;

/**
 * A record of when each session last renewed its lease, in true time and as observed by the
 * ZooKeeper servers.
 */
final class LeaseRenewalTracker {
  private static final String RENEWED = "/leases/";

  /**
   * The inverse of the maximum clock drift: simulated clocks drift by less than one part in this
   * number.
   */
  private static final int DRIFT = 200;

  private final Simulation simulation;
  private final Map<Long, Long> renewals = new HashMap<>();

  /**
   * Creates the record.
   *
   * @param renewed called with the session of each renewal, before its node knows of the renewal
   */
  LeaseRenewalTracker(Simulation simulation, SimulatedZooKeeper servers, LongConsumer renewed) {
    this.simulation = simulation;
    servers.onCommit(done -> {
      if (done.ops().stream().anyMatch(LeaseRenewalTracker::isRenewal)) {
        renewals.put(done.session(), simulation.nanos());
        renewed.accept(done.session());
      }
    });
  }

  private static boolean isRenewal(StoreOp op) {
    return !(op instanceof StoreOp.Delete) && op.path().contains(RENEWED);
  }

  /**
   * Returns whether a lease of this length has expired on every correctly running clock, even if it
   * appears valid.
   */
  boolean isOver(long session, Duration length) {
    return isOlder(session, length.plus(length.dividedBy(DRIFT)));
  }

  /** Returns whether the last renewal is older than the given duration, in true time. */
  boolean isOlder(long session, Duration time) {
    return simulation.nanos() - renewals.getOrDefault(session, 0L) > time.toNanos();
  }
}
