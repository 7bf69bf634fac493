package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.blocks;
import static io.mirrorctl.core.array.ChecksumBench.check;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests blocks whose checksum cannot be computed from a write alone, on an array that is not
 * shared.
 */
@ExtendWith(SuppressLogging.class)
class PartialBlocksTest {
  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.INTERNAL);
  private final MirrorArray array = ChecksumBench.assemble(disks);

  PartialBlocksTest() throws IOException {}

  private void writeOneSector() throws IOException {
    array.device().write(BLOCK_BYTES + 512, ArrayRig.filled(1, 512), WriteOption.NONE);
  }

  private long coveredBlocks() {
    return array.checksums().status().orElseThrow().coveredBytes() / BLOCK_BYTES;
  }

  private void assertCovered() {
    assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
  }

  @Test
  void aPartlyWrittenBlockHasNoChecksumUntilItIsRecomputed() throws IOException {
    write(array, 0, 1);
    writeOneSector();
    array.clearIdleBits();
    store(array);
    assertThat(coveredBlocks()).isEqualTo(BLOCKS - 1);
    assertThat(array.checksums().work().nextRangeToCompute(0, 1)).contains(blocks(1, 1));
    computeChecksums(array);
    assertThat(coveredBlocks()).isEqualTo(BLOCKS);
    assertCovered();
  }

  @Test
  void aStopComputesTheChecksumOfAPartlyWrittenBlock() throws IOException {
    writeOneSector();
    array.close();
    assertCovered();
  }

  @Test
  void aBlockThatAnEarlierReleaseLeftWithoutAChecksumIsFound() throws IOException {
    ChecksumStorage storage =
        ArrayInternals.of(array).checksums().subsystem().orElseThrow().storage();
    Page page = storage.readPages(0, 1).getFirst().newest();
    storage.writePages(
        0,
        List.of(
            new Page(
                page.number() + 1,
                ImmutableIntArray.of(page.value(0), 0, page.value(2)),
                page.combined())),
        _ -> true);
    store(array);
    assertThat(coveredBlocks()).isEqualTo(BLOCKS - 1);
    computeChecksums(array);
    assertCovered();
  }

  @Test
  void aBufferThatChangesDuringItsWriteIsNotReportedAsCorrupt() throws IOException {
    ByteBuffer buffer = ByteBuffer.allocate(BLOCK_BYTES);
    disks.forEach(disk -> disk.setHook(_ -> buffer.putInt(0, buffer.getInt(0) + 1)));
    array.device().write(0, buffer.duplicate(), WriteOption.NONE);
    assertThat(check(array, new Correction.Off())).isEmpty();
    array.close();
    assertCovered();
  }
}
