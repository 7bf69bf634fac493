package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ_SETTINGS;
import static io.mirrorctl.scsi.CommandAccessType.WRITE_SETTINGS;

import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.ModePageSettings;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * The MODE SENSE and MODE SELECT commands. A mode parameter list consists of a header, an optional
 * block descriptor with the unit's size, and mode pages.
 */
final class ModeSenseSelectCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "MODE SELECT(6)", "15 11 0000 ff 00", WRITE_SETTINGS, task -> select(task, 4))
              .withDataOut(task -> task.cdb().u8(4)),
          ScsiCommandDefinition.of(
                  "MODE SELECT(10)",
                  "55 11 0000000000 ffff 00",
                  WRITE_SETTINGS,
                  task -> select(task, 8))
              .withDataOut(task -> task.cdb().u16(7)),
          ScsiCommandDefinition.of(
              "MODE SENSE(6)", "1a 08 ff ff ff 00", READ_SETTINGS, task -> sense(task, 4)),
          ScsiCommandDefinition.of(
              "MODE SENSE(10)",
              "5a 18 ff ff 000000 ffff 00",
              READ_SETTINGS,
              task -> sense(task, 8)));

  private static final int NO_DESCRIPTOR = 0x08;
  private static final int LONG_DESCRIPTOR = 0x10;
  private static final int IS_LONG = 0x01;
  private static final int SAVE = 0x01;
  private static final int STANDARD_PAGES = 0x10;

  private static final int WRITE_PROTECTED = 0x80;

  /** The flag that tells initiators that the DPO and FUA bits are supported. */
  private static final int DPO_FUA = 0x10;

  private static final int MAX_BYTES = 256;

  private ModeSenseSelectCommands() {}

  /**
   * Returns the requested mode pages.
   *
   * @param headerBytes the length of the mode parameter header: 4 or 8
   */
  private static ScsiResult sense(ScsiTask task, int headerBytes) throws CheckCondition {
    Cdb cdb = task.cdb();
    LunRecord record = task.unit().state().record();
    int code = cdb.u8(2) & 0x3f;
    int subpage = cdb.u8(3);
    List<byte[]> pages =
        switch (cdb.u8(2) >> 6) {
          case 0 -> ModePages.read(code, subpage, record.modes());
          case 1 -> ModePages.changeable(code, subpage);
          case 2 -> ModePages.read(code, subpage, ModePageSettings.DEFAULT);
          default -> ModePages.read(code, subpage, record.savedModes());
        };
    ByteBuffer data = ByteBuffer.allocate(MAX_BYTES).position(headerBytes);
    if (!cdb.has(1, NO_DESCRIPTOR)) {
      putBlockDescriptor(data, task.unit(), headerBytes == 8 && cdb.has(1, LONG_DESCRIPTOR));
    }
    int descriptorBytes = data.position() - headerBytes;
    pages.forEach(data::put);
    boolean readOnly = task.unit().properties().readOnly() || record.modes().writeProtected();
    byte device = (byte) (DPO_FUA | (readOnly ? WRITE_PROTECTED : 0));
    if (headerBytes == 4) {
      data.put(0, (byte) (data.position() - 1)).put(2, device).put(3, (byte) descriptorBytes);
    } else {
      data.putShort(0, (short) (data.position() - 2)).put(3, device);
      data.put(4, (byte) (descriptorBytes == 16 ? IS_LONG : 0))
          .putShort(6, (short) descriptorBytes);
    }
    return ScsiResult.of(data.flip(), headerBytes == 4 ? cdb.u8(4) : cdb.u16(7));
  }

  private static void putBlockDescriptor(ByteBuffer data, LogicalUnit unit, boolean longLba) {
    if (longLba) {
      data.putLong(unit.blocks()).putInt(0).putInt(unit.blockSize());
    } else {
      data.putInt((int) Math.min(unit.blocks(), 0xffffffffL)).putInt(unit.blockSize());
    }
  }

  private static ScsiResult select(ScsiTask task, int headerBytes) throws ScsiStatusException {
    if (!task.cdb().has(1, STANDARD_PAGES)) {
      throw new CheckCondition(Sense.invalidCdbField(1, 4));
    }

    boolean save = task.cdb().has(1, SAVE);
    if (task.parameters().hasRemaining()) {
      task.changeRecord(
          Cause.MODES,
          record -> {
            ModePageSettings now =
                settings(task.data().duplicate(), headerBytes, task.unit(), record);
            return record.with(now, save ? now : record.savedModes());
          });
    }
    return ScsiResult.GOOD;
  }

  /** Returns the mode settings that result from applying a MODE SELECT parameter list. */
  static ModePageSettings settings(
      ByteBuffer list, int headerBytes, LogicalUnit unit, LunRecord record) throws CheckCondition {
    if (list.limit() < headerBytes) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    int descriptorBytes =
        headerBytes == 4 ? Byte.toUnsignedInt(list.get(3)) : Short.toUnsignedInt(list.getShort(6));
    boolean longLba = headerBytes == 8 && (list.get(4) & IS_LONG) != 0;
    if (descriptorBytes != 0) {
      checkBlockDescriptor(list, headerBytes, descriptorBytes, unit, longLba);
    }
    return ModePages.applyModeSelect(list.position(headerBytes + descriptorBytes), record.modes());
  }

  /**
   * Checks a block descriptor. The descriptor is allowed to state the unit's current size, but not
   * to change it.
   */
  private static void checkBlockDescriptor(
      ByteBuffer list, int headerBytes, int length, LogicalUnit unit, boolean longLba)
      throws CheckCondition {
    if (length != (longLba ? 16 : 8)) {
      throw new CheckCondition(Sense.invalidParameterField(headerBytes == 4 ? 3 : 6));
    }
    if (list.limit() < headerBytes + length) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    ByteBuffer expected = ByteBuffer.allocate(length);
    putBlockDescriptor(expected, unit, longLba);
    boolean sameBlockSize = list.getInt(headerBytes + length - 4) == expected.getInt(length - 4);
    boolean sameSize =
        longLba
            ? list.getLong(headerBytes) == expected.getLong(0)
            : list.getInt(headerBytes) == expected.getInt(0);
    boolean sizeUnspecified =
        longLba ? list.getLong(headerBytes) == 0 : list.getInt(headerBytes) == 0;
    if (!sameBlockSize || !(sameSize || sizeUnspecified)) {
      throw new CheckCondition(Sense.invalidParameterField(headerBytes));
    }
  }
}
