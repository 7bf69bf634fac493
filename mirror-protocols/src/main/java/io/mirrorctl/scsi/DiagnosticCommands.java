package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.NONE;
import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE_SETTINGS;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * The SCSI commands that report a disk's health. The unit always reports no defects, no logs and a
 * successful self-test, because the node monitors the member disks itself.
 */
final class DiagnosticCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
              "SEND DIAGNOSTIC", "1d 17 00 0000 00", WRITE_SETTINGS, task -> ScsiResult.GOOD),
          ScsiCommandDefinition.of(
              "READ DEFECT DATA(10)",
              "37 00 1f 00000000 ffff 00",
              READ,
              DiagnosticCommands::readDefectData10),
          ScsiCommandDefinition.of(
                  "LOG SENSE", "4d 00 ff ff 00 ffff ffff 00", NONE, DiagnosticCommands::logSense)
              .acceptedIn(AccessState.STANDBY),
          ScsiCommandDefinition.of(
              "READ DEFECT DATA(12)",
              "b7 1f ffffffff ffffffff 00 00",
              READ,
              DiagnosticCommands::readDefectData12));

  private static final int ALL_SUBPAGES = 0xff;
  private static final int HAS_SUBPAGE = 0x40;

  private DiagnosticCommands() {}

  private static ScsiResult readDefectData10(ScsiTask task) {
    ByteBuffer empty = ByteBuffer.allocate(4).put(1, (byte) task.cdb().u8(2));
    return ScsiResult.of(empty, task.cdb().u16(7));
  }

  private static ScsiResult readDefectData12(ScsiTask task) {
    ByteBuffer empty = ByteBuffer.allocate(8).put(1, (byte) task.cdb().u8(1));
    return ScsiResult.of(empty, task.cdb().u32(6));
  }

  /** Executes LOG SENSE. The only supported log page is the one that lists the supported pages. */
  private static ScsiResult logSense(ScsiTask task) throws CheckCondition {
    if ((task.cdb().u8(2) & 0x3f) != 0) {
      throw new CheckCondition(Sense.invalidCdbField(2, 5));
    }
    ByteBuffer page =
        switch (task.cdb().u8(3)) {
          case 0 -> ByteBuffer.allocate(5).put(3, (byte) 1);
          case ALL_SUBPAGES ->
              ByteBuffer.allocate(8)
                  .put(0, (byte) HAS_SUBPAGE)
                  .put(1, (byte) ALL_SUBPAGES)
                  .put(3, (byte) 4)
                  .put(7, (byte) ALL_SUBPAGES);
          default -> throw new CheckCondition(Sense.invalidCdbField(3));
        };
    return ScsiResult.of(page, task.cdb().u16(7));
  }
}
