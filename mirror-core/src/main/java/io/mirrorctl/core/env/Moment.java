package io.mirrorctl.core.env;

import com.google.common.base.Ticker;
import java.time.InstantSource;
import java.util.concurrent.TimeUnit;

/**
 * A moment by two clocks, since one of them may stand still while this machine or process sleeps.
 *
 * @param nanos monotonic
 * @param wallMillis calendar time
 */
public record Moment(long nanos, long wallMillis) {

  /** Both clocks, now. */
  public static Moment now(Ticker ticker, InstantSource wallClock) {
    return new Moment(ticker.read(), wallClock.millis());
  }

  /**
   * Nanoseconds up to a later moment, by the clock that says more; {@link Long#MAX_VALUE} if the
   * wall clock was set back to before this moment, as nothing can be said then.
   */
  public long nanosUntil(Moment later) {
    long byWall = later.wallMillis - wallMillis;
    return byWall < 0
        ? Long.MAX_VALUE
        : Math.max(later.nanos - nanos, TimeUnit.MILLISECONDS.toNanos(byWall));
  }
}
