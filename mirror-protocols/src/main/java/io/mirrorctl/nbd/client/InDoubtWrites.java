package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;

/**
 * Tracks whether a server may still execute writes that were in flight when their connection broke.
 *
 * <p>Threading: not thread-safe; guarded by its owner's lock.
 */
final class InDoubtWrites {
  /**
   * How long a server must be responsive again before requests sent over a broken connection count
   * as executed or dropped. The server reads those requests as soon as it runs.
   */
  private static final long SETTLE_NANOS = TimeUnit.SECONDS.toNanos(10);

  private final Ticker ticker;
  private boolean exists;

  /** The time since which the server has been responsive, or empty while it is not. */
  private OptionalLong responsiveSince = OptionalLong.empty();

  InDoubtWrites(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Records that a session has ended.
   *
   * @param withChanges whether the session had sent writes whose outcome is unknown
   */
  void sessionEnded(boolean withChanges) {
    exists |= withChanges;
    responsiveSince = OptionalLong.empty();
  }

  /** Records that a new session has been established. */
  void connected() {
    responsiveSince = OptionalLong.of(ticker.read());
  }

  /**
   * Returns whether any writes are still in doubt.
   *
   * @param closed whether the device is closed; in that case only a caller with its own connection
   *     calls this method, so the server counts as responsive from now on
   */
  boolean exists(boolean closed) {
    if (exists && closed && responsiveSince.isEmpty()) {
      connected();
    }
    exists =
        exists
            && (responsiveSince.isEmpty()
                || ticker.read() - responsiveSince.getAsLong() < SETTLE_NANOS);
    return exists;
  }
}
