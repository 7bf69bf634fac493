package io.mirrorctl.attach;

import java.time.Duration;

/**
 * Detects whether a writeback is merely slow or has stalled. A shutdown must wait for a slow
 * writeback.
 *
 * <p>Threading: any thread.
 */
final class WritebackStallDetector {
  /**
   * The time without progress after which a writeback counts as stalled. The timeout is long,
   * because a single flush shows no progress until it completes.
   */
  private static final Duration STALL_TIMEOUT = Duration.ofMinutes(2);

  private static final Duration FAILOVER_TIMEOUT = Duration.ofSeconds(20);

  private long sectors;
  private long lastWriteMillis;
  private long lastConnectedMillis;

  WritebackStallDetector(long nowMillis) {
    lastWriteMillis = nowMillis;
    lastConnectedMillis = nowMillis;
  }

  /**
   * Records a sample, and returns whether the writeback can still be expected to finish.
   *
   * @param sectorsWritten the device's count of written sectors
   * @param connected whether a node serves the attachment
   */
  synchronized boolean sample(long nowMillis, long sectorsWritten, boolean connected) {
    if (sectorsWritten != sectors) {
      sectors = sectorsWritten;
      lastWriteMillis = nowMillis;
    }
    if (connected) {
      lastConnectedMillis = nowMillis;
    }
    return nowMillis - lastWriteMillis < STALL_TIMEOUT.toMillis()
        && nowMillis - lastConnectedMillis < FAILOVER_TIMEOUT.toMillis();
  }
}
