package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.store.Op;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.LongConsumer;

/** When sessions renewed their leases, by the true time and as the servers saw it. */
final class Leases {
  private static final String RENEWED = "/leases/";

  /** The clocks of a simulation are wrong by less than one part in so many. */
  private static final int DRIFT = 200;

  private final Simulation simulation;
  private final Map<Long, Long> renewals = new HashMap<>();

  /**
   * @param renewed called with the session of each renewal, whose node does not know of it yet
   */
  Leases(Simulation simulation, MemoryServers servers, LongConsumer renewed) {
    this.simulation = simulation;
    servers.onCommit(done -> {
      if (done.ops().stream().anyMatch(Leases::isRenewal)) {
        renewals.put(done.session(), simulation.nanos());
        renewed.accept(done.session());
      }
    });
  }

  private static boolean isRenewal(Op op) {
    return !(op instanceof Op.Delete) && op.path().contains(RENEWED);
  }

  /** Whether a lease of this length is over by any clock that keeps time, valid as it may look. */
  boolean isOver(long session, Duration length) {
    return isOlder(session, length.plus(length.dividedBy(DRIFT)));
  }

  /** Whether the last renewal was longer ago, by the true time. */
  boolean isOlder(long session, Duration time) {
    return simulation.nanos() - renewals.getOrDefault(session, 0L) > time.toNanos();
  }
}
