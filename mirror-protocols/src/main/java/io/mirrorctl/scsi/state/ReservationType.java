package io.mirrorctl.scsi.state;

import org.jspecify.annotations.Nullable;

/**
 * The type of a persistent reservation, which determines how the reservation restricts other
 * initiators.
 */
public enum ReservationType {
  WRITE_EXCLUSIVE(1, false, false),
  EXCLUSIVE_ACCESS(3, true, false),
  WRITE_EXCLUSIVE_REGISTRANTS_ONLY(5, false, true),
  EXCLUSIVE_ACCESS_REGISTRANTS_ONLY(6, true, true),
  WRITE_EXCLUSIVE_ALL_REGISTRANTS(7, false, true),
  EXCLUSIVE_ACCESS_ALL_REGISTRANTS(8, true, true);

  private final int code;
  private final boolean exclusiveAccess;
  private final boolean forRegistrants;

  ReservationType(int code, boolean exclusiveAccess, boolean forRegistrants) {
    this.code = code;
    this.exclusiveAccess = exclusiveAccess;
    this.forRegistrants = forRegistrants;
  }

  /** Returns the code of this type in SCSI commands. */
  public int code() {
    return code;
  }

  /**
   * Returns whether the reservation denies other initiators read access as well as write access.
   */
  public boolean exclusiveAccess() {
    return exclusiveAccess;
  }

  /** Returns whether all registrants have the same access as the holder. */
  public boolean forRegistrants() {
    return forRegistrants;
  }

  /** Returns whether all registrants hold the reservation. */
  boolean heldByAll() {
    return this == WRITE_EXCLUSIVE_ALL_REGISTRANTS || this == EXCLUSIVE_ACCESS_ALL_REGISTRANTS;
  }

  /** Returns the type with the given code, or null if there is none. */
  static @Nullable ReservationType of(int code) {
    for (ReservationType type : values()) {
      if (type.code == code) {
        return type;
      }
    }
    return null;
  }
}
