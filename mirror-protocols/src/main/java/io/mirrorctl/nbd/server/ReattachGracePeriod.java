package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * The grace period during which an attached array stays reserved for a host that has disconnected.
 * The disconnected host may be failing over to another node. Another host can attach the array once
 * this node has seen the previous host stay disconnected for one minute. This one-minute period
 * restarts whenever the array's attachment record changes. Each node measures the grace period
 * itself, so nodes never need to compare their clocks.
 *
 * <p>Time is counted in timer ticks. If this node stalls, the stall counts as at most two ticks,
 * because the host had no chance to reconnect during the stall.
 *
 * <p>Threading: thread-safe.
 */
public final class ReattachGracePeriod {
  private static final long GRACE_NANOS = TimeUnit.SECONDS.toNanos(60);
  private static final long TICK_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * Messages round the remaining grace period to a multiple of this number of seconds. Without
   * rounding, a waiting client would log a new message for every attempt.
   */
  private static final long REPORT_STEP_SECONDS = 10;

  @GuardedBy("this")
  private ExclusiveClientAttachLock.Claim observedClaim = ExclusiveClientAttachLock.Claim.NONE;

  /**
   * The time left in the grace period, in nanoseconds. The grace period applies to the last host
   * known to have attached the array.
   */
  @GuardedBy("this")
  private long remainingNanos;

  @GuardedBy("this")
  private boolean ticking;

  @GuardedBy("this")
  private long lastTickNanos;

  /**
   * Returns the reason why another host cannot attach the array yet, or empty if the grace period
   * is over.
   *
   * @param claim a claim that is still held although its holder is disconnected
   */
  public synchronized Optional<String> refusalReason(
      ExclusiveClientAttachLock.Claim claim, Env env) {
    if (!claim.equals(observedClaim)) {
      observedClaim = claim;
      remainingNanos = GRACE_NANOS;
      lastTickNanos = env.ticker().read();
      if (!ticking) {
        ticking = true;
        scheduleTick(env);
      }
    }
    return remainingNanos <= 0
        ? Optional.empty()
        : Optional.of(
            "%s has it attached but is disconnected; unless that client reconnects, others can attach it in %d s"
                .formatted(
                    claim.holder().name(),
                    Math.ceilDiv(remainingNanos, TimeUnit.SECONDS.toNanos(REPORT_STEP_SECONDS))
                        * REPORT_STEP_SECONDS));
  }

  private void scheduleTick(Env env) {
    Future<?> _ = env.timer().schedule(() -> tick(env), TICK_NANOS, TimeUnit.NANOSECONDS);
  }

  private synchronized void tick(Env env) {
    long now = env.ticker().read();
    remainingNanos -= Math.min(now - lastTickNanos, 2 * TICK_NANOS);
    lastTickNanos = now;
    ticking = remainingNanos > 0;
    if (ticking) {
      scheduleTick(env);
    }
  }
}
