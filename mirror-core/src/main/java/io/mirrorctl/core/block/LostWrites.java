package io.mirrorctl.core.block;

import com.google.common.collect.Sets;
import java.io.IOException;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Notifies one user of a device of each of the device's {@link BlockDevice#losses}, once: some of
 * what was lost may be this user's, even if the device has notified other users.
 *
 * <p>Threading: any thread.
 */
public final class LostWrites {
  /** How a flush fails that may have lost something: arrays have no kind of their own for it. */
  private static final Set<IoFailure> LOSSES =
      Sets.immutableEnumSet(IoFailure.VOLATILE_LOSS, IoFailure.MEDIUM, IoFailure.OTHER);

  private final BlockDevice device;
  private final AtomicLong heard;

  /** For a user that has written nothing yet. */
  public LostWrites(BlockDevice device) {
    this(device, device.losses());
  }

  /**
   * @param heard of how many losses the user need not hear
   */
  public LostWrites(BlockDevice device, long heard) {
    this.device = device;
    this.heard = new AtomicLong(heard);
  }

  /** How many losses were reported to the user, or need not be. */
  public long heard() {
    return heard.get();
  }

  /**
   * Makes durable what the user has written before.
   *
   * <p>Failure: {@link IoFailure#VOLATILE_LOSS} if some of that may be lost. Each flush says so
   * that began before one had.
   */
  public void flush() throws IOException {
    long before = heard.get();
    try {
      device.flush();
    } catch (DeviceException e) {
      if (LOSSES.contains(e.failure()) && isAnyNew(before)) {
        throw new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e);
      }
      throw e; // to be repeated, perhaps: the next flush reports losses
    }
    if (isAnyNew(before)) {
      throw new DeviceException(
          IoFailure.VOLATILE_LOSS, device.name() + ": what was written before may be lost");
    }
  }

  private boolean isAnyNew(long before) {
    long now = device.losses();
    heard.accumulateAndGet(now, Math::max);
    return now > before;
  }
}
