package io.mirrorctl.scsi;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.protocol.UnmapList;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.ModePageSettings;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the data that initiators send and that stores return. */
@Tag("slow")
class ScsiFuzzTest {

  @TestFactory
  Stream<DynamicTest> whateverComesIsUnderstoodWholeOrRefused() {
    return FuzzTests.of(ScsiFuzzTest.class);
  }

  /** Fuzzes an UNMAP parameter list. The first two bytes are the unit's number of blocks. */
  static void unmapList(byte[] input) {
    if (input.length < 2) {
      return;
    }
    ByteBuffer all = ByteBuffer.wrap(input);
    long blocks = Short.toUnsignedLong(all.getShort());
    try {
      UnmapList list = UnmapList.read(all.slice(), blocks);
      assertThat(list.ranges())
          .allSatisfy(range -> {
            assertThat(range.first()).isNotNegative();
            assertThat(range.count()).isPositive().isLessThanOrEqualTo(blocks - range.first());
          });
      assertThat(list.blocks()).isLessThanOrEqualTo(BlockLimits.MAX_UNMAP_BLOCKS);
    } catch (CheckCondition e) {
      assertThat(e.sense().key()).isEqualTo(0x5);
    }
  }

  /** Fuzzes a command. The input is a CDB, and two bytes that give the length of its data. */
  static void command(byte[] input) {
    if (input.length > 2) {
      int at = input.length - 2;
      AnyCommandTest.check(
          Arrays.copyOf(input, at), Short.toUnsignedInt(ByteBuffer.wrap(input).getShort(at)));
    }
  }

  /** Fuzzes an EXTENDED COPY parameter list on a target whose only unit has 2048 blocks. */
  static void extendedCopy(byte[] input) {
    var disk = new MemoryDisk(1 << 20);
    var initiator = new Initiator(Initiator.targetOf(disk, 512), 1);
    if (input.length > 0) {
      String outcome =
          Initiator.outcome(
              initiator.run("83 00 0000000000000000 %08x 00 00".formatted(input.length), input));
      assertThat(outcome).matches("GOOD|5/(1a|24|26)..( in parameter .*)?|a/0d0[12]");
    }
  }

  /**
   * Fuzzes MODE SELECT. The first byte says whether the list has the long header and is to be
   * saved.
   */
  static void modeSelect(byte[] input) {
    if (input.length < 2 || input.length > 256) {
      return;
    }
    var unit = Initiator.targetOf(new MemoryDisk(1 << 20), 512);
    var initiator = new Initiator(unit, 1);
    byte[] list = Arrays.copyOfRange(input, 1, input.length);
    int save = input[0] & 1;
    String outcome =
        Initiator.outcome(
            (input[0] & 2) == 0
                ? initiator.run("15 1%d 0000 %02x 00".formatted(save, list.length), list)
                : initiator.run("55 1%d 0000000000 %04x 00".formatted(save, list.length), list));
    assertThat(outcome).matches("GOOD|5/(1a00|2600)( in parameter .*)?");
    LunRecord record = unit.units().get(0).state().record();
    if (!outcome.equals("GOOD")) {
      assertThat(record.version()).isEqualTo(1);
    }
    assertThat(record.savedModes())
        .isEqualTo(save == 1 ? record.modes() : ModePageSettings.DEFAULT);
  }

  /**
   * Fuzzes SET TARGET PORT GROUPS lists from initiators at two heads. The first byte selects the
   * head.
   */
  static void setTargetPortGroups(byte[] input) {
    if (input.length < 2 || input.length > 2000) {
      return;
    }
    var heads = new TwoHeads(AccessState.STANDBY);
    var unit = Initiator.targetOf(new MemoryDisk(1 << 20), heads, Env.system());
    var initiator = new Initiator(unit, 1, 1 + (input[0] & 1));
    byte[] list = Arrays.copyOfRange(input, 1, input.length);
    String outcome =
        Initiator.outcome(initiator.run("a4 0a 00000000 %08x 00 00".formatted(list.length), list));
    assertThat(outcome).matches("GOOD|5/(2400|2600)");
    LunRecord record = unit.units().get(0).state().record();
    assertThat(heads.groupsFor(record))
        .extracting(PortGroup::state)
        .contains(AccessState.OPTIMIZED);
    if (!outcome.equals("GOOD")) {
      assertThat(record.roles()).isEqualTo(LunMasterAssignment.NONE);
    }
  }

  /**
   * Fuzzes PERSISTENT RESERVE OUT from two nexuses. Each command has a nexus, an action, a type and
   * a parameter list.
   */
  static void persistentReserveOut(byte[] input) throws IOException {
    var unit = Initiator.targetOf(new MemoryDisk(1 << 20), 512);
    List<Initiator> initiators = List.of(new Initiator(unit, 1), new Initiator(unit, 2));
    for (int at = 0; at + 27 <= input.length && at < 27 * 100; at += 27) {
      Initiator one = initiators.get(input[at] & 1);
      one.drainAttentions(unit);
      String cdb = "5f %02x %02x 0000 00000018 00".formatted(input[at + 1] & 0x1f, input[at + 2]);
      String outcome = Initiator.outcome(one.run(cdb, Arrays.copyOfRange(input, at + 3, at + 27)));
      assertThat(outcome).matches("GOOD|RESERVATION_CONFLICT|5/(2400|26..)( in .*)?");
      LunRecord record = unit.units().get(0).state().record();
      assertThat(LunRecordCodec.decode(LunRecordCodec.encode(record))).isEqualTo(record);
    }
  }

  static void lunRecord(byte[] input) {
    String text = new String(input, UTF_8);
    try {
      assertThat(LunRecordCodec.encode(LunRecordCodec.decode(text))).isEqualTo(text);
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }
}
