package io.mirrorctl.dlm.store;

/**
 * Arithmetic on the versions of entries.
 *
 * <p>A version is ZooKeeper's 32-bit change counter. The counter becomes negative after 2^31
 * changes, and eventually wraps around to 0. A store skips -1, because ZooKeeper treats an expected
 * version of -1 as "any version", which would make a conditional write unconditional.
 */
public final class EntryVersionArithmetic {
  /**
   * The value that stands for no version. This is the only value that an entry's version never
   * takes.
   */
  public static final int NONE = -1;

  /** The last version before the counter returns to 0. */
  public static final int LAST = -2;

  private EntryVersionArithmetic() {}

  /**
   * Returns the version after one change. When an entry is created, its version goes from {@link
   * #NONE} to 0.
   */
  public static int next(int version) {
    return version == LAST ? 0 : version + 1;
  }

  /**
   * Returns whether {@code version} precedes {@code other}, assuming that they are fewer than 2^31
   * changes apart. {@link #NONE} precedes all versions.
   */
  public static boolean isBefore(int version, int other) {
    return other != NONE && (version == NONE || version - other < 0);
  }

  /**
   * Returns how many times an entry has changed since it was created or its version last wrapped
   * around to 0.
   */
  public static long changeCount(int version) {
    return Integer.toUnsignedLong(version);
  }
}
