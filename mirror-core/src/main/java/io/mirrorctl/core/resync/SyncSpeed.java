package io.mirrorctl.core.resync;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;

/**
 * The speed limits for copying and scrubbing, which correspond to md's sync_speed_min and
 * sync_speed_max. Between them, an action uses the bandwidth that clients leave.
 *
 * @param minBytesPerSecond the speed that is maintained even while clients use the array
 * @param maxBytesPerSecond the speed that is never exceeded, regardless of the minimum; 0 for no
 *     limit
 */
@Api
public record SyncSpeed(long minBytesPerSecond, long maxBytesPerSecond) {

  /** The default limits: at least 10 MiB/s, and no maximum. */
  public static final SyncSpeed DEFAULT = new SyncSpeed(10 << 20, 0);

  public SyncSpeed {
    checkArgument(minBytesPerSecond > 0, "the minimum speed must be more than 0");
    checkArgument(maxBytesPerSecond >= 0, "the maximum speed must not be negative");
  }

  /** Returns the duration closest to the wanted one in which the limits allow a transfer. */
  long clampNanos(long bytes, double wantedNanos) {
    double longest = (double) bytes / minBytesPerSecond * 1e9;
    double shortest = maxBytesPerSecond == 0 ? 0 : (double) bytes / maxBytesPerSecond * 1e9;
    return (long) Math.max(shortest, Math.min(wantedNanos, longest));
  }
}
