package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;

/**
 * Tracks whether a server might still execute writes that were in flight when their connection
 * broke.
 *
 * <p>Threading: not thread-safe; guarded by its owner's lock.
 */
final class InDoubtWrites {
  /**
   * The period during which a server might still execute requests that were in flight when their
   * connection broke. The period starts when the client reconnects, and starts again after each
   * further reconnection. After this period, the client assumes that the server has executed or
   * dropped the old requests. The assumption is reasonable because a stalled server reads its
   * backlog of requests as soon as it recovers.
   */
  private static final long SETTLE_NANOS = TimeUnit.SECONDS.toNanos(10);

  private final Ticker ticker;
  private boolean inDoubt;

  /**
   * The time at which the server last became responsive, or empty if the server is unresponsive.
   */
  private OptionalLong responsiveSince = OptionalLong.empty();

  InDoubtWrites(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Records that a session has ended.
   *
   * @param hadWritesInFlight whether the session had sent writes whose outcome is unknown
   */
  void onSessionEnded(boolean hadWritesInFlight) {
    inDoubt |= hadWritesInFlight;
    responsiveSince = OptionalLong.empty();
  }

  /** Records that a new session has been established. */
  void onConnected() {
    responsiveSince = OptionalLong.of(ticker.read());
  }

  /**
   * Returns whether the server might still execute writes from a broken connection.
   *
   * @param closed whether the device is closed. If the device is closed, the server counts as
   *     responsive from now on, because the caller has its own connection to the server
   */
  boolean mayStillExecute(boolean closed) {
    if (inDoubt && closed && responsiveSince.isEmpty()) {
      onConnected();
    }
    inDoubt =
        inDoubt
            && (responsiveSince.isEmpty()
                || ticker.read() - responsiveSince.getAsLong() < SETTLE_NANOS);
    return inDoubt;
  }
}
