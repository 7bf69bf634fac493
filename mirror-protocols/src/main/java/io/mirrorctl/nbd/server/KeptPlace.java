package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Keeps an array for a host that had it attached and has no connection, as it may be on its way to
 * another node. Others get it when this node has seen the same claim for a minute without its
 * holder; so no clocks are compared.
 *
 * <p>Time goes by steps, of which one that comes late counts as two at most: while this node stands
 * still, no host can come back to it.
 *
 * <p>Threading: any thread.
 */
final class KeptPlace {
  private static final long KEPT_NANOS = TimeUnit.SECONDS.toNanos(60);
  private static final long STEP_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** Messages give the time in steps of this many seconds, so a waiter does not report each try. */
  private static final long TOLD = 10;

  @GuardedBy("this")
  private AttachLock.Claim seen = AttachLock.Claim.NONE;

  /** How much longer it is kept for that one. */
  @GuardedBy("this")
  private long left;

  @GuardedBy("this")
  private boolean stepping;

  @GuardedBy("this")
  private long lastStep;

  /**
   * Why another host cannot have it yet; empty if it can.
   *
   * @param claim that stands while its holder has no connection
   */
  synchronized Optional<String> obstacle(AttachLock.Claim claim, Env env) {
    if (!claim.equals(seen)) {
      seen = claim;
      left = KEPT_NANOS;
      lastStep = env.ticker().read();
      if (!stepping) {
        stepping = true;
        later(env);
      }
    }
    return left <= 0
        ? Optional.empty()
        : Optional.of(
            "%s has it attached and no connection now; if it does not come back, others can have it in %d s"
                .formatted(
                    claim.holder().name(),
                    Math.ceilDiv(left, TimeUnit.SECONDS.toNanos(TOLD)) * TOLD));
  }

  private void later(Env env) {
    Future<?> _ = env.timer().schedule(() -> step(env), STEP_NANOS, TimeUnit.NANOSECONDS);
  }

  private synchronized void step(Env env) {
    long now = env.ticker().read();
    left -= Math.min(now - lastStep, 2 * STEP_NANOS);
    lastStep = now;
    stepping = left > 0;
    if (stepping) {
      later(env);
    }
  }
}
