package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import java.time.Duration;
import java.util.concurrent.TimeUnit;

/** A point in monotonic time by which an operation must complete. */
record Deadline(Ticker ticker, long atNanos) {

  static Deadline in(Duration time, Ticker ticker) {
    return new Deadline(ticker, ticker.read() + time.toNanos());
  }

  /** Returns the remaining time, rounded up to milliseconds, or zero if the deadline has passed. */
  long millisLeft() {
    long nanos = atNanos - ticker.read();
    return nanos <= 0 ? 0 : TimeUnit.NANOSECONDS.toMillis(nanos - 1) + 1;
  }

  boolean isExpired() {
    return atNanos - ticker.read() <= 0;
  }

  /** Returns the earlier of this deadline and {@code other}. */
  Deadline orEarlier(Deadline other) {
    return atNanos - other.atNanos <= 0 ? this : other;
  }
}
