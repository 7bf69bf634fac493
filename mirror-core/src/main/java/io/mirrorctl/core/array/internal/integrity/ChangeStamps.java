package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.block.SectorRange;
import java.util.concurrent.atomic.AtomicLongArray;

/**
 * Counts the writes and repairs of each region of an array, so that a reader can prove that nothing
 * changed while it was reading. Regions share counters, so a different stamp proves nothing.
 *
 * <p>Threading: any thread; no method blocks.
 */
public final class ChangeStamps {
  private static final int COUNTERS = 1024;
  private static final int REGION_SECTORS = 512;

  private final AtomicLongArray changes = new AtomicLongArray(COUNTERS);

  /** Counts a change. The caller still holds the range. */
  public void changed(SectorRange range) {
    for (long region = range.start() / REGION_SECTORS;
        region * REGION_SECTORS < range.end();
        region++) {
      changes.incrementAndGet((int) (region % COUNTERS));
    }
  }

  long of(SectorRange range) {
    long stamp = 0;
    for (long region = range.start() / REGION_SECTORS;
        region * REGION_SECTORS < range.end();
        region++) {
      stamp += changes.get((int) (region % COUNTERS));
    }
    return stamp;
  }
}
