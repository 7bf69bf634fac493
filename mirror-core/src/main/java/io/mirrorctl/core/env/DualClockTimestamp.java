package io.mirrorctl.core.env;

import com.google.common.base.Ticker;
import java.time.InstantSource;
import java.util.concurrent.TimeUnit;

/**
 * A point in time as read from both the monotonic clock and the wall clock. Two clocks are used
 * because one of them can stop advancing while this machine or process is suspended.
 *
 * @param nanos the monotonic time
 * @param wallMillis the calendar time
 */
public record DualClockTimestamp(long nanos, long wallMillis) {

  /** Reads both clocks. */
  public static DualClockTimestamp now(Ticker ticker, InstantSource wallClock) {
    return new DualClockTimestamp(ticker.read(), wallClock.millis());
  }

  /**
   * Returns the nanoseconds from this timestamp to a later one, according to whichever clock shows
   * the longer interval. Returns {@link Long#MAX_VALUE} if the wall clock was set back to a time
   * before this timestamp, because the interval cannot be determined in that case.
   */
  public long nanosUntil(DualClockTimestamp later) {
    long wallElapsedMillis = later.wallMillis - wallMillis;
    return wallElapsedMillis < 0
        ? Long.MAX_VALUE
        : Math.max(later.nanos - nanos, TimeUnit.MILLISECONDS.toNanos(wallElapsedMillis));
  }
}
