package io.mirrorctl.core.copy;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.zip.DeflaterOutputStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the encoding of batches, and fuzzes its decoder. */
class TransferBatchTest {

  private static final int BLOCK = 4096;
  private static final long SIZE = 1 << 20;

  private final SplittableRandom random = new SplittableRandom(1);

  private byte[] data(boolean isCompressible) {
    byte[] data = new byte[16 * BLOCK];
    random.nextBytes(data);
    Arrays.fill(data, isCompressible ? 100 : data.length, data.length, (byte) 7);
    return data;
  }

  private static byte[] batchOf(byte[] data) throws IOException {
    List<byte[]> batches = new ArrayList<>();
    var writer = new TransferBatch.Writer(batches::add, Long.MAX_VALUE);
    writer.zeroes(0, BLOCK);
    BlockChecksums checksums =
        BlockChecksums.of(ChecksumKind.COMBINED, 2 * BLOCK, ByteBuffer.wrap(data));
    writer.data(2 * BLOCK, ByteBuffer.wrap(data), checksums);
    writer.flush();
    return Iterables.getOnlyElement(batches);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aDamagedBatchYieldsOnlyOriginalDataInOrderOrAnError(boolean isCompressible)
      throws IOException {
    byte[] data = data(isCompressible);
    byte[] valid = batchOf(data);
    assertThat(valid.length < data.length).isEqualTo(isCompressible);
    assertThat(TransferBatch.decode(valid, 0, SIZE))
        .containsExactly(
            new TransferBatch.Zeroes(0, BLOCK),
            new TransferBatch.Data(2 * BLOCK, ByteBuffer.wrap(data)));

    for (int round = 0; round < 3000; round++) {
      byte[] bytes =
          Arrays.copyOf(valid, round % 4 == 0 ? random.nextInt(1, valid.length + 9) : valid.length);
      bytes[random.nextInt(Math.min(bytes.length, round % 2 == 0 ? bytes.length : 100))] =
          (byte) random.nextInt();
      try {
        long position = 0;
        for (TransferBatch.Entry entry : TransferBatch.decode(bytes, 0, SIZE)) {
          assertThat(entry.offset()).isBetween(position, SIZE - entry.length());
          position = entry.offset() + entry.length();
          if (entry instanceof TransferBatch.Data(long _, ByteBuffer found)) {
            assertThat(found).isEqualTo(ByteBuffer.wrap(data, 0, found.remaining()));
          }
        }
      } catch (IOException e) {
        assertThat(e).hasMessageStartingWith("the source has sent");
      }
    }
  }

  @Test
  void entriesOutsideTheTurnAreRefused() throws IOException {
    byte[] valid = batchOf(data(false));

    assertThatThrownBy(() -> TransferBatch.decode(valid, BLOCK, SIZE))
        .hasMessageContaining("out of place");
    assertThatThrownBy(() -> TransferBatch.decode(valid, 0, 17 * BLOCK))
        .hasMessageContaining("out of place");
  }

  @Test
  void decompressionIsBounded() throws IOException {
    var bomb = new ByteArrayOutputStream();
    bomb.write(1);
    try (var out = new DeflaterOutputStream(bomb)) {
      out.write(new byte[TransferBatch.MAX_BYTES + 1]);
    }

    assertThatThrownBy(() -> TransferBatch.decode(bomb.toByteArray(), 0, SIZE))
        .hasMessageContaining("too long");
  }
}
