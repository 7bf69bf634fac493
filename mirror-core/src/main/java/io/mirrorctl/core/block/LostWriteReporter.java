package io.mirrorctl.core.block;

import com.google.common.collect.Sets;
import java.io.IOException;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A tracker that reports lost writes to one user of a device. {@link BlockDevice#losses} counts
 * write-loss events, and the tracker reports each event to its user exactly once. Every user needs
 * its own report, because the lost writes may belong to any of the device's users.
 *
 * <p>Threading: thread-safe.
 */
public final class LostWriteReporter {
  /**
   * The kinds of flush failure that can indicate lost writes. Arrays have no dedicated failure kind
   * for lost writes, so the set includes general kinds.
   */
  private static final Set<IoFailure> LOSS_FAILURES =
      Sets.immutableEnumSet(IoFailure.VOLATILE_LOSS, IoFailure.MEDIUM, IoFailure.OTHER);

  private final BlockDevice device;
  private final AtomicLong reportedLosses;

  /** Creates a tracker for a user of the device that has not written anything to it yet. */
  public LostWriteReporter(BlockDevice device) {
    this(device, device.losses());
  }

  /**
   * Creates a tracker.
   *
   * @param initialLosses the number of earlier write-loss events, which need not be reported to the
   *     user
   */
  public LostWriteReporter(BlockDevice device, long initialLosses) {
    this.device = device;
    this.reportedLosses = new AtomicLong(initialLosses);
  }

  /**
   * Returns the number of write-loss events on the device that no longer have to be reported to
   * this user. These events were either reported already or excluded when the tracker was created.
   */
  public long reportedLosses() {
    return reportedLosses.get();
  }

  /**
   * Makes the user's earlier writes durable.
   *
   * <p>Failure: the flush fails with {@link IoFailure#VOLATILE_LOSS} if some of the user's earlier
   * writes may have been lost. All flushes that are already in progress when a loss is first
   * reported also fail with {@code VOLATILE_LOSS}.
   */
  public void flush() throws IOException {
    long before = reportedLosses.get();
    try {
      device.flush();
    } catch (DeviceException e) {
      if (LOSS_FAILURES.contains(e.failure()) && recordLossesSince(before)) {
        throw new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e);
      }
      throw e; // The caller may retry the flush, and the next flush reports any lost writes.
    }
    if (recordLossesSince(before)) {
      throw new DeviceException(
          IoFailure.VOLATILE_LOSS, device.name() + ": earlier writes may be lost");
    }
  }

  private boolean recordLossesSince(long before) {
    long now = device.losses();
    reportedLosses.accumulateAndGet(now, Math::max);
    return now > before;
  }
}
