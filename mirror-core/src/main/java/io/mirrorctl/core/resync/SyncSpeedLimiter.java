package io.mirrorctl.core.resync;

import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/**
 * A rate limiter that computes how long to pause in order to stay within a speed limit, and
 * measures the recent speed.
 *
 * <p>Threading: confined to one thread, except that any thread may read the speed.
 */
final class SyncSpeedLimiter {
  private static final long SECOND = TimeUnit.SECONDS.toNanos(1);

  /**
   * The time constant of the moving average of the speed. Measurements older than this have little
   * effect on the reported speed and the estimated completion time.
   */
  private static final double AVERAGING_NANOS = 20.0 * SECOND;

  private final Env env;
  private final LongSupplier clientRequests;
  private long lastRequests;
  private SyncSpeed lastLimits = SyncSpeed.DEFAULT;
  private long resumeAt;
  private long windowStart;
  private long windowBytes;
  private double recentBytes;
  private double recentNanos;
  private volatile long bytesPerSecond;

  /**
   * Creates a rate limiter.
   *
   * @param clientRequests supplies the number of requests that clients have made so far
   */
  SyncSpeedLimiter(Env env, LongSupplier clientRequests) {
    this.env = env;
    this.clientRequests = clientRequests;
    this.lastRequests = clientRequests.getAsLong();
    this.resumeAt = env.ticker().read();
    this.windowStart = resumeAt;
  }

  /** Returns how many nanoseconds to pause after transferring the given number of bytes. */
  long pauseNanosAfter(long bytes, SyncSpeed limits) {
    return pauseNanosAfter(bytes, bytes, limits);
  }

  /**
   * Returns the pause after a step that may have passed holes.
   *
   * @param bytes the bytes that count against the limits
   * @param progressBytes the progress through the array, which the reported speed measures
   */
  long pauseNanosAfter(long bytes, long progressBytes, SyncSpeed limits) {
    long now = env.ticker().read();
    measure(now, progressBytes);
    if (!limits.equals(lastLimits)) {
      lastLimits = limits;
      resumeAt =
          Math.min(
              resumeAt, now); // A pause that the old limits required ends when the limits change.
    }
    long requests = clientRequests.getAsLong();
    boolean busy = requests != lastRequests;
    lastRequests = requests;
    long limit = limits.limit(busy);
    if (limit == 0) {
      resumeAt = now;
      return 0;
    }
    resumeAt = Math.max(resumeAt, now - SECOND) + (long) ((double) bytes / limit * SECOND);
    return Math.max(0, resumeAt - now);
  }

  long bytesPerSecond() {
    return bytesPerSecond;
  }

  private void measure(long now, long bytes) {
    windowBytes += bytes;
    long elapsed = now - windowStart;
    if (bytesPerSecond == 0 && elapsed > 0) {
      bytesPerSecond = (long) ((double) windowBytes * SECOND / elapsed);
    }
    if (elapsed >= SECOND) {
      double decay = AVERAGING_NANOS / (AVERAGING_NANOS + elapsed);
      recentBytes = decay * recentBytes + windowBytes;
      recentNanos = decay * recentNanos + elapsed;
      bytesPerSecond = (long) (recentBytes * SECOND / recentNanos);
      windowStart = now;
      windowBytes = 0;
    }
  }
}
