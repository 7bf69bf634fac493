package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.core.env.Backoff;
import java.time.Duration;

/**
 * The delays of an {@link ArrayReconciler}.
 *
 * @param gracePeriod how long an array waits for missing disks before it may start degraded. The
 *     period begins when the node starts, or when the array goes offline
 * @param startupBackoff the delays between the attempts of a waiting array in the grace period
 * @param waitingBackoff the delays between the later attempts of a waiting array
 * @param offlineBackoff the delays between the attempts to restart an offline array
 * @param backoffReset how long a restarted array must run before its next restart begins with the
 *     shortest delay again
 * @param blockedAfter the time without progress after which a starting, halting or rejoining node
 *     stops waiting for an attempt that holds up its other arrays. The attempt continues
 */
public record ReconcilerTiming(
    Duration gracePeriod,
    Backoff startupBackoff,
    Backoff waitingBackoff,
    Backoff offlineBackoff,
    Duration backoffReset,
    Duration blockedAfter) {

  /** The timing of a node. The grace period matches that of mdadm. */
  public static final ReconcilerTiming DEFAULT =
      new ReconcilerTiming(
          Duration.ofSeconds(30),
          new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(4)),
          new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(10)),
          new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(30)),
          Duration.ofSeconds(60),
          Duration.ofSeconds(5));
}
