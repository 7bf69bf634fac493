package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;

/**
 * The kind of access that a SCSI command needs to its logical unit. The access kind determines
 * which reservations and unit states allow the command.
 */
enum CommandAccessType {
  /**
   * The commands INQUIRY, REPORT LUNS and REQUEST SENSE. These commands are always allowed, and
   * they leave any unit attention pending for the next command.
   */
  IDENTITY,
  /** Commands that report on the unit: REPORT SUPPORTED OPERATION CODES, LOG SENSE. */
  NONE,
  /**
   * Commands that eject or load the medium: START STOP UNIT. Its handler performs its own
   * reservation check.
   */
  REMOVAL,
  /**
   * Commands that require a medium but do not access its content: TEST UNIT READY, READ CAPACITY.
   */
  MEDIUM,
  /** Commands that read settings: MODE SENSE. */
  READ_SETTINGS,
  /**
   * Commands that change how other initiators see the unit, or restrict their access: MODE SELECT,
   * STOP, PREVENT.
   */
  WRITE_SETTINGS,
  /** Commands that read the content of the medium without changing it. */
  READ,
  /** Commands that make earlier writes durable. */
  FLUSH,
  /** Commands that change the content of the medium. */
  WRITE,
  /** Commands that erase the medium. Erasing is allowed even after a failed sanitize operation. */
  SANITIZE,
  /**
   * Commands that read and write other logical units: EXTENDED COPY. Access to each source and
   * destination unit is checked against that unit's LUN record.
   */
  COPY,
  /** PERSISTENT RESERVE, RESERVE(6) and RELEASE(6), which have their own rules. */
  REGISTRATION;

  /**
   * Returns the most restrictive ALUA state in which a port group still accepts commands of this
   * type. An entry in the command table can specify a different state for an individual command.
   */
  AccessState strictestAllowedState() {
    return switch (this) {
      case IDENTITY -> AccessState.TRANSITIONING;
      case READ_SETTINGS, WRITE_SETTINGS, REGISTRATION -> AccessState.STANDBY;
      default -> AccessState.NON_OPTIMIZED;
    };
  }

  /** Returns whether the command makes a lasting change to data or state. */
  boolean changesState() {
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

  /**
   * Returns whether the command only reads, so that it is allowed under a reservation that excludes
   * only writers.
   */
  boolean onlyReads() {
    return this == READ || this == READ_SETTINGS;
  }

  /** Returns whether the command is allowed under every persistent reservation. */
  boolean bypassesReservations() {
    return this == IDENTITY
        || this == NONE
        || this == REMOVAL
        || this == MEDIUM
        || this == REGISTRATION;
  }
}
