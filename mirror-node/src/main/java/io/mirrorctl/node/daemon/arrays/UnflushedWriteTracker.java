package io.mirrorctl.node.daemon.arrays;

import java.util.function.Predicate;
import java.util.function.ToLongFunction;

/**
 * A tracker that detects when unflushed writes may have been lost because their device was
 * replaced. The tracker remembers which device has received writes since the last flush. If the
 * next write or flush goes to a different device, the earlier writes might have been lost. When one
 * flush reports a loss, every other flush that is already in progress must also report the loss.
 */
final class UnflushedWriteTracker<T> {
  private final Predicate<T> wasFlushedOnStop;
  private final ToLongFunction<T> deviceLossCount;

  /** The device that has unflushed writes, or null if there is none. */
  private T dirtyDevice;

  private long replacementLosses;
  private long reportedLosses;

  /**
   * The device from which the tracker last read the write-loss counter, or null if the tracker has
   * not read one yet. {@link #sampledLosses} holds the value that was read.
   */
  private T sampledDevice;

  private long sampledLosses;

  /**
   * The total number of times that writes were lost on the current device and on the devices that
   * it replaced.
   */
  private long deviceLosses;

  /**
   * Creates a tracker.
   *
   * @param wasFlushedOnStop tests whether a replaced device was flushed when it stopped. A flushed
   *     device has lost no writes
   * @param deviceLossCount returns the number of times that a device lost writes while it was in
   *     use. The device itself reports these losses
   */
  UnflushedWriteTracker(Predicate<T> wasFlushedOnStop, ToLongFunction<T> deviceLossCount) {
    this.wasFlushedOnStop = wasFlushedOnStop;
    this.deviceLossCount = deviceLossCount;
  }

  synchronized void recordWrite(T device) {
    detectLoss(device);
    dirtyDevice = device;
  }

  private void detectLoss(T device) {
    if (dirtyDevice != null && !dirtyDevice.equals(device)) {
      if (!wasFlushedOnStop.test(dirtyDevice)) {
        replacementLosses++;
      }
      dirtyDevice = null;
    }
  }

  /** Starts a flush, and returns the value to pass to {@link #mustReportLoss}. */
  synchronized long beginFlush() {
    return reportedLosses;
  }

  /**
   * Returns whether the given device has unflushed writes, and marks them as flushed. If the flush
   * fails, the caller must record the writes as unflushed again.
   */
  synchronized boolean clearDirty(T device) {
    detectLoss(device);
    T before = dirtyDevice;
    dirtyDevice = null;
    return device.equals(before);
  }

  /**
   * Returns whether a flush must fail because earlier writes might have been lost. The argument is
   * the value that {@link #beginFlush} returned for the flush.
   */
  synchronized boolean mustReportLoss(long flushToken) {
    reportedLosses = replacementLosses;
    return replacementLosses > flushToken;
  }

  /**
   * Returns the number of times that writes might have been lost, either within a device or because
   * a device was replaced.
   */
  synchronized long losses(T device) {
    detectLoss(device);
    if (!device.equals(sampledDevice)) {
      if (sampledDevice != null && wasFlushedOnStop.test(sampledDevice)) {
        // Read the final count only from a device that stopped cleanly. Otherwise the count could
        // include failures during shutdown, which matter only if there were unflushed writes.
        sampleDeviceLosses();
      }
      sampledDevice = device;
      sampledLosses = 0;
    }
    sampleDeviceLosses();
    return losses();
  }

  private void sampleDeviceLosses() {
    long current = deviceLossCount.applyAsLong(sampledDevice);
    deviceLosses += Math.max(0, current - sampledLosses);
    sampledLosses = Math.max(sampledLosses, current);
  }

  /** Returns the number of write losses detected so far, without querying the device again. */
  synchronized long losses() {
    return replacementLosses + deviceLosses;
  }
}
