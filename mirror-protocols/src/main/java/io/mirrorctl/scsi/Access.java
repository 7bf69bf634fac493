package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;

/** What a command needs of its unit, by which reservations and states of the unit let it pass. */
enum Access {
  /** INQUIRY, REPORT LUNS, REQUEST SENSE: always, and unit attentions stay for the next command. */
  IDENTITY,
  /** Reports on the unit: REPORT SUPPORTED OPERATION CODES, LOG SENSE. */
  NONE,
  /** Takes the medium out or loads it: START STOP UNIT, which looks at reservations itself. */
  REMOVAL,
  /** Needs a medium, whatever it holds: TEST UNIT READY, READ CAPACITY. */
  MEDIUM,
  /** Reads settings: MODE SENSE. */
  READ_SETTINGS,
  /** Changes how others see the unit, or keeps them from it: MODE SELECT, STOP, PREVENT. */
  WRITE_SETTINGS,
  /** Depends on what the medium holds, and leaves it as it is. */
  READ,
  /** Makes durable what was written. */
  FLUSH,
  /** Changes what the medium holds. */
  WRITE,
  /** Wipes the medium, also after that has failed before. */
  SANITIZE,
  /** Has other units read and written, which judge that by their own records: EXTENDED COPY. */
  COPY,
  /** PERSISTENT RESERVE, RESERVE(6) and RELEASE(6), which have rules of their own. */
  REGISTRATION;

  /** The last state in which port groups take it, unless its row says otherwise. */
  AccessState takenIn() {
    return switch (this) {
      case IDENTITY -> AccessState.TRANSITIONING;
      case READ_SETTINGS, WRITE_SETTINGS, REGISTRATION -> AccessState.STANDBY;
      default -> AccessState.NON_OPTIMIZED;
    };
  }

  /** Whether it changes something that outlives the command. */
  boolean changes() {
    return writes()
        || this == REMOVAL
        || this == WRITE_SETTINGS
        || this == COPY
        || this == REGISTRATION;
  }

  /** Whether write protection keeps it out. */
  boolean writes() {
    return this == WRITE || this == SANITIZE;
  }

  boolean needsMedium() {
    return this == MEDIUM || this == READ || this == FLUSH || writes();
  }

  /** Whether a reservation that lets others read lets this pass. */
  boolean onlyReads() {
    return this == READ || this == READ_SETTINGS;
  }

  /** Whether no persistent reservation keeps it out. */
  boolean passesReservations() {
    return this == IDENTITY
        || this == NONE
        || this == REMOVAL
        || this == MEDIUM
        || this == REGISTRATION;
  }
}
