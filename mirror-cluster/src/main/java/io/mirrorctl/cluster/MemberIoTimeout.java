package io.mirrorctl.cluster;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * The timeout for one step of disk I/O in a change of members, during which this node has the
 * array's token. Halting lets the other nodes continue if this node's I/O hangs. It does not help
 * with a busy disk, which is as slow for them, so the timeout is extended while the disks work.
 *
 * <p>The integrity of the data does not depend on this timeout, but on leases and fences.
 *
 * <p>Threading: thread-safe.
 */
final class MemberIoTimeout {
  /** The limit for a step that hangs, which equals the timeout for replies from other nodes. */
  static final Duration LIMIT = Timeouts.PEER_RESPONSE;

  /** The limit while the disks work, because their requests may be those of other tasks. */
  static final Duration BUSY_LIMIT = Duration.ofMinutes(5);

  private static final Duration INTERVAL = Duration.ofSeconds(1);

  /** A single check could fall between two requests. */
  private static final int CHECKS = 3;

  private final BooleanSupplier disksAreWorking;
  private final Consumer<Duration> onExpired;
  private final Env env;

  @GuardedBy("this")
  private Future<?> timer;

  @GuardedBy("this")
  private boolean cancelled;

  /**
   * Starts the timeout.
   *
   * @param disksAreWorking must not block
   * @param onExpired receives the time that has passed
   */
  MemberIoTimeout(BooleanSupplier disksAreWorking, Consumer<Duration> onExpired, Env env) {
    this.disksAreWorking = disksAreWorking;
    this.onExpired = onExpired;
    this.env = env;
    Duration first = LIMIT.minus(INTERVAL.multipliedBy(CHECKS - 1));
    synchronized (this) {
      timer = env.after(first, () -> check(first, 0));
    }
  }

  private void check(Duration elapsed, int earlierMisses) {
    int misses = disksAreWorking.getAsBoolean() ? 0 : earlierMisses + 1;
    synchronized (this) {
      if (cancelled) {
        return;
      }
      if (misses < CHECKS && elapsed.compareTo(BUSY_LIMIT) < 0) {
        timer = env.after(INTERVAL, () -> check(elapsed.plus(INTERVAL), misses));
        return;
      }
    }
    onExpired.accept(elapsed);
  }

  synchronized void cancel() {
    cancelled = true;
    timer.cancel(false);
  }
}
