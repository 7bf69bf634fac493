package io.mirrorctl.core.resync;

import java.util.function.DoubleSupplier;
import java.util.function.LongSupplier;

/**
 * The recent load of the clients that compete with a sync action, and the share of the time that
 * they leave to it. A load is the fraction of the time during which a request is in flight.
 *
 * <p>The load includes the delays that the action causes. A client that waits for less than half of
 * the time therefore needs no protection, whatever the speed of the disks is.
 *
 * <p>Threading: confined to one thread.
 */
final class ClientLoad implements SyncPacing {
  private static final double LIGHT = 0.5;
  private static final double SATURATED = 0.9;

  /** A client that always has one request in flight still leaves most of an SSD unused. */
  private static final double MIN_SHARE = 0.1;

  private static final double AVERAGING_NANOS = 1e9;

  private final LongSupplier busyNanos;
  private final DoubleSupplier otherLoad;
  private long lastBusyNanos;
  private double recentBusyNanos;
  private double recentOtherNanos;
  private double recentNanos;

  /**
   * Starts to measure.
   *
   * @param busyNanos supplies the total time for which the array's local clients have waited
   * @param otherLoad supplies the current load of the other clients of the same disks
   */
  ClientLoad(LongSupplier busyNanos, DoubleSupplier otherLoad) {
    this.busyNanos = busyNanos;
    this.otherLoad = otherLoad;
    this.lastBusyNanos = busyNanos.getAsLong();
  }

  @Override
  public double shareAfter(long elapsedNanos) {
    long busy = busyNanos.getAsLong();
    double decay = AVERAGING_NANOS / (AVERAGING_NANOS + elapsedNanos);
    recentBusyNanos = decay * recentBusyNanos + (busy - lastBusyNanos);
    recentOtherNanos = decay * recentOtherNanos + otherLoad.getAsDouble() * elapsedNanos;
    recentNanos = decay * recentNanos + elapsedNanos;
    lastBusyNanos = busy;
    double load = Math.max(recentBusyNanos, recentOtherNanos) / Math.max(1, recentNanos);
    return Math.clamp((SATURATED - load) / (SATURATED - LIGHT), MIN_SHARE, 1);
  }
}
