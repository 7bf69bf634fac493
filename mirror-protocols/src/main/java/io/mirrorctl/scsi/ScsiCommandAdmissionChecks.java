package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.ReservationType;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.SanitizeState;
import java.util.Optional;

/**
 * The checks that decide whether a SCSI command may run. The checks use the LUN record and the
 * initiator's pending unit attentions.
 */
final class ScsiCommandAdmissionChecks {
  private static final Sense NO_MEDIUM = new Sense(0x2, 0x3a00);
  private static final Sense SOFTWARE_WRITE_PROTECTED = new Sense(0x7, 0x2702);

  private ScsiCommandAdmissionChecks() {}

  /**
   * Throws an exception if the command must be refused. If several reasons apply, only the reason
   * with the highest priority is reported. The reasons in descending priority are a reset, a
   * reservation conflict, any other unit attention, and the state of the unit.
   *
   * @param readOnly whether the unit is write-protected regardless of its LUN record
   */
  static void check(
      LunRecord record,
      CommandAccessType access,
      boolean readOnly,
      NexusSession session,
      UnitAttentions attentions)
      throws ScsiStatusException {
    if (access == CommandAccessType.IDENTITY) {
      return;
    }
    attentions.reportReset();
    if (conflicts(record, access, session)) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
    attentions.reportNext();
    checkState(record, access, readOnly);
  }

  /** Returns whether a reservation blocks the command. */
  static boolean conflicts(LunRecord record, CommandAccessType access, NexusSession session) {
    Optional<NexusSession> reserved = record.volatileState().reserved();
    if (reserved.isPresent()) {
      return access != CommandAccessType.IDENTITY
          && access != CommandAccessType.REGISTRATION
          && !reserved.get().equals(session);
    }
    Reservations reservations = record.reservations();
    if (access.bypassesReservations() || reservations.held().isEmpty()) {
      return false;
    }
    ReservationType type = reservations.held().get().type();
    if (access.onlyReads() && !type.exclusiveAccess()) {
      return false;
    }
    return type.forRegistrants()
        ? !reservations.isRegistered(session.registrant())
        : !reservations.isHolder(session.registrant());
  }

  /**
   * Returns the sense code that explains why no initiator can access the medium. Returns NO SENSE
   * if the unit's state allows access.
   */
  static Sense stateSense(LunRecord record) {
    try {
      checkState(record, CommandAccessType.MEDIUM, false);
      return new Sense(0, 0);
    } catch (CheckCondition e) {
      return e.sense();
    }
  }

  private static void checkState(LunRecord record, CommandAccessType access, boolean readOnly)
      throws CheckCondition {
    if (record.sanitizing().isPresent()) {
      SanitizeState wipe = record.sanitizing().get();
      if (!wipe.failed() || access != CommandAccessType.SANITIZE) {
        throw new CheckCondition(wipe.sense());
      }
    }
    if (access.needsMedium() && record.volatileState().ejected().isPresent()) {
      throw new CheckCondition(NO_MEDIUM);
    }
    if (access.writes() && readOnly) {
      throw new CheckCondition(Sense.WRITE_PROTECTED);
    }
    if (access.writes() && record.modes().writeProtected()) {
      throw new CheckCondition(SOFTWARE_WRITE_PROTECTED);
    }
  }
}
