package io.mirrorctl.core.readd;

/**
 * One failure of a disk, identified by the array's event counts before and after the failure. Two
 * reports describe the same failure if and only if their event count intervals overlap. The
 * intervals of separate failures cannot overlap, because every re-add raises the event count.
 *
 * @param before the last event count at which the disk was in use
 * @param after the highest event count that the disk's superblock can have as long as this failure
 *     lasts
 */
public record DiskFailure(DiskFailureCause cause, long before, long after) {
  /**
   * The maximum amount by which a disk's event count can lag behind the array's. The lag arises
   * when a change to the array's set of members is interrupted.
   */
  public static final int MAX_LAG = 2;

  /**
   * Returns whether a disk with the given event count is unchanged since this failure. A higher
   * event count than expected means that the disk has been used since the failure, and a lower one
   * means that the disk is an older copy.
   */
  public boolean matchesEventCount(long diskEvents) {
    return diskEvents >= before - MAX_LAG && diskEvents <= after;
  }

  boolean precedes(DiskFailure other) {
    return after <= other.before;
  }

  /**
   * Returns this report as the successor of an earlier entry. An operator's command on a disk that
   * has already failed does not change when the disk was last in use.
   */
  DiskFailure following(DiskFailure earlier) {
    return cause.isCommand() && earlier.cause != DiskFailureCause.NONE
        ? new DiskFailure(cause, earlier.before, after)
        : this;
  }

  DiskFailure combinedWith(DiskFailure other) {
    return new DiskFailure(
        cause.combinedWith(other.cause),
        Math.min(before, other.before),
        Math.max(after, other.after));
  }
}
