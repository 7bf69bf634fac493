package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;

/**
 * The kind of access that a command needs to its logical unit. It determines which reservations and
 * unit states allow the command.
 */
enum Access {
  /**
   * INQUIRY, REPORT LUNS and REQUEST SENSE, which are always allowed and leave unit attentions
   * pending for the next command.
   */
  IDENTITY,
  /** Commands that report on the unit: REPORT SUPPORTED OPERATION CODES, LOG SENSE. */
  NONE,
  /** Ejects or loads the medium: START STOP UNIT, which checks reservations itself. */
  REMOVAL,
  /** Needs a medium, regardless of its content: TEST UNIT READY, READ CAPACITY. */
  MEDIUM,
  /** Reads settings: MODE SENSE. */
  READ_SETTINGS,
  /**
   * Changes how other initiators see the unit, or restricts their access: MODE SELECT, STOP,
   * PREVENT.
   */
  WRITE_SETTINGS,
  /** Depends on the content of the medium, and does not change it. */
  READ,
  /** Makes earlier writes durable. */
  FLUSH,
  /** Changes the content of the medium. */
  WRITE,
  /** Erases the medium, and is allowed even after a failed sanitize operation. */
  SANITIZE,
  /**
   * Reads and writes other units, which check the access against their own records: EXTENDED COPY.
   */
  COPY,
  /** PERSISTENT RESERVE, RESERVE(6) and RELEASE(6), which have their own rules. */
  REGISTRATION;

  /**
   * Returns the most restrictive access state in which a port group accepts the command, unless the
   * command's table entry overrides it.
   */
  AccessState lastAllowedState() {
    return switch (this) {
      case IDENTITY -> AccessState.TRANSITIONING;
      case READ_SETTINGS, WRITE_SETTINGS, REGISTRATION -> AccessState.STANDBY;
      default -> AccessState.NON_OPTIMIZED;
    };
  }

  /** Returns whether the command changes state that outlives it. */
  boolean changes() {
    return writes()
        || this == REMOVAL
        || this == WRITE_SETTINGS
        || this == COPY
        || this == REGISTRATION;
  }

  /** Returns whether write protection blocks the command. */
  boolean writes() {
    return this == WRITE || this == SANITIZE;
  }

  boolean needsMedium() {
    return this == MEDIUM || this == READ || this == FLUSH || writes();
  }

  /** Returns whether a reservation that lets other initiators read allows the command. */
  boolean onlyReads() {
    return this == READ || this == READ_SETTINGS;
  }

  /** Returns whether the command is allowed under every persistent reservation. */
  boolean passesReservations() {
    return this == IDENTITY
        || this == NONE
        || this == REMOVAL
        || this == MEDIUM
        || this == REGISTRATION;
  }
}
