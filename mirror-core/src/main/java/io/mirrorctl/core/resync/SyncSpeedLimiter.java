package io.mirrorctl.core.resync;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/**
 * A rate limiter that computes how long to pause in order to yield to clients within the speed
 * limits, and how large a step must be to reach the minimum. It also measures the recent speed.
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

  /** The usual size of the ranges of a step. */
  private static final long RANGE_BYTES = 1 << 20;

  private static final int MAX_PARALLELISM = 16;

  /** A step that is enlarged takes about this long at most, because writes wait for it. */
  static final long MAX_STEP_NANOS = SECOND;

  /** Steps aim above the minimum speed, to make up for checkpoints and for slower steps. */
  private static final double HEADROOM = 1.5;

  private final Env env;
  private final SyncPacing pacing;
  private final LongSupplier sleptNanos;
  private long lastStepAt;
  private long lastSleptNanos;
  private SyncSpeed lastLimits = SyncSpeed.DEFAULT;
  private long resumeAt;
  private long minStepBytes;
  private long windowStart;
  private long windowBytes;
  private double recentBytes;
  private double recentNanos;
  private volatile long bytesPerSecond;

  /**
   * Creates a rate limiter.
   *
   * @param sleptNanos supplies the total length of the pauses so far, which may have been skipped
   *     or cut short
   */
  SyncSpeedLimiter(Env env, SyncPacing pacing, LongSupplier sleptNanos) {
    this.env = env;
    this.pacing = pacing;
    this.sleptNanos = sleptNanos;
    this.lastSleptNanos = sleptNanos.getAsLong();
    this.resumeAt = env.ticker().read();
    this.windowStart = resumeAt;
    this.lastStepAt = resumeAt;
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
    long slept = sleptNanos.getAsLong();
    long workNanos = Math.max(1, now - lastStepAt - (slept - lastSleptNanos));
    minStepBytes = nextMinStepBytes(bytes, workNanos, limits);
    double share = pacing.shareAfter(now - lastStepAt);
    lastStepAt = now;
    lastSleptNanos = slept;
    if (share == 1 && limits.maxBytesPerSecond() == 0) {
      resumeAt = now;
      return 0;
    }
    resumeAt =
        Math.max(resumeAt, now - SECOND)
            + limits.clampNanos(bytes, share == 1 ? 0 : workNanos / share);
    return Math.max(0, resumeAt - now);
  }

  private long nextMinStepBytes(long bytes, long workNanos, SyncSpeed limits) {
    if (workNanos <= ResyncWindowSizer.MIN_COPY_NANOS) {
      return 0; // The window sizer lets such a step grow.
    }
    long allowedNanos = Math.max(1, limits.clampNanos(bytes, Double.MAX_VALUE));
    double factor =
        Math.min(HEADROOM * workNanos / allowedNanos, (double) MAX_STEP_NANOS / workNanos);
    long limit = Math.min(MAX_PARALLELISM * RANGE_BYTES, 2 * Math.max(bytes, minStepBytes));
    return Math.min(limit, (long) (bytes * factor));
  }

  /**
   * Returns the size that the next step needs for the minimum speed. On a busy disk, a step spends
   * most of its time behind the requests of clients, so a larger step takes hardly longer.
   */
  long minStepSectors() {
    return minStepBytes / SectorRange.SECTOR_BYTES;
  }

  /** Returns the number of ranges that the next step may process in parallel. */
  int parallelism() {
    return (int) Math.max(SyncThread.PARALLELISM, Math.ceilDiv(minStepBytes, RANGE_BYTES));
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
