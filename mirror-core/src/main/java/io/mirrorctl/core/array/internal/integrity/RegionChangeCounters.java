package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.block.SectorRange;
import java.util.concurrent.atomic.AtomicLongArray;

/**
 * Counters for the writes and repairs in each region of an array. The counters that cover a range
 * are combined into one value, the stamp of the range. If a range has the same stamp before and
 * after a read, nothing in the range changed during the read. Several regions share each counter,
 * so a range's stamp can change even though its data did not.
 *
 * <p>Threading: any thread; no method blocks.
 */
public final class RegionChangeCounters {
  private static final int COUNTERS = 1024;
  private static final int REGION_SECTORS = 512;

  private final AtomicLongArray changes = new AtomicLongArray(COUNTERS);

  /** Counts a change to a range. The caller must still hold the range lock. */
  public void recordChange(SectorRange range) {
    for (long region = range.start() / REGION_SECTORS;
        region * REGION_SECTORS < range.end();
        region++) {
      changes.incrementAndGet((int) (region % COUNTERS));
    }
  }

  long stampOf(SectorRange range) {
    long stamp = 0;
    for (long region = range.start() / REGION_SECTORS;
        region * REGION_SECTORS < range.end();
        region++) {
      stamp += changes.get((int) (region % COUNTERS));
    }
    return stamp;
  }
}
