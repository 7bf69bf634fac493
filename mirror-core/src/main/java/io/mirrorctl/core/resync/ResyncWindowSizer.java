package io.mirrorctl.core.resync;

import java.util.concurrent.TimeUnit;

/**
 * A controller that chooses the size of resync windows. The goal is that a window delays a write by
 * at most {@link #BOUND_NANOS}. Each window is announced when the resync starts to copy the
 * previous window. An announced window blocks other nodes' writes until the resync moves past it.
 * In the worst case, a write waits for one announcement and for two windows to be copied.
 *
 * <p>Each window gets at least a quarter of {@code BOUND_NANOS} for copying, so that announcements
 * do not take nearly all of the time. A write can be delayed beyond {@code BOUND_NANOS} if an
 * announcement takes more than half of that time.
 *
 * <p>Threading: confined to one thread.
 */
final class ResyncWindowSizer {
  /**
   * The longest time that another node's write waits for a window, as long as speeds are steady.
   */
  static final long BOUND_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  static final long INITIAL_SECTORS = (4L << 20) / 512;
  static final long MIN_SECTORS = (64L << 10) / 512;

  private long sectors = INITIAL_SECTORS;
  private long announcing;

  long sectors() {
    return sectors;
  }

  /** Records the duration of an announcement, in nanoseconds. */
  void announced(long nanos) {
    announcing = announcing == 0 ? nanos : (announcing + nanos) / 2;
  }

  /** Records how many sectors of a window were copied, and in how many nanoseconds. */
  void copied(long copied, long nanos) {
    long time = Math.max(BOUND_NANOS / 4, (BOUND_NANOS - announcing) / 2);
    double fitting = (double) copied * time / Math.max(1, nanos);
    sectors = Math.max(MIN_SECTORS, (long) Math.min(fitting, 2.0 * sectors));
  }
}
