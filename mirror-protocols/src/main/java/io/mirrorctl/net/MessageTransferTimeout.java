package io.mirrorctl.net;

import com.google.common.base.Ticker;
import java.time.Duration;

/**
 * A timer that limits how long a peer may take to send or receive one message. The time limit
 * starts at the base timeout, and grows by one base timeout for every 8 MiB of data. Without the
 * limit, a peer could tie up the server's memory for a long time by transferring a message very
 * slowly.
 *
 * <p>Threading: one thread starts and stops the timer. Any thread may query the timer.
 */
public final class MessageTransferTimeout {
  private static final long KIB_PER_TIMEOUT = 8 << 10;

  private final Ticker ticker;
  private final long baseTimeoutNanos;

  /** The deadline, or 0 while no transfer is expected. */
  private volatile long deadlineNanos;

  public MessageTransferTimeout(Ticker ticker, Duration baseTimeout) {
    this.ticker = ticker;
    this.baseTimeoutNanos = baseTimeout.toNanos();
  }

  /** Starts the timer for a transfer of the given number of bytes. */
  public void start(long bytes) {
    long until =
        ticker.read() + baseTimeoutNanos + baseTimeoutNanos / KIB_PER_TIMEOUT * (bytes >> 10);
    deadlineNanos = until == 0 ? 1 : until;
  }

  /** Stops the timer because the transfer is complete. */
  public void stop() {
    deadlineNanos = 0;
  }

  /**
   * Returns whether the deadline has passed.
   *
   * @param now the ticker time in nanoseconds
   */
  public boolean isExpired(long now) {
    long until = deadlineNanos;
    return until != 0 && now - until > 0;
  }
}
