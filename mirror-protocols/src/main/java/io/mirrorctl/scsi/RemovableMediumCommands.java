package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.NONE;
import static io.mirrorctl.scsi.CommandAccessType.REMOVAL;

import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/** The commands that eject or load a removable medium, or prevent its removal. */
final class RemovableMediumCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "START STOP UNIT",
                  "1b 01 00 0f f7 00",
                  REMOVAL,
                  RemovableMediumCommands::startOrStop)
              .masterOnly(),
          ScsiCommandDefinition.of(
              "PREVENT ALLOW MEDIUM REMOVAL",
              "1e 00 0000 01 00",
              NONE,
              RemovableMediumCommands::preventOrAllow));

  private static final int FLAGS_OFFSET = 4;
  private static final int POWER_CONDITION = 0xf0;
  private static final int NO_FLUSH = 0x04;
  private static final int LOAD_OR_EJECT = 0x02;
  private static final int START = 0x01;

  private static final Sense REMOVAL_PREVENTED = new Sense(0x5, 0x5302);

  private RemovableMediumCommands() {}

  /**
   * Executes START STOP UNIT. A mirror has nothing to start or stop, so the only state that the
   * command can change is whether the medium is loaded. A stop request also flushes the unit,
   * unless NO_FLUSH is set.
   */
  private static ScsiResult startOrStop(ScsiTask task) throws ScsiStatusException, IOException {
    Cdb cdb = task.cdb();
    boolean start = cdb.has(FLAGS_OFFSET, START);
    if (cdb.has(FLAGS_OFFSET, POWER_CONDITION)) {
      return ScsiResult.GOOD;
    }
    if (!start) {
      checkNoReservationConflict(task.unit().state().record(), task);
      if (!cdb.has(FLAGS_OFFSET, NO_FLUSH)) {
        task.unitNexus().flush();
      }
    }
    if (cdb.has(FLAGS_OFFSET, LOAD_OR_EJECT)) {
      if (!task.unit().properties().removable()) {
        throw new CheckCondition(Sense.invalidCdbField(FLAGS_OFFSET, 1));
      }
      task.changeRecord(Cause.MEDIUM, record -> start ? load(record) : eject(record, task));
    }
    return ScsiResult.GOOD;
  }

  private static LunRecord load(LunRecord record) throws CheckCondition {
    checkNotPrevented(record);
    return record.with(record.volatileState().withEjectedBy(Optional.empty()));
  }

  private static LunRecord eject(LunRecord record, ScsiTask task) throws ScsiStatusException {
    checkNoReservationConflict(record, task);
    checkNotPrevented(record);
    return record.volatileState().ejected().isPresent()
        ? record
        : record.with(record.volatileState().withEjectedBy(Optional.of(task.nexus().session())));
  }

  private static void checkNotPrevented(LunRecord record) throws CheckCondition {
    if (!record.volatileState().preventing().isEmpty()) {
      throw new CheckCondition(REMOVAL_PREVENTED);
    }
  }

  private static void checkNoReservationConflict(LunRecord record, ScsiTask task)
      throws ScsiStatusException {
    if (ScsiCommandAdmissionChecks.conflicts(
        record, CommandAccessType.WRITE_SETTINGS, task.nexus().session())) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
  }

  private static ScsiResult preventOrAllow(ScsiTask task) throws ScsiStatusException {
    NexusSession session = task.nexus().session();
    boolean prevent = task.cdb().has(FLAGS_OFFSET, 1);
    task.changeRecord(
        Cause.HOLD,
        record -> {
          if (prevent) {
            checkNoReservationConflict(record, task);
          }
          return record.with(record.volatileState().withRemovalPrevented(session, prevent));
        });
    return ScsiResult.GOOD;
  }
}
