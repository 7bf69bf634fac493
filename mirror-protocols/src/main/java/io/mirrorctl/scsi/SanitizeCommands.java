package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.SanitizeState;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;

/**
 * The SANITIZE commands, which start a wipe of a unit. The unit's {@link ScsiSanitizeWorker}
 * performs the wipe.
 */
final class SanitizeCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "SANITIZE OVERWRITE",
                  "48/a1 0000000000 ffff 00",
                  CommandAccessType.SANITIZE,
                  SanitizeCommands::overwrite)
              .withDataOut(SanitizeCommands::listLength),
          ScsiCommandDefinition.of(
              "SANITIZE BLOCK ERASE",
              "48/a2 0000000000 0000 00",
              CommandAccessType.SANITIZE,
              SanitizeCommands::erase),
          ScsiCommandDefinition.of(
              "SANITIZE CRYPTOGRAPHIC ERASE",
              "48/a3 0000000000 0000 00",
              CommandAccessType.SANITIZE,
              SanitizeCommands::erase),
          ScsiCommandDefinition.of(
              "SANITIZE EXIT FAILURE MODE",
              "48/9f 0000000000 0000 00",
              CommandAccessType.SANITIZE,
              SanitizeCommands::exitFailure));

  private static final int IMMEDIATE = 0x80;
  private static final int UNRESTRICTED_EXIT = 0x20;
  private static final int LIST_LENGTH_OFFSET = 7;
  private static final int LIST_HEADER = 4;

  /** The INVERT bit in the parameter list of an overwrite. */
  private static final int INVERT = 0x80;

  private static final int TEST = 0x60;
  private static final int COUNT = 0x1f;

  private SanitizeCommands() {}

  private static long listLength(ScsiTask task) throws CheckCondition {
    int length = task.cdb().u16(LIST_LENGTH_OFFSET);
    if (length <= LIST_HEADER || length > LIST_HEADER + task.unit().blockSize()) {
      throw new CheckCondition(Sense.invalidCdbField(LIST_LENGTH_OFFSET));
    }
    return length;
  }

  private static ScsiResult overwrite(ScsiTask task) throws ScsiStatusException {
    ByteBuffer list = task.parameters();
    int flags = list.get(0);
    if ((flags & COUNT) == 0 || (flags & TEST) != 0) {
      throw new CheckCondition(Sense.invalidParameterField(0));
    }
    int patternLength = Short.toUnsignedInt(list.getShort(2));
    if (patternLength == 0 || patternLength > list.limit() - LIST_HEADER) {
      throw new CheckCondition(Sense.invalidParameterField(2));
    }
    byte[] pattern = new byte[patternLength];
    list.get(LIST_HEADER, pattern);
    return startSanitize(
        task, (flags & INVERT) != 0, flags & COUNT, HexFormat.of().formatHex(pattern));
  }

  /**
   * Starts a block erase. A cryptographic erase is performed as a block erase too, because there is
   * no encryption key to destroy.
   */
  private static ScsiResult erase(ScsiTask task) throws ScsiStatusException {
    return startSanitize(task, false, 1, "");
  }

  private static ScsiResult startSanitize(ScsiTask task, boolean invert, int passes, String pattern)
      throws ScsiStatusException {
    checkAvailable(task);
    LogicalUnit unit = task.unit();
    var requested =
        new SanitizeState(
            task.cdb().serviceAction(),
            task.cdb().has(1, UNRESTRICTED_EXIT),
            invert,
            passes,
            pattern,
            unit.blocks(),
            0,
            false);
    LunRecord _ = task.changeRecord(Cause.SANITIZE, record -> record.with(Optional.of(requested)));
    unit.sanitizer().resume();
    if (!task.cdb().has(1, IMMEDIATE)) {
      unit.sanitizer().await(task);
      Optional<SanitizeState> unfinished = unit.state().record().sanitizing();
      if (unfinished.isPresent()) {
        throw new CheckCondition(unfinished.get().sense());
      }
    }
    return ScsiResult.GOOD;
  }

  /** A wipe that is recorded during a rollback would later erase the restored data. */
  private static void checkAvailable(ScsiTask task) throws ScsiStatusException {
    try {
      var _ = task.unit().device().extents(0, task.unit().blockSize());
    } catch (IOException e) {
      // Any other error must not keep a damaged medium from being wiped.
      if (DeviceException.kindOf(e) == IoFailure.GONE) {
        throw DeviceErrorToSenseMapper.toStatusException(e, task);
      }
    }
  }

  private static ScsiResult exitFailure(ScsiTask task) throws ScsiStatusException {
    LunRecord _ =
        task.changeRecord(
            Cause.SANITIZE,
            record -> {
              if (record.sanitizing().isPresent()
                  && !record.sanitizing().get().unrestrictedExit()) {
                throw new CheckCondition(Sense.invalidCdbField(1, 4));
              }
              return record.with(Optional.empty());
            });
    return ScsiResult.GOOD;
  }
}
