package io.mirrorctl.attach.worker;

/**
 * Predicts which writes the application is about to flush.
 *
 * <p>The kernel passes a synced write to the worker as a write and a separate flush. If the write
 * is sent with FUA, the flush needs no second round trip. A wrong prediction only costs time.
 */
final class SyncedWritePredictor {
  /** The number of consecutive flushes that must each have followed only a few writes. */
  private static final int MIN_SHORT_GROUPS = 2;

  private static final int MAX_GROUP_WRITES = 2;

  /**
   * The duration from which a sync costs far more than a round trip, as on a rotating disk. Two
   * writes with FUA are then slower than two writes and a flush.
   */
  private static final long SLOW_SYNC_MILLIS = 4;

  private int groupWrites;
  private int shortGroups;
  private boolean syncsAreSlow;

  /** Records a change, and returns whether a flush is expected to follow it closely. */
  boolean onChange() {
    groupWrites = Math.min(groupWrites, MAX_GROUP_WRITES) + 1;
    return shortGroups == MIN_SHORT_GROUPS && isGroupShort();
  }

  void onFlushRequested() {
    if (groupWrites > 0) {
      shortGroups = isGroupShort() ? Math.min(MIN_SHORT_GROUPS, shortGroups + 1) : 0;
      groupWrites = 0;
    }
  }

  /** Records the duration of a flush or of a write with FUA. */
  void onSynced(long millis) {
    syncsAreSlow = millis >= SLOW_SYNC_MILLIS;
  }

  private boolean isGroupShort() {
    return groupWrites <= (syncsAreSlow ? 1 : MAX_GROUP_WRITES);
  }
}
