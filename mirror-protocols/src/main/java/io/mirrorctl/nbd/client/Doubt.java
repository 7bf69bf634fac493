package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import java.util.OptionalLong;
import java.util.concurrent.TimeUnit;

/**
 * Whether a server may still carry out changes that were under way when their connection broke.
 *
 * <p>Threading: none of its own, its owner's lock guards it.
 */
final class Doubt {
  /**
   * So long a server has to answer again before what it was sent over a broken connection counts as
   * carried out or dropped: it reads that as soon as it runs.
   */
  private static final long NANOS = TimeUnit.SECONDS.toNanos(10);

  private final Ticker ticker;
  private boolean exists;

  /** Since when the server answers; empty while it does not. */
  private OptionalLong answersSince = OptionalLong.empty();

  Doubt(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * A session has ended.
   *
   * @param withChanges whether nobody knows what the server does with changes it was sent
   */
  void sessionEnded(boolean withChanges) {
    exists |= withChanges;
    answersSince = OptionalLong.empty();
  }

  /** There is a session again. */
  void connected() {
    answersSince = OptionalLong.of(ticker.read());
  }

  /**
   * Whether there is doubt now.
   *
   * @param closed whether the device is closed: then only a caller with its own connection asks, so
   *     the server answers from now on
   */
  boolean exists(boolean closed) {
    if (exists && closed && answersSince.isEmpty()) {
      connected();
    }
    exists = exists && (answersSince.isEmpty() || ticker.read() - answersSince.getAsLong() < NANOS);
    return exists;
  }
}
