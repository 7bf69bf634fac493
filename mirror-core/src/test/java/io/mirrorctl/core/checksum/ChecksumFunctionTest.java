package io.mirrorctl.core.checksum;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.ChecksumKind;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;
import java.util.zip.Checksum;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ChecksumFunctionTest {
  private static int combined(byte[] block) {
    return ChecksumFunction.valueOf(ChecksumKind.COMBINED, ByteBuffer.wrap(block));
  }

  @Test
  void theValuesAreThoseOfTheFormat() {
    byte[] block = Arrays.copyOf(new byte[] {1}, 4096);
    int crc32c = ChecksumFunction.valueOf(ChecksumKind.CRC32C, ByteBuffer.wrap(block));

    assertThat(List.of(crc32c, combined(block), combined(new byte[4096])))
        .containsExactly(0x5a5cf7d7, 0x00845efb, 0x98f94189);
  }

  @ParameterizedTest
  @ValueSource(ints = {32, 256, 512, 1024, 4096})
  void noEmbeddedCrcHidesAChange(int recordBytes) {
    for (Checksum crc : List.of(new CRC32C(), new CRC32())) {
      int value = combined(SealedBlocks.of(0, recordBytes, crc));

      assertThat(
              IntStream.range(0, 100)
                  .filter(seed ->
                      ChecksumFunction.matches(
                          value, ByteBuffer.wrap(SealedBlocks.of(seed, recordBytes, crc)))))
          .containsExactly(0);
    }
  }

  /** The function is linear, so two flipped bits could cancel only if they had the same effect. */
  @Test
  void everyErrorOfOneOrTwoBitsChangesTheValue() {
    byte[] block = new byte[4096];
    Set<Integer> values = new HashSet<>(Set.of(combined(block)));
    for (int bit = 0; bit < 8 * block.length; bit++) {
      block[bit / 8] = (byte) (1 << (bit % 8));
      values.add(combined(block));
      block[bit / 8] = 0;
    }

    assertThat(values).hasSize(1 + 8 * block.length);
  }
}
