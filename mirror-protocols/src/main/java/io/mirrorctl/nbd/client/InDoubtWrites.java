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
   * as executed or dropped. A stalled server reads such requests as soon as it resumes.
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
   * Returns whether the server may still execute writes from a broken connection.
   *
   * @param closed whether the device is closed. For a closed device, the caller has its own
   *     connection to the server, so the server counts as responsive from now on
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
