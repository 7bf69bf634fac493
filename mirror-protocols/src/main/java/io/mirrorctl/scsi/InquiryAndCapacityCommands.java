package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.IDENTITY;
import static io.mirrorctl.scsi.CommandAccessType.MEDIUM;
import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.LunNumberCodec;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;

/** The commands that report a unit's identity, state and capacity, and the list of units. */
final class InquiryAndCapacityCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
              "TEST UNIT READY", "00 00000000 00", MEDIUM, task -> ScsiResult.GOOD),
          ScsiCommandDefinition.of(
              "REQUEST SENSE",
              "03 01 0000 ff 00",
              IDENTITY,
              InquiryAndCapacityCommands::requestSense),
          ScsiCommandDefinition.of(
              "INQUIRY", "12 01 ff ffff 00", IDENTITY, InquiryAndCapacityCommands::inquiry),
          ScsiCommandDefinition.of(
              "READ CAPACITY(10)",
              "25 00 ffffffff 0000 01 00",
              MEDIUM,
              InquiryAndCapacityCommands::capacity10),
          ScsiCommandDefinition.of(
              "READ CAPACITY(16)",
              "9e/10 ffffffffffffffff ffffffff 01 00",
              MEDIUM,
              InquiryAndCapacityCommands::capacity16),
          ScsiCommandDefinition.of(
              "REPORT LUNS",
              "a0 00 ff 000000 ffffffff 00 00",
              IDENTITY,
              InquiryAndCapacityCommands::reportLuns));

  /**
   * The vendor (8 characters), product (16 characters) and revision (4 characters), concatenated.
   */
  private static final String PRODUCT = "MIRRORCTMirrored disk   1   ";

  /** SAM-5, iSCSI, SPC-4, SBC-3. */
  private static final int[] VERSION_DESCRIPTORS = {0x00a0, 0x0960, 0x0460, 0x04c0};

  private static final int DESCRIPTORS_OFFSET = 58;

  /** The peripheral qualifier and device type for a unit that does not exist. */
  private static final int NO_UNIT = 0x7f;

  private static final int WELL_KNOWN_ONLY = 1;
  private static final int ALL_LUNS = 2;

  private InquiryAndCapacityCommands() {}

  /**
   * Reports the state of the unit. No sense data is ever pending, because sense data is always
   * returned with the command that caused it.
   */
  private static ScsiResult requestSense(ScsiTask task) {
    Sense sense = task.hasUnit() ? currentSense(task) : Sense.NO_UNIT;
    return ScsiResult.of(sense.encode(task.cdb().has(1, 1)), task.cdb().u8(4));
  }

  private static Sense currentSense(ScsiTask task) {
    LunRecord record = task.unit().state().record();
    return task.unit()
        .groupStates()
        .unavailableSense(record, task.port())
        .orElseGet(() -> ScsiCommandAdmissionChecks.stateSense(record));
  }

  private static ScsiResult inquiry(ScsiTask task) throws CheckCondition {
    int page = task.cdb().u8(2);
    if (task.cdb().has(1, 1)) {
      if (!task.hasUnit()) {
        throw new CheckCondition(Sense.invalidCdbField(2));
      }
      return ScsiResult.of(VitalProductDataPages.page(page, task), task.cdb().u16(3));
    }
    if (page != 0) {
      throw new CheckCondition(Sense.invalidCdbField(2));
    }
    return ScsiResult.of(standardData(task), task.cdb().u16(3));
  }

  private static ByteBuffer standardData(ScsiTask task) {
    ByteBuffer data =
        ByteBuffer.allocate(DESCRIPTORS_OFFSET + Short.BYTES * VERSION_DESCRIPTORS.length);
    data.put(0, (byte) (task.hasUnit() ? 0 : NO_UNIT));
    data.put(1, (byte) (task.hasUnit() && task.unit().properties().removable() ? 0x80 : 0));
    data.put(2, (byte) 6); // SPC-4
    data.put(3, (byte) 0x12); // HiSup, and response data format 2
    data.put(4, (byte) (data.limit() - 5));
    boolean hasHeads = task.hasUnit() && task.unit().isMultiHead();
    data.put(5, (byte) (hasHeads ? 0x38 : 0x08)); // TPGS (implicit and explicit) and 3PC
    data.put(6, (byte) 0x10); // MultiP
    data.put(7, (byte) 0x02); // CmdQue
    data.put(8, PRODUCT.getBytes(US_ASCII));
    for (int i = 0; i < VERSION_DESCRIPTORS.length; i++) {
      data.putShort(DESCRIPTORS_OFFSET + Short.BYTES * i, (short) VERSION_DESCRIPTORS[i]);
    }
    return data;
  }

  private static ScsiResult capacity10(ScsiTask task) throws CheckCondition {
    if (!task.cdb().has(8, 1) && task.cdb().u32(2) != 0) {
      throw new CheckCondition(Sense.invalidCdbField(2));
    }
    ByteBuffer data = ByteBuffer.allocate(8);
    data.putInt((int) Math.min(task.unit().blocks() - 1, 0xffffffffL));
    data.putInt(task.unit().blockSize());
    return ScsiResult.of(data.flip());
  }

  private static ScsiResult capacity16(ScsiTask task) throws CheckCondition {
    if (!task.cdb().has(14, 1) && task.cdb().u64(2) != 0) {
      throw new CheckCondition(Sense.invalidCdbField(2));
    }
    LogicalUnitProperties properties = task.unit().properties();
    ByteBuffer data = ByteBuffer.allocate(32);
    data.putLong(task.unit().blocks() - 1).putInt(properties.blockSize()).put((byte) 0);
    data.put(
        (byte)
            Integer.numberOfTrailingZeros(properties.physicalBlockSize() / properties.blockSize()));
    data.put((byte) (properties.thin() ? 0xc0 : 0));
    return ScsiResult.of(data.clear(), task.cdb().u32(10));
  }

  /** Reports the LUNs. The command is accepted at every LUN, even one without a unit. */
  private static ScsiResult reportLuns(ScsiTask task) throws CheckCondition {
    int select = task.cdb().u8(2);
    if (select > ALL_LUNS) {
      throw new CheckCondition(Sense.invalidCdbField(2));
    }
    Set<Integer> luns =
        select == WELL_KNOWN_ONLY ? Set.of() : task.nexus().target().units().keySet();
    ByteBuffer data = ByteBuffer.allocate(8 + 8 * luns.size());
    data.putInt(8 * luns.size()).putInt(0);
    luns.forEach(lun -> data.putLong(LunNumberCodec.encode(lun)));
    return ScsiResult.of(data.flip(), task.cdb().u32(6));
  }
}
