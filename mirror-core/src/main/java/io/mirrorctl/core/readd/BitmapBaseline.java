package io.mirrorctl.core.readd;

import com.google.common.collect.ImmutableList;

/**
 * The oldest state of a failed disk from which the bitmap could have brought it up to date. A disk
 * in an older state is a snapshot or a backup. The bitmap stops showing this when a spare has been
 * rebuilt, so the {@link DiskFailureRecord} keeps the values.
 *
 * @param events the event count at which a bit was last cleared
 * @param traces for each bitmap slot, the lowest trace that guarantees complete data
 */
public record BitmapBaseline(long events, ImmutableList<Long> traces) {
  /** Returns whether a disk with this event count and these traces has reached the baseline. */
  public boolean isReachedBy(long diskEvents, ImmutableList<Long> diskTraces) {
    boolean isTraced = diskTraces.stream().anyMatch(trace -> trace != 0);
    for (int slot = 0; isTraced && slot < traces.size(); slot++) {
      if ((slot < diskTraces.size() ? diskTraces.get(slot) : 0) < traces.get(slot)) {
        return false;
      }
    }
    return diskEvents >= events;
  }
}
