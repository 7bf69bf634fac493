package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.details;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.util.Arrays;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class AtomicWriteCommandsTest {
  private static final int BLOCK = 512;

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, BLOCK), 1);

  private static byte[] filled(int blocks, int value) {
    byte[] data = new byte[blocks * BLOCK];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private static byte[] both(byte[] first, byte[] second) {
    byte[] all = Arrays.copyOf(first, first.length + second.length);
    System.arraycopy(second, 0, all, first.length, second.length);
    return all;
  }

  private byte[] held(int first, int blocks) {
    return Arrays.copyOfRange(disk.content(), first * BLOCK, (first + blocks) * BLOCK);
  }

  @Test
  void matchingDataIsReplaced() {
    assertThat(details(initiator.run("2a 00 00000002 00 0003 00", filled(3, 'A'))))
        .isEqualTo("GOOD");
    assertThat(
            details(
                initiator.run(
                    "89 08 0000000000000002 000000 03 00 00",
                    both(filled(3, 'A'), filled(3, 'B')))))
        .isEqualTo("GOOD");
    assertThat(held(2, 3)).isEqualTo(filled(3, 'B'));
    assertThat(disk.takeCalls()).last().isEqualTo("update 1024+1536 durable");
  }

  @Test
  void aMiscompareKeepsTheDataAndReportsTheOffset() {
    byte[] expected = filled(2, 0);
    expected[BLOCK + 27] = 1;
    ScsiResult result =
        initiator.run("89 00 0000000000000000 000000 02 00 00", both(expected, filled(2, 'B')));
    assertThat(details(result)).isEqualTo("e/1d00 at 539");
    assertThat(held(0, 2)).containsOnly(0);
  }

  /**
   * After a BUSY status, an initiator would retry the command and find its own data instead of the
   * expected data.
   */
  @ParameterizedTest
  @EnumSource(names = {"CLOSED", "BUSY", "GONE", "MEDIUM"})
  void aWriteThatMayHaveTakenEffectIsNotRetryable(IoFailure failure) {
    disk.failAfterwards(failure);
    assertThat(
            details(
                initiator.run(
                    "89 00 0000000000000000 000000 01 00 00", both(filled(1, 0), filled(1, 'B')))))
        .isEqualTo("4/4400");
  }

  @Test
  void dataOfAnotherLengthIsRefused() {
    assertThat(details(initiator.run("89 00 0000000000000000 000000 02 00 00", filled(2, 0))))
        .isEqualTo("5/2400 in byte 13");
    assertThat(details(initiator.run("8b 00 0000000000000000 00000002 00 00", filled(1, 1))))
        .isEqualTo("5/2400 in byte 10");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void zeroBlocksIsANoOp() {
    assertThat(details(initiator.run("89 00 0000000000000800 000000 00 00 00"))).isEqualTo("GOOD");
    assertThat(details(initiator.run("8b 00 0000000000000800 00000000 00 00"))).isEqualTo("GOOD");
    assertThat(details(initiator.run("8b 00 0000000000000801 00000000 00 00"))).isEqualTo("5/2100");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void orWriteSetsBits() {
    assertThat(details(initiator.run("8b 00 0000000000000007 00000002 00 00", filled(2, 0x21))))
        .isEqualTo("GOOD");
    assertThat(details(initiator.run("8b 00 0000000000000008 00000001 00 00", filled(1, 0x14))))
        .isEqualTo("GOOD");
    assertThat(held(7, 1)).isEqualTo(filled(1, 0x21));
    assertThat(held(8, 1)).isEqualTo(filled(1, 0x35));
  }
}
