package io.mirrorctl.core.resync;

import java.util.concurrent.TimeUnit;

/**
 * A controller that sizes resync windows so that no write waits for a window longer than {@link
 * #BOUND_NANOS}. A window is announced when the copying of the previous window starts, and blocks
 * other nodes until the next window becomes current. A write can therefore wait for the copying of
 * two windows and for one announcement.
 *
 * <p>The copying of each window is always allowed at least a quarter of the bound, because
 * announcements would otherwise take nearly all of the time. A write can therefore wait longer than
 * the bound if an announcement takes more than half of the bound.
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
