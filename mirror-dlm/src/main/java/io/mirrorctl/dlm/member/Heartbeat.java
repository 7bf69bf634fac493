package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.time.Duration;

/**
 * The timing parameters that determine how often a node renews its lease and when the node is
 * considered unreachable. The first node that joins an empty cluster sets the parameters, and later
 * nodes inherit them.
 *
 * @param clockPeriodMillis the length of a tick, {@value #MIN_CLOCK_PERIOD} to {@value
 *     #MAX_CLOCK_PERIOD}
 * @param sendMultiple the number of ticks between two lease renewals, 1 to {@value #MAX_MULTIPLE}
 * @param receiveMultiple the number of missed renewals after which the session ends, {@value
 *     #MIN_RECEIVE_MULTIPLE} to {@value #MAX_MULTIPLE}
 */
@Api
public record Heartbeat(int clockPeriodMillis, int sendMultiple, int receiveMultiple) {
  static final int MIN_CLOCK_PERIOD = 50;
  static final int MAX_CLOCK_PERIOD = 10_000;
  static final int MIN_RECEIVE_MULTIPLE = 4;
  static final int MAX_MULTIPLE = 100;
  private static final int MIN_TIMEOUT = 1_000;
  private static final int MAX_TIMEOUT = 600_000;

  /**
   * The default: a renewal every 1.5 s and a session timeout of 9 s. The lease lasts two thirds of
   * the session timeout, which is 6 s.
   */
  public static final Heartbeat DEFAULT = new Heartbeat(500, 3, 6);

  public Heartbeat {
    checkRange("clock period", clockPeriodMillis, MIN_CLOCK_PERIOD, MAX_CLOCK_PERIOD, " ms");
    checkRange("send multiple", sendMultiple, 1, MAX_MULTIPLE, "");
    checkRange("receive multiple", receiveMultiple, MIN_RECEIVE_MULTIPLE, MAX_MULTIPLE, "");
    checkRange(
        "session timeout (clock period x send multiple x receive multiple)",
        (long) clockPeriodMillis * sendMultiple * receiveMultiple,
        MIN_TIMEOUT,
        MAX_TIMEOUT,
        " ms");
  }

  private static void checkRange(String what, long value, int min, int max, String unit) {
    if (value < min || value > max) {
      throw new IllegalArgumentException(
          "heartbeat: the %s is %d%s; it must be %d to %d%s"
              .formatted(what, value, unit, min, max, unit));
    }
  }

  /**
   * Returns the session timeout to request from the ZooKeeper servers. If the servers grant a
   * different timeout, the granted timeout applies.
   */
  public Duration sessionTimeout() {
    return Duration.ofMillis((long) clockPeriodMillis * sendMultiple * receiveMultiple);
  }

  /** Returns the interval between lease renewals for the granted session timeout. */
  public Duration renewalInterval(Duration granted) {
    return granted.dividedBy(receiveMultiple);
  }

  /**
   * Returns the tick length, the send multiple and the receive multiple as text, for example {@code
   * 500 ms x 3, 6}.
   */
  @Override
  public String toString() {
    return "%d ms x %d, %d".formatted(clockPeriodMillis, sendMultiple, receiveMultiple);
  }
}
