package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/**
 * The policy that decides when the active iSCSI head hands its failover targets to a standby head.
 * A handover is considered when the active head can no longer access an array. The active head
 * steps down only if a standby head is ready. A standby is ready when it runs all arrays of the
 * failover targets. A standby head signals that it is ready by holding a shared lock. If an array
 * is unreachable from every head, no handover takes place, so the other LUNs are not disrupted.
 *
 * <p>Threading: confined to one thread. No method waits for ZooKeeper.
 */
final class IscsiTargetHandoverPolicy {
  /**
   * The time for which an array must be unavailable before a failover starts. The delay prevents a
   * failover when the array is merely restarting.
   */
  private static final Duration GRACE_PERIOD = Duration.ofSeconds(3);

  private final Lock lock;
  private final Env env;
  private CompletableFuture<Boolean> request = CompletableFuture.completedFuture(false);
  private boolean advertised;
  private long nextProbeMillis;

  IscsiTargetHandoverPolicy(Lockspace lockspace, Env env) {
    this.lock = lockspace.lock("head-ready");
    this.env = env;
  }

  /** Publishes whether this standby head could serve every LUN. Called periodically. */
  void advertise(boolean ready) {
    postponeProbe();
    if (ready != advertised && request.isDone()) {
      advertised = ready;
      request = lock.convert(ready ? LockMode.PR : LockMode.NL).thenApply(_ -> false);
    }
  }

  /**
   * Returns whether this active head has to step down. Called periodically.
   *
   * @param ready whether this head runs the arrays of all its LUNs
   */
  boolean shouldHandOver(boolean ready) {
    if (!request.isDone()) {
      return false;
    }
    boolean standbyIsReady = request.exceptionally(_ -> false).join();
    request = CompletableFuture.completedFuture(false);
    if (ready || advertised || standbyIsReady) {
      advertise(false);
    } else if (env.millis() >= nextProbeMillis) {
      postponeProbe();
      request = lock.convert(LockRequest.to(LockMode.EX).orBusy()).thenCompose(this::wasBusy);
    }
    return !ready && standbyIsReady;
  }

  private CompletableFuture<Boolean> wasBusy(LockOutcome probe) {
    return probe instanceof LockOutcome.Granted
        ? lock.convert(LockMode.NL).thenApply(_ -> false)
        : CompletableFuture.completedFuture(probe instanceof LockOutcome.Busy);
  }

  private void postponeProbe() {
    nextProbeMillis = env.millis() + GRACE_PERIOD.toMillis();
  }
}
