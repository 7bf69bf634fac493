package io.mirrorctl.core.readd;

/**
 * One failure of a disk, identified by the array's event counts around it. Every re-add raises the
 * event count, so two reports describe the same failure exactly if their intervals overlap.
 *
 * @param before the last event count at which the disk was in use
 * @param after the highest event count that its superblock can have while this failure lasts
 */
public record DiskFailure(FailureCause cause, long before, long after) {
  /** Interrupted membership changes can leave a member this many events behind the array. */
  public static final int MAX_LAG = 2;

  /**
   * Whether a superblock with this event count is the one that the failure left behind. Otherwise,
   * the disk has been used since, or it is an older copy.
   */
  public boolean explains(long diskEvents) {
    return diskEvents >= before - MAX_LAG && diskEvents <= after;
  }

  boolean precedes(DiskFailure other) {
    return after <= other.before;
  }

  DiskFailure combinedWith(DiskFailure other) {
    return new DiskFailure(
        cause.combinedWith(other.cause),
        Math.min(before, other.before),
        Math.max(after, other.after));
  }
}
