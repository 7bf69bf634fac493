package io.mirrorctl.core.resync;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The speed limits for copying and scrubbing, which correspond to md's sync_speed_min and
 * sync_speed_max.
 *
 * @param minBytesPerSecond the speed that is maintained even while clients use the array
 * @param maxBytesPerSecond the speed that is never exceeded, regardless of the minimum; 0 for no
 *     limit
 */
public record SyncSpeed(long minBytesPerSecond, long maxBytesPerSecond) {

  /** The default limits: 10 MiB/s while clients are active, and unlimited otherwise. */
  public static final SyncSpeed DEFAULT = new SyncSpeed(10 << 20, 0);

  public SyncSpeed {
    checkArgument(minBytesPerSecond > 0, "the minimum speed must be more than 0");
    checkArgument(maxBytesPerSecond >= 0, "the maximum speed must not be negative");
  }

  /** Returns the applicable limit in bytes per second, or 0 for no limit. */
  long limit(boolean clientsActive) {
    if (!clientsActive) {
      return maxBytesPerSecond;
    }
    return maxBytesPerSecond == 0
        ? minBytesPerSecond
        : Math.min(minBytesPerSecond, maxBytesPerSecond);
  }
}
