package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.nio.ByteBuffer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class OpcodeTableTest {
  private final ScsiTarget target = Initiator.targetOf(new MemoryDisk(1 << 20), 512);
  private final Initiator initiator = new Initiator(target, 1);

  /** The length of a CDB is determined by the opcode's group, which is its upper three bits. */
  @Test
  void eachCommandHasTheLengthOfItsGroup() {
    int[] lengths = {6, 10, 10, 0, 16, 12};

    assertThat(OpcodeTable.ALL)
        .allSatisfy(row -> assertThat(row.length()).isEqualTo(lengths[row.code() >> 5]));
  }

  @ParameterizedTest
  @CsvSource({
    "28 20 00000000 00 0001 00, 5/2400 in byte 1 bit 5",
    "28 00 00000000 00 0001 04, 5/2400 in byte 9 bit 2",
    "8a 80 0000000000000000 00000001 00 00, 5/2400 in byte 1 bit 7",
    "00 00000001 00, 5/2400 in byte 4 bit 0",
    "9e 1f 0000000000000000 00000000 00 00, 5/2400 in byte 1 bit 4",
    "9e 30 0000000000000000 00000020 00 00, 5/2400 in byte 1 bit 5",
    "a3 0c 08 00 0000 00000020 00 00, 5/2400 in byte 2 bit 3",
    "7f 00, 5/2000",
    "ff ff, 5/2000"
  })
  void anInvalidCdbIsRefused(String cdb, String outcome) {
    assertThat(initiator.details(cdb)).isEqualTo(outcome);
  }

  @Test
  void bytesAfterTheCdbAreIgnored() {
    assertThat(initiator.outcome("28 00 00000000 00 0001 00 ffffffffffff")).isEqualTo("GOOD");
  }

  @Test
  void reportsEachCommandAsItIsAccepted() {
    ByteBuffer all = report("a3 0c 00 00 0000 0000ffff 00 00");

    assertThat(all.getInt()).isEqualTo(all.remaining()).isPositive();
    while (all.hasRemaining()) {
      int code = Byte.toUnsignedInt(all.get());
      int action = all.getInt() >> 8 & 0xffff;
      boolean hasAction = all.get() == 1;
      short length = all.getShort();
      ByteBuffer one =
          report("a3 0c 0%d %02x %04x 0000ffff 00 00".formatted(hasAction ? 2 : 1, code, action));
      assertThat(one.getShort()).isEqualTo((short) 3);
      assertThat(one.getShort()).isEqualTo(length).isEqualTo((short) one.remaining());
      assertThat(Byte.toUnsignedInt(one.get())).isEqualTo(code);
      assertThat(
              initiator.outcome(
                  "a3 0c 0%d %02x %04x 0000ffff 00 00".formatted(hasAction ? 1 : 2, code, action)))
          .startsWith("5/2400");
    }
  }

  @Test
  void reportsTimeoutsOnlyIfAsked() {
    ByteBuffer plain = report("a3 0c 00 00 0000 0000ffff 00 00");
    ByteBuffer timed = report("a3 0c 80 00 0000 0000ffff 00 00");

    int rows = (plain.limit() - 4) / 8;
    assertThat(timed.limit()).isEqualTo(4 + rows * 20);
    assertThat(timed.get(4 + 5) & 2).isEqualTo(2);
    assertThat(timed.getShort(4 + 8)).isEqualTo((short) 10);
    assertThat(report("a3 0c 81 28 0000 0000ffff 00 00").limit()).isEqualTo(4 + 10 + 12);
  }

  @Test
  void reportsUnsupportedCommands() {
    assertThat(report("a3 0c 01 7e 0000 0000ffff 00 00").getInt()).isEqualTo(0x0001_0000);
    assertThat(report("a3 0c 02 9e 001f 0000ffff 00 00").getInt()).isEqualTo(0x0001_0000);
    assertThat(report("a3 0c 03 9e 0010 0000ffff 00 00").getInt()).isEqualTo(0x0003_0010);
    assertThat(initiator.outcome("a3 0c 07 9e 0010 0000ffff 00 00")).startsWith("5/2400");
  }

  @Test
  void withoutAUnitOnlyIdentityIsReported() {
    Nexus nexus = initiator.nexus();
    long other = 5L << 48;

    assertThat(outcome(nexus.accept(other, new byte[6]))).isEqualTo("5/2500");
    assertThat(outcome(nexus.accept(other, new byte[] {(byte) 0xff}))).isEqualTo("5/2500");
    assertThat(outcome(nexus.accept(other, new byte[] {0x12, 0, 0, 0, 36}))).isEqualTo("GOOD");
    ScsiResult luns = nexus.accept(other, cdb(0xa0, 9, 64)).execute(null, Initiator.UNTIMED_CALLER);
    assertThat(Initiator.bytes(luns)).hasSize(16).startsWith(0, 0, 0, 8);
    // These LUN addresses are invalid.
    assertThat(outcome(nexus.accept(1, new byte[6]))).isEqualTo("5/2500");
    assertThat(outcome(nexus.accept(0xc101L << 48, new byte[6]))).isEqualTo("5/2500");
  }

  @Test
  void unitsCanBeMappedAndUnmappedWhileInitiatorsAreConnected() {
    target.map(
        300,
        new LogicalUnit(
            new MemoryDisk(4096), Initiator.properties(512), Initiator.newState(), Env.system()));
    initiator.drainAttentions(target);

    assertThat(Initiator.bytes(initiator.run("a0 00 00 000000 00000040 00 00")))
        .containsExactly(
            0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x41, 0x2c, 0, 0, 0, 0, 0, 0);
    assertThat(outcome(initiator.nexus().accept(0x412cL << 48, new byte[6]))).isEqualTo("GOOD");

    target.unmap(300);
    assertThat(outcome(initiator.nexus().accept(0x412cL << 48, new byte[6]))).isEqualTo("5/2500");
  }

  @ParameterizedTest
  @CsvSource({
    "25 00 00000000 0000 00 00, 8",
    "9e 10 0000000000000000 00000020 00 00, 32",
    "9e 10 0000000000000000 00000003 00 00, 3",
    "9e 10 0000000000000000 00000000 00 00, 0",
    "37 00 18 00000000 0020 00, 4",
    "b7 18 00000000 00000020 00 00, 8",
    "4d 00 00 00 00 0000 0020 00, 5",
    "4d 00 00 ff 00 0000 0020 00, 8",
    "1d 04 00 0000 00, 0",
    "34 02 00000000 03 0000 00, 0",
    "90 00 0000000000000000 00000001 00 00, 0",
    "35 00 00000000 00 0000 00, 0",
    "91 00 0000000000000000 00000000 00 00, 0"
  })
  void responsesAreTruncatedToTheAllocationLength(String cdb, int bytes) {
    ScsiResult result = initiator.run(cdb);

    assertThat(Initiator.outcome(result)).isEqualTo("GOOD");
    assertThat(Initiator.bytes(result)).hasSize(bytes);
  }

  private ByteBuffer report(String cdb) {
    ScsiResult result = initiator.run(cdb);
    assertThat(Initiator.outcome(result)).isEqualTo("GOOD");
    return ByteBuffer.wrap(Initiator.bytes(result));
  }

  private static byte[] cdb(int opcode, int at, int value) {
    byte[] cdb = new byte[16];
    cdb[0] = (byte) opcode;
    cdb[at] = (byte) value;
    return cdb;
  }

  private static String outcome(ScsiCommand command) {
    return Initiator.outcome(command.execute(null, Initiator.UNTIMED_CALLER));
  }
}
