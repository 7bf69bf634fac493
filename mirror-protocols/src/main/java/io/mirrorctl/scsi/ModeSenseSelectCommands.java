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
              .taking(task -> task.cdb().u8(4)),
          ScsiCommandDefinition.of(
                  "MODE SELECT(10)",
                  "55 11 0000000000 ffff 00",
                  WRITE_SETTINGS,
                  task -> select(task, 8))
              .taking(task -> task.cdb().u16(7)),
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
   * @param header the length of the mode parameter header: 4 or 8
   */
  private static ScsiResult sense(ScsiTask task, int header) throws CheckCondition {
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
    ByteBuffer data = ByteBuffer.allocate(MAX_BYTES).position(header);
    if (!cdb.has(1, NO_DESCRIPTOR)) {
      putSize(data, task.unit(), header == 8 && cdb.has(1, LONG_DESCRIPTOR));
    }
    int descriptor = data.position() - header;
    pages.forEach(data::put);
    boolean readOnly = task.unit().shape().readOnly() || record.modes().writeProtected();
    byte device = (byte) (DPO_FUA | (readOnly ? WRITE_PROTECTED : 0));
    if (header == 4) {
      data.put(0, (byte) (data.position() - 1)).put(2, device).put(3, (byte) descriptor);
    } else {
      data.putShort(0, (short) (data.position() - 2)).put(3, device);
      data.put(4, (byte) (descriptor == 16 ? IS_LONG : 0)).putShort(6, (short) descriptor);
    }
    return ScsiResult.of(data.flip(), header == 4 ? cdb.u8(4) : cdb.u16(7));
  }

  private static void putSize(ByteBuffer data, LogicalUnit unit, boolean asLong) {
    if (asLong) {
      data.putLong(unit.blocks()).putInt(0).putInt(unit.blockSize());
    } else {
      data.putInt((int) Math.min(unit.blocks(), 0xffffffffL)).putInt(unit.blockSize());
    }
  }

  private static ScsiResult select(ScsiTask task, int header) throws ScsiStatusException {
    if (!task.cdb().has(1, STANDARD_PAGES)) {
      throw new CheckCondition(Sense.inCdb(1, 4));
    }

    boolean save = task.cdb().has(1, SAVE);
    if (task.parameters().hasRemaining()) {
      task.change(
          Cause.MODES,
          record -> {
            ModePageSettings now = settings(task.data().duplicate(), header, task.unit(), record);
            return record.with(now, save ? now : record.savedModes());
          });
    }
    return ScsiResult.GOOD;
  }

  /** Returns the mode settings that result from applying a MODE SELECT parameter list. */
  static ModePageSettings settings(ByteBuffer list, int header, LogicalUnit unit, LunRecord record)
      throws CheckCondition {
    if (list.limit() < header) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    int descriptor =
        header == 4 ? Byte.toUnsignedInt(list.get(3)) : Short.toUnsignedInt(list.getShort(6));
    boolean asLong = header == 8 && (list.get(4) & IS_LONG) != 0;
    if (descriptor != 0) {
      checkSize(list, header, descriptor, unit, asLong);
    }
    return ModePages.write(list.position(header + descriptor), record.modes());
  }

  /** Checks a block descriptor, which may state the unit's size but must not change it. */
  private static void checkSize(
      ByteBuffer list, int header, int length, LogicalUnit unit, boolean asLong)
      throws CheckCondition {
    if (length != (asLong ? 16 : 8)) {
      throw new CheckCondition(Sense.inParameters(header == 4 ? 3 : 6));
    }
    if (list.limit() < header + length) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    ByteBuffer known = ByteBuffer.allocate(length);
    putSize(known, unit, asLong);
    boolean sameBlocks = list.getInt(header + length - 4) == known.getInt(length - 4);
    boolean sameSize =
        asLong ? list.getLong(header) == known.getLong(0) : list.getInt(header) == known.getInt(0);
    boolean unsaid = asLong ? list.getLong(header) == 0 : list.getInt(header) == 0;
    if (!sameBlocks || !(sameSize || unsaid)) {
      throw new CheckCondition(Sense.inParameters(header));
    }
  }
}
