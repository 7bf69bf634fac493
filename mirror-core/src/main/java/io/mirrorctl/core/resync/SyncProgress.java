package io.mirrorctl.core.resync;

import io.mirrorctl.core.env.Api;

/**
 * The progress of a background action on an array.
 *
 * @param action resync, recovery, check, repair or checksums
 * @param doneSectors how many of the {@code totalSectors} are done
 * @param bytesPerSecond the recent speed
 * @param paused whether the operator has paused the action
 * @param mismatchSectors the number of mismatched sectors that a check or repair has found so far
 */
@Api
public record SyncProgress(
    String action,
    long doneSectors,
    long totalSectors,
    long bytesPerSecond,
    boolean paused,
    long mismatchSectors) {

  /** Returns the progress as a percentage from 0 to 100. */
  public double percent() {
    return totalSectors == 0 ? 100 : Math.min(100, 100.0 * doneSectors / totalSectors);
  }

  /**
   * Returns the estimated number of seconds until completion at the current speed, or -1 if no
   * estimate is available.
   */
  public long etaSeconds() {
    return bytesPerSecond == 0 || paused
        ? -1
        : Math.max(0, totalSectors - doneSectors) * 512 / bytesPerSecond;
  }
}
