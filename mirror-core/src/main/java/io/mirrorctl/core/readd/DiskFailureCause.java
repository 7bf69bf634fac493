package io.mirrorctl.core.readd;

import io.mirrorctl.core.block.DeviceException;
import java.io.IOException;

/**
 * The reason why a disk left its array. Nodes can observe different causes for the same failure. In
 * that case, the cause that is declared later in this enum takes precedence. The names of the
 * constants are stored in the failure record.
 */
public enum DiskFailureCause {
  /** The disk is in use. */
  NONE("it is in use"),
  UNKNOWN("the cause of its failure was not recorded"),
  UNREACHABLE("it became unreachable"),
  SHUTDOWN("its disk server was shut down"),
  NO_SPACE("its storage ran out of space"),
  FLAPPING("it failed again after returning 5 times in 10 minutes"),
  SOURCE_ERRORS(
      "the in-sync disk had read errors, so this one may hold the only readable copy of some data"),
  DISK_ERROR("it reported I/O errors"),
  EXCLUDED("the array was deliberately started without it"),
  REPLACED("the array has all its members without it"),
  OPERATOR("an operator failed it"),
  REMOVED("an operator removed it");

  private final String description;

  DiskFailureCause(String description) {
    this.description = description;
  }

  /** Classifies the I/O error that made a member fail. */
  public static DiskFailureCause of(IOException error) {
    return switch (DeviceException.kindOf(error)) {
      case GONE, TIMEOUT, VOLATILE_LOSS -> UNREACHABLE;
      case NO_SPACE -> NO_SPACE;
      case CLOSED -> UNKNOWN;
      default -> DISK_ERROR;
    };
  }

  /** Returns whether this cause is an operator's command, which can also name a failed disk. */
  public boolean isCommand() {
    return this == OPERATOR || this == REMOVED;
  }

  /** Returns whether a disk that failed for this cause is eligible for an automatic re-add. */
  public boolean isTransient() {
    return this == UNREACHABLE || this == SHUTDOWN || this == NO_SPACE;
  }

  /**
   * Returns what an operator should do about a disk that failed for this cause, provided that its
   * role is vacant and the in-sync members can read all data.
   */
  public DiskRemedy remedy() {
    return switch (this) {
      case NONE -> DiskRemedy.NONE;
      case UNREACHABLE, SHUTDOWN, NO_SPACE -> DiskRemedy.WAIT;
      case FLAPPING -> DiskRemedy.FIX_CONNECTION;
      case SOURCE_ERRORS -> DiskRemedy.KEEP_AND_ADD_NEW;
      case DISK_ERROR -> DiskRemedy.ADD_NEW;
      case UNKNOWN, EXCLUDED, REPLACED, OPERATOR, REMOVED -> DiskRemedy.RE_ADD;
    };
  }

  /** Returns this cause or the other cause, whichever takes precedence. */
  public DiskFailureCause combinedWith(DiskFailureCause other) {
    return compareTo(other) >= 0 ? this : other;
  }

  /**
   * Describes the cause for use in a message. The text calls the disk "it", so the message must
   * name the disk.
   */
  public String description() {
    return description;
  }
}
