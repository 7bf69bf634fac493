package io.mirrorctl.core.resync;

/**
 * Decides how much of the time one sync action may use the disks. The speed limits take precedence.
 */
@FunctionalInterface
interface SyncPacing {
  /**
   * Returns the action's share of the time after a step, from 0 to 1.
   *
   * @param elapsedNanos the time since the previous call
   */
  double shareAfter(long elapsedNanos);
}
