package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.ByteBuffer;
import java.util.Arrays;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RollbackDetectionCounterTest {

  @Test
  void isStoredAtTheEndOfThePageAndIsReadFromThere() {
    ByteBuffer page = ByteBuffer.allocate(4096);
    new RollbackDetectionCounter(0x0102030405060708L, 0x0102030405060707L, 5).encodeInto(page);
    assertThat(Arrays.copyOfRange(page.array(), 4064, 4096))
        .asHexString()
        .isEqualTo(
            "4D69725472616365" + "0807060504030201" + "0707060504030201" + "0500000000000000");
    assertThat(Arrays.copyOf(page.array(), 4064)).containsOnly(0);
    assertThat(RollbackDetectionCounter.ofPage(page))
        .isEqualTo(new RollbackDetectionCounter(0x0102030405060708L, 0x0102030405060707L, 5));
  }

  @Test
  void bytesThatLinuxLeavesAfterTheBitsAreNotATrace() {
    byte[] ones = new byte[4096];
    Arrays.fill(ones, (byte) 0xFF);
    assertThat(RollbackDetectionCounter.ofPage(ByteBuffer.wrap(ones)))
        .isEqualTo(RollbackDetectionCounter.NONE);
    assertThat(RollbackDetectionCounter.ofPage(ByteBuffer.allocate(4096)))
        .isEqualTo(RollbackDetectionCounter.NONE);
  }

  @ParameterizedTest
  @CsvSource({"5, 5, 0", "5, 6, 0", "5, -1, 0", "-5, -6, 0", "5, 4, 5", "5, 4, -1"})
  void impossibleValuesAreNotATrace(long number, long before, long cleared) {
    ByteBuffer page = ByteBuffer.allocate(4096);
    new RollbackDetectionCounter(number, before, cleared).encodeInto(page);
    assertThat(RollbackDetectionCounter.ofPage(page)).isEqualTo(RollbackDetectionCounter.NONE);
  }

  @ParameterizedTest
  @CsvSource({
    "1, true",
    "30464, true", // The bits end at byte 4064.
    "30465, false",
    "30720, false", // The page is full.
    "30721, true",
    "63232, true",
    "63233, false"
  })
  void existsOnlyIfThereIsRoomAfterTheBits(long chunks, boolean hasRoom) {
    assertThat(RollbackDetectionCounter.hasRoom(chunks)).isEqualTo(hasRoom);
  }

  @Test
  void aTraceIsOlderOnlyIfItLagsByMoreThanOneWrite() {
    RollbackDetectionCounter first = RollbackDetectionCounter.NONE.next(1000);
    RollbackDetectionCounter second = first.next(1);
    RollbackDetectionCounter third = second.next(1);
    assertThat(first.isOlderThan(second)).isFalse();
    assertThat(first.isOlderThan(third)).isTrue();
    assertThat(third.isOlderThan(first)).isFalse();
    assertThat(RollbackDetectionCounter.NONE.isOlderThan(third)).isFalse();
    assertThat(third.isOlderThan(RollbackDetectionCounter.NONE)).isFalse();
  }
}
