package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapSlotImage.ChunkRange;
import java.io.IOException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests bits that are set ahead of sequential writes. In these tests, page writes complete
 * immediately.
 */
class SequentialWritePredictorTest {
  private static final long MIB = 1 << 20;
  private static final int CHUNKS = 1000;

  private BitmapGeometry geometry;
  private FakeSlotStorage disk;
  private WriteIntentBitmap bitmap;

  /** The number of writes that would have had to wait. */
  private int waits;

  private void open(long chunkBytes) {
    geometry = new BitmapGeometry(CHUNKS * chunkBytes / SectorRange.SECTOR_BYTES, chunkBytes);
    disk = new FakeSlotStorage(geometry);
    Env real = Env.system();
    var env = new Env(real.ticker(), real.wallClock(), real.random(), Runnable::run, real.timer());
    bitmap = new WriteIntentBitmap(geometry, FakeSlotStorage.headerOf(geometry), disk, env);
  }

  private void write(long chunk) throws IOException {
    SectorRange range = geometry.chunkRange(chunk);
    if (!bitmap.tryStartWrite(range)) {
      waits++;
      bitmap.startWrite(range);
    }
    assertThat(disk.bit(chunk)).as("bit of chunk %s on disk", chunk).isTrue();
    bitmap.endWrite(range, true);
  }

  private void writeAll(long first, long end) throws IOException {
    for (long chunk = first; chunk < end; chunk++) {
      write(chunk);
    }
  }

  /**
   * The first chunk has no predecessor, and the writes are not known to be sequential until the
   * second chunk is written.
   */
  @ParameterizedTest
  @CsvSource({"1, 40", "4, 140", "16, 500", "64, 1000"})
  void aSequentialWriterWaitsTwice(int chunkMib, int maxPageWrites) throws IOException {
    open(chunkMib * MIB);
    writeAll(0, CHUNKS);
    assertThat(waits).isEqualTo(2);
    assertThat(disk.writes.get()).isLessThanOrEqualTo(maxPageWrites);
  }

  @Test
  void noMoreIsSetAheadThanWasWrittenAndNoMoreThan64MiB() throws IOException {
    open(MIB);
    for (int written = 1; written < 500; written++) {
      write(written - 1L);
      assertThat(bitmap.dirtyChunks() - written).isBetween(0L, Math.min(written, 64L));
    }
  }

  @Test
  void nothingIsSetAheadIfAChunkExceedsTheLookaheadLimit() throws IOException {
    open(128 * MIB);
    writeAll(0, 10);
    assertThat(bitmap.dirtyChunks()).isEqualTo(10);
  }

  @Test
  void nothingIsSetAheadOfWritesWithGapsBetweenThem() throws IOException {
    open(MIB);
    for (int chunk = 0; chunk < CHUNKS; chunk += 2) {
      write(chunk);
    }
    assertThat(bitmap.dirtyChunks()).isEqualTo(CHUNKS / 2);
  }

  @Test
  void aJumpToTheEndOfTheBitsSetAheadIsNotSequential() throws IOException {
    open(MIB);
    writeAll(0, 100);
    long end = bitmap.dirtyChunks();
    write(end - 1);
    write(end + 1);
    assertThat(bitmap.dirtyRanges())
        .containsExactly(new ChunkRange(0, end - 1), new ChunkRange(end + 1, end + 1));
  }

  @Test
  void nothingIsSetBeyondTheLastChunk() throws IOException {
    open(MIB);
    writeAll(CHUNKS - 5, CHUNKS);
    assertThat(bitmap.dirtyChunks()).isEqualTo(5);
  }

  @Test
  void theNextSweepClearsUnreachedChunksAndTheFollowingSweepClearsTheRest() throws IOException {
    open(MIB);
    writeAll(0, 100);
    assertThat(disk.bit(100)).isTrue();
    bitmap.sweep();
    assertThat(bitmap.dirtyRanges()).containsExactly(new ChunkRange(0, 99));
    assertThat(disk.bit(100)).isFalse();
    bitmap.sweep();
    assertThat(bitmap.dirtyChunks()).isZero();
  }

  @Test
  void nothingIsSetAheadOfChunksThatAreMarked() throws IOException {
    open(MIB);
    write(0);
    bitmap.markNeeded(geometry.chunkRange(1));
    assertThat(bitmap.dirtyChunks()).isEqualTo(2);
  }

  @Test
  void aFailedPageWriteWithoutWaitersIsRetriedForTheFirstWaiter() throws IOException {
    open(MIB);
    writeAll(0, 2);
    disk.beforePersist =
        () -> {
          throw new IOException("no page is written now");
        };
    write(2); // This sets more bits ahead, and no writer needs the result.
    disk.beforePersist = () -> {};
    waits = 0;
    write(3);
    assertThat(waits).isEqualTo(1);
  }
}
