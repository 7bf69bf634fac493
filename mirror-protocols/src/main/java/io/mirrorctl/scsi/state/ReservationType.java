package io.mirrorctl.scsi.state;

import org.jspecify.annotations.Nullable;

/** What a persistent reservation keeps others from. */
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

  /** As commands name it. */
  public int code() {
    return code;
  }

  /** Whether others may not even read. */
  public boolean exclusiveAccess() {
    return exclusiveAccess;
  }

  /** Whether all registrants may do what the holder may. */
  public boolean forRegistrants() {
    return forRegistrants;
  }

  /** Whether all registrants hold it. */
  boolean heldByAll() {
    return this == WRITE_EXCLUSIVE_ALL_REGISTRANTS || this == EXCLUSIVE_ACCESS_ALL_REGISTRANTS;
  }

  /** Null if there is none with this code. */
  static @Nullable ReservationType of(int code) {
    for (ReservationType type : values()) {
      if (type.code == code) {
        return type;
      }
    }
    return null;
  }
}
