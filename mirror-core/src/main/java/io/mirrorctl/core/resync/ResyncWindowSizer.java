package io.mirrorctl.core.resync;

import java.util.concurrent.TimeUnit;

/**
 * A controller that chooses the size of resync windows. A resync window is a range in which other
 * nodes suspend their writes while this node copies it. The goal is that a window delays a write by
 * at most {@link #MAX_WRITE_DELAY_NANOS}. The resync announces each window to the other nodes in
 * advance, at the start of copying the previous window. An announced window blocks other nodes'
 * writes until the resync moves past it. In the worst case, a write waits for as long as it takes
 * to announce one window and copy two windows.
 *
 * <p>The target time for copying one window is at least a quarter of {@code MAX_WRITE_DELAY_NANOS}.
 * With smaller windows, the resync could spend nearly all of its time announcing them. If
 * announcing a window takes more than half of {@code MAX_WRITE_DELAY_NANOS}, the delay of a write
 * can exceed that limit. The minimum speed also takes precedence; see {@link
 * SyncSpeedLimiter#minStepSectors}.
 *
 * <p>Threading: confined to one thread.
 */
final class ResyncWindowSizer {
  /**
   * The longest time for which a resync window should delay another node's write. The limit can be
   * exceeded when the speed of copying or announcing changes.
   */
  static final long MAX_WRITE_DELAY_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  static final long MIN_COPY_NANOS = MAX_WRITE_DELAY_NANOS / 4;

  static final long INITIAL_SECTORS = (4L << 20) / 512;
  static final long MIN_SECTORS = (64L << 10) / 512;

  private long sectors = INITIAL_SECTORS;
  private long announceNanos;

  long sectors() {
    return sectors;
  }

  /** Records how many nanoseconds it took to announce a resync window to the other nodes. */
  void recordAnnouncement(long nanos) {
    announceNanos = announceNanos == 0 ? nanos : (announceNanos + nanos) / 2;
  }

  /**
   * Records the number of sectors that were copied in a window, and the duration of the copy in
   * nanoseconds.
   */
  void recordCopy(long copiedSectors, long nanos) {
    long copyBudgetNanos = Math.max(MIN_COPY_NANOS, (MAX_WRITE_DELAY_NANOS - announceNanos) / 2);
    double targetSectors = (double) copiedSectors * copyBudgetNanos / Math.max(1, nanos);
    sectors = Math.max(MIN_SECTORS, (long) Math.min(targetSectors, 2.0 * sectors));
  }
}
