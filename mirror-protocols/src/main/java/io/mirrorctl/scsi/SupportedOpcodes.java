package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import java.nio.ByteBuffer;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** The REPORT SUPPORTED OPERATION CODES command, which reports the table of accepted commands. */
final class SupportedOpcodes {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "REPORT SUPPORTED OPERATION CODES",
                  "a3/0c 87 ff ffff ffffffff 00 00",
                  CommandAccessType.NONE,
                  SupportedOpcodes::run)
              .acceptedIn(AccessState.TRANSITIONING));

  private static final int TIMEOUTS = 0x80;
  private static final int TIMEOUTS_BYTES = 12;
  private static final int NOT_SUPPORTED = 1;
  private static final int SUPPORTED_PER_STANDARD = 3;

  private SupportedOpcodes() {}

  private static ScsiResult run(ScsiTask task) throws CheckCondition {
    Cdb cdb = task.cdb();
    LogicalUnit unit = task.unit();
    boolean timeouts = cdb.has(2, TIMEOUTS);
    int opcode = cdb.u8(3);
    int action = cdb.u16(4);
    ByteBuffer data =
        switch (cdb.u8(2) & 7) {
          case 0 -> reportAll(unit, timeouts);
          case 1 -> {
            check(!OpcodeTable.hasServiceActions(opcode, unit), 3);
            yield reportOne(OpcodeTable.find(opcode, 0, unit), timeouts);
          }
          case 2 -> {
            check(
                OpcodeTable.find(opcode, 0, unit) == null
                    || OpcodeTable.hasServiceActions(opcode, unit),
                3);
            yield reportOne(OpcodeTable.find(opcode, action, unit), timeouts);
          }
          case 3 -> reportOne(OpcodeTable.find(opcode, action, unit), timeouts);
          default -> throw new CheckCondition(Sense.invalidCdbField(2, 2));
        };
    return ScsiResult.of(data.flip(), cdb.u32(6));
  }

  private static void check(boolean valid, int field) throws CheckCondition {
    if (!valid) {
      throw new CheckCondition(Sense.invalidCdbField(field));
    }
  }

  private static ByteBuffer reportAll(LogicalUnit unit, boolean timeouts) {
    List<ScsiCommandDefinition> rows =
        OpcodeTable.ALL.stream().filter(row -> row.isSupportedBy(unit)).toList();
    int bytes = rows.size() * (8 + (timeouts ? TIMEOUTS_BYTES : 0));
    ByteBuffer data = ByteBuffer.allocate(4 + bytes).putInt(bytes);
    for (ScsiCommandDefinition row : rows) {
      data.put((byte) row.code()).put((byte) 0);
      data.putShort((short) row.serviceAction()).put((byte) 0);
      data.put((byte) ((timeouts ? 2 : 0) | (row.hasServiceAction() ? 1 : 0)));
      data.putShort((short) row.length());
      putTimeouts(data, timeouts);
    }
    return data;
  }

  private static ByteBuffer reportOne(@Nullable ScsiCommandDefinition row, boolean timeouts) {
    ByteBuffer data = ByteBuffer.allocate(4 + 32 + TIMEOUTS_BYTES).put((byte) 0);
    if (row == null) {
      return data.put((byte) NOT_SUPPORTED).putShort((short) 0);
    }
    data.put((byte) (SUPPORTED_PER_STANDARD | (timeouts ? TIMEOUTS : 0)));
    data.putShort((short) row.length());
    for (int i = 0; i < row.length(); i++) {
      data.put((byte) row.usage().u8(i));
    }
    putTimeouts(data, timeouts);
    return data;
  }

  /**
   * Writes a command timeouts descriptor if the initiator requested one. The descriptor is all
   * zeroes, because no command specifies a timeout.
   */
  private static void putTimeouts(ByteBuffer data, boolean wanted) {
    if (wanted) {
      data.putShort((short) (TIMEOUTS_BYTES - 2)).put(new byte[TIMEOUTS_BYTES - 2]);
    }
  }
}
