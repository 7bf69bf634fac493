package io.mirrorctl.core.pool;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Timeouts;
import java.io.Closeable;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.LongSupplier;

/**
 * Tells a slow pool from a hung one. A listing cannot do that, because it comes from the kernel's
 * caches. A pool hangs if an operation is waiting while its disk completes no request.
 *
 * <p>Threading: thread-safe. No method waits for the pool's file system.
 */
public final class PoolActivity {
  /** How long anything waits for one operation of a pool whose disk is working. */
  public static final Duration LONGEST_OPERATION = Duration.ofMinutes(10);

  /** The age from which an operation is worth a look at the disk. */
  private static final Duration SUSPICIOUS = Duration.ofSeconds(2);

  private final LongSupplier millis;
  private final LongSupplier completedRequests;

  /** The start times of the running operations, the oldest first. */
  @GuardedBy("this")
  private final Map<Object, Long> running = new LinkedHashMap<>();

  @GuardedBy("this")
  private long lastCount = -1;

  @GuardedBy("this")
  private long progressMillis;

  /**
   * Creates an instance without running operations.
   *
   * @param completedRequests counts the requests of the pool's disk, or is constant if it cannot
   */
  PoolActivity(LongSupplier millis, LongSupplier completedRequests) {
    this.millis = millis;
    this.completedRequests = completedRequests;
  }

  /** Notes that an operation runs until the result is closed. */
  public synchronized Closeable begin() {
    var operation = new Object();
    running.put(operation, millis.getAsLong());
    return () -> end(operation);
  }

  private synchronized void end(Object operation) {
    running.remove(operation);
  }

  /** Returns whether the pool hangs. Only repeated calls can find that out. */
  synchronized boolean isHung() {
    long now = millis.getAsLong();
    long oldest = running.values().stream().findFirst().orElse(now);
    if (now - oldest < SUSPICIOUS.toMillis()) {
      return false;
    }
    long count = completedRequests.getAsLong();
    if (count != lastCount) {
      lastCount = count;
      progressMillis = now;
    }
    return now - Math.max(oldest, progressMillis) >= Timeouts.SLOW_DISK.toMillis();
  }
}
