package io.mirrorctl.dlm.store;

/**
 * The operation counts of a store session.
 *
 * @param commits the number of commits requested, regardless of their outcome
 * @param reads the number of reads of entries and of children, excluding retries after a lost
 *     connection
 * @param changes the number of changes that the session's watches reported
 */
public record StoreCounts(long commits, long reads, long changes) {
  public static final StoreCounts NONE = new StoreCounts(0, 0, 0);

  /** Returns the difference between these counts and earlier counts. */
  public StoreCounts since(StoreCounts earlier) {
    return new StoreCounts(
        commits - earlier.commits, reads - earlier.reads, changes - earlier.changes);
  }

  /** Returns the sum of these counts and the other counts. */
  public StoreCounts plus(StoreCounts other) {
    return new StoreCounts(commits + other.commits, reads + other.reads, changes + other.changes);
  }
}
