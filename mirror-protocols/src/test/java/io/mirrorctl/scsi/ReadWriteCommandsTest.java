package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.util.Arrays;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ReadWriteCommandsTest {
  private static final int BLOCKS = 2048;

  private final MemoryDisk disk = new MemoryDisk(BLOCKS * 512);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, 512), 1);

  private static byte[] random(int bytes) {
    byte[] data = new byte[bytes];
    new Random(bytes).nextBytes(data);
    return data;
  }

  private byte[] part(int block, int blocks) {
    return Arrays.copyOfRange(disk.content(), block * 512, (block + blocks) * 512);
  }

  @ParameterizedTest
  @CsvSource({
    "0a 000003 c8 00, 08 000003 c8 00",
    "2a 00 00000003 00 00c8 00, 28 00 00000003 00 00c8 00",
    "aa 00 00000003 000000c8 00 00, a8 00 00000003 000000c8 00 00",
    "8a 00 0000000000000003 000000c8 00 00, 88 00 0000000000000003 000000c8 00 00"
  })
  void readsWhatWasWritten(String write, String read) {
    byte[] data = random(200 * 512);

    assertThat(Initiator.outcome(initiator.run(write, data))).isEqualTo("GOOD");

    assertThat(part(3, 200)).isEqualTo(data);
    assertThat(initiator.take(read).dataInLength()).isEqualTo(data.length);
    assertThat(Initiator.bytes(initiator.run(read))).isEqualTo(data);
  }

  @Test
  void aBlockMayHave4096Bytes() {
    var large = new Initiator(Initiator.targetOf(disk, 4096), 1);
    byte[] data = random(2 * 4096);

    assertThat(Initiator.outcome(large.run("2a 00 000000fe 00 0002 00", data))).isEqualTo("GOOD");

    assertThat(part(BLOCKS - 16, 16)).isEqualTo(data);
    assertThat(large.outcome("28 00 000000ff 00 0002 00")).isEqualTo("5/2100");
  }

  @Test
  void longTransfersAreSplitToFitTheDevice() {
    assertThat(Initiator.outcome(initiator.run("2a 08 00000003 00 00c8 00", random(200 * 512))))
        .isEqualTo("GOOD");

    assertThat(disk.takeCalls())
        .containsExactly("write 1536+65536 durable", "write 67072+36864 durable");
  }

  @Test
  void onlyForceUnitAccessMakesAWriteDurableImmediately() {
    initiator.run("2a 10 00000000 00 0001 00", new byte[512]);
    // In WRITE(6), the FUA bit's position is part of the address, which is then out of range.
    initiator.run("0a 080000 01 00", new byte[512]);
    initiator.run("0a 000008 01 00", new byte[512]);

    assertThat(disk.takeCalls()).containsExactly("write 0+512", "write 4096+512");
  }

  @Test
  void aZeroLengthMeans256BlocksOnlyInSixByteCommands() {
    assertThat(initiator.take("08 000000 00 00").dataInLength()).isEqualTo(256 * 512);
    assertThat(initiator.take("0a 000000 00 00").dataOutLength()).isEqualTo(256 * 512);

    assertThat(initiator.outcome("28 00 00000000 00 0000 00")).isEqualTo("GOOD");
    assertThat(initiator.outcome("2a 00 00000800 00 0000 00")).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "08 000800 01 00",
        "28 00 00000801 00 0000 00",
        "28 00 000007ff 00 0002 00",
        "2a 00 80000000 00 0001 00",
        "a8 00 00000001 00000800 00 00",
        "aa 00 00000001 ffffffff 00 00",
        "88 00 8000000000000000 00000001 00 00",
        "8a 00 ffffffffffffffff 00000001 00 00",
        "8a 00 ffffffffffffffff 00000000 00 00"
      })
  void aRangeBeyondTheLastBlockIsRefused(String cdb) {
    assertThat(initiator.take(cdb).dataOutLength()).isZero();
    assertThat(initiator.outcome(cdb)).isEqualTo("5/2100");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void writesOnlyTheDataReceived() {
    ScsiResult result = initiator.run("2a 00 00000000 00 0002 00", random(512));

    assertThat(Initiator.outcome(result)).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).containsExactly("write 0+512");
  }

  @Test
  void aPartOfABlockIsNotWritten() {
    ScsiResult result = initiator.run("2a 00 00000000 00 0002 00", random(700));

    assertThat(Initiator.outcome(result)).isEqualTo("5/0e03");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void namesTheFirstBadBlock() {
    disk.fail(77, IoFailure.MEDIUM);

    assertThat(initiator.details("28 00 00000003 00 00c8 00")).isEqualTo("3/1100 at 77");
    assertThat(Initiator.details(initiator.run("2a 00 00000003 00 00c8 00", new byte[200 * 512])))
        .isEqualTo("3/0c00 at 77");
    assertThat(initiator.outcome("28 00 0000004e 00 00c8 00")).isEqualTo("GOOD");
  }

  @ParameterizedTest
  @CsvSource({
    "NO_SPACE, 7/2707",
    "READ_ONLY, 7/2700",
    "GONE, 2/0400",
    "TIMEOUT, 2/0400",
    "OTHER, 4/4400",
    "CLOSED, BUSY",
    "BUSY, BUSY"
  })
  void translatesDeviceErrorsForInitiators(IoFailure failure, String outcome) {
    disk.fail(1, failure);

    assertThat(Initiator.outcome(initiator.run("2a 00 00000000 00 0002 00", new byte[1024])))
        .isEqualTo(outcome);
  }
}
