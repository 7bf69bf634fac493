package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Random;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class ZeroRangeScannerTest {
  private static final ByteBuffer ZEROES = ByteBuffer.allocate(8 << 20);

  @Test
  void anAllZeroBufferOfAnyLengthIsOneHole() {
    for (int length : new int[] {1, 7, 512, 4096, 5000, 1 << 20}) {
      assertThat(ZeroRangeScanner.of(ByteBuffer.allocateDirect(length)))
          .containsExactly(new NbdRequestResult.Run(0, length, true));
    }
  }

  @Test
  void aShortHoleInsideOfDataIsNotWorthAChunk() {
    ByteBuffer data = ByteBuffer.allocateDirect(64 << 10);
    data.put(0, (byte) 1).put(12 << 10, (byte) 1);
    assertThat(ZeroRangeScanner.of(data))
        .containsExactly(
            new NbdRequestResult.Run(0, 16 << 10, false),
            new NbdRequestResult.Run(16 << 10, 48 << 10, true));
  }

  @Test
  void aByteAtTheEndOfAPageMakesItData() {
    ByteBuffer data = ByteBuffer.allocateDirect(4096);
    data.put(4095, (byte) 1);
    assertThat(ZeroRangeScanner.of(data)).containsExactly(new NbdRequestResult.Run(0, 4096, false));
  }

  static LongStream seeds() {
    return Seeds.of(200);
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void runsCoverEverythingOnceAndHolesAreZero(long seed) {
    var random = new Random(seed);
    ByteBuffer data = ByteBuffer.allocateDirect(1 + random.nextInt(8 << 20));
    for (int i = random.nextInt(200); i > 0; i--) {
      data.put(random.nextInt(data.capacity()), (byte) 1);
    }
    List<NbdRequestResult.Run> runs = ZeroRangeScanner.of(data);
    assertThat(runs.size()).isLessThanOrEqualTo(ZeroRangeScanner.MAX_RUNS);
    int at = 0;
    for (NbdRequestResult.Run run : runs) {
      assertThat(run.start()).isEqualTo(at);
      assertThat(run.length()).isPositive();
      at += run.length();
      if (run.zero()) {
        assertThat(data.slice(run.start(), run.length()).mismatch(ZEROES.slice(0, run.length())))
            .as("the first byte that is not zero in %s", run)
            .isEqualTo(-1);
      }
    }
    assertThat(at).isEqualTo(data.capacity());
  }
}
