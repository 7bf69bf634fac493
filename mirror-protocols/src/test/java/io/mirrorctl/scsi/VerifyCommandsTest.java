package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.IoFailure;
import java.util.Arrays;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class VerifyCommandsTest {
  private static final int BLOCKS = 4096;

  private final MemoryDisk disk = new MemoryDisk(BLOCKS * 512);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, 512), 1);

  private static byte[] filled(int blocks) {
    byte[] data = new byte[blocks * 512];
    Arrays.fill(data, (byte) 0xa6);
    return data;
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "2f 02 00000001 00 0bb8 00",
        "af 02 00000001 00000bb8 00 00",
        "8f 02 0000000000000001 00000bb8 00 00"
      })
  void comparesAllThatTheInitiatorSends(String cdb) {
    byte[] data = filled(3000);
    initiator.run("8a 00 0000000000000001 00000bb8 00 00", data);

    assertThat(initiator.take(cdb).dataOutLength()).isEqualTo(data.length);
    assertThat(Initiator.outcome(initiator.run(cdb, data))).isEqualTo("GOOD");

    data[data.length - 1] ^= 1;
    assertThat(Initiator.outcome(initiator.run(cdb, data))).isEqualTo("e/1d00");
  }

  @Test
  void readsTheMediumEvenIfNothingIsCompared() {
    assertThat(initiator.take("2f 00 00000000 00 0c00 00").dataOutLength()).isZero();
    assertThat(initiator.outcome("2f 00 00000000 00 0c00 00")).isEqualTo("GOOD");

    disk.fail(3000, IoFailure.MEDIUM);
    assertThat(initiator.details("2f 00 00000000 00 0c00 00")).isEqualTo("3/1100 at 3000");
  }

  @Test
  void onlyTheTwoBasicComparisonModesAreSupported() {
    assertThat(initiator.details("2f 04 00000000 00 0001 00")).isEqualTo("5/2400 in byte 1 bit 2");
    assertThat(initiator.details("2f 06 00000000 00 0001 00")).isEqualTo("5/2400 in byte 1 bit 2");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "2e 02 00000001 00 0003 00",
        "ae 02 00000001 00000003 00 00",
        "8e 00 0000000000000001 00000003 00 00"
      })
  void writesDurablyAndReadsAgain(String cdb) {
    assertThat(Initiator.outcome(initiator.run(cdb, filled(3)))).isEqualTo("GOOD");

    assertThat(disk.takeCalls()).containsExactly("write 512+1536 durable", "read 512+1536");
    assertThat(disk.content()).startsWith(new byte[512]).contains(filled(3));
  }
}
