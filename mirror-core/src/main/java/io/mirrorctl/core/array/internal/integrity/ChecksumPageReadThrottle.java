package io.mirrorctl.core.array.internal.integrity;

import com.google.common.base.Ticker;
import java.util.concurrent.TimeUnit;

/**
 * A throttle that limits how much time random client reads are allowed to spend loading checksum
 * pages from disk.
 *
 * <p>Threading: any thread.
 */
final class ChecksumPageReadThrottle {
  /**
   * The number of checksum pages to read in one request when the caller will need consecutive
   * pages.
   */
  static final int READ_AHEAD_PAGES = 16;

  /**
   * The divisor that limits the share of time spent reading checksum pages. With a value of 20,
   * these reads can take at most 5% of the time.
   */
  private static final int TIME_DIVISOR = 20;

  private static final long MIN_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(2);

  private final Ticker ticker;
  private volatile long pausedUntil;

  ChecksumPageReadThrottle(Ticker ticker) {
    this.ticker = ticker;
    this.pausedUntil = ticker.read();
  }

  /** Returns whether the throttle allows a checksum page to be read now. */
  boolean allowsRead() {
    return ticker.read() - pausedUntil >= 0;
  }

  /** Records the start of a read, and returns the start time to pass to {@link #end}. */
  long begin() {
    long startNanos = ticker.read();
    pausedUntil = startNanos + MIN_PAUSE_NANOS;
    return startNanos;
  }

  void end(long startNanos) {
    pausedUntil =
        startNanos + Math.max(MIN_PAUSE_NANOS, TIME_DIVISOR * (ticker.read() - startNanos));
  }
}
