package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapSlotImage.ChunkRange;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class BitmapResizeTest {
  private static final BitmapGeometry SMALL = new BitmapGeometry(100 * 8L + 3, 4096);
  private static final BitmapGeometry LARGE = new BitmapGeometry(31000 * 8L, 4096);

  private final FakeSlotStorage disk = new FakeSlotStorage(LARGE);

  private static SectorRange chunk(long chunk) {
    return SectorRange.ofLength(chunk * 8, 8);
  }

  @Test
  void growingKeepsBitsAndMarksTheNewChunksAndThePartialChunkForResync() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(SMALL);
    bitmap.startWrite(chunk(7));
    bitmap.resize(LARGE, false);
    assertThat(bitmap.geometry()).isEqualTo(LARGE);
    assertThat(disk.header().syncSize()).isEqualTo(LARGE.syncSizeSectors());
    assertThat(bitmap.dirtyRanges())
        .containsExactly(new ChunkRange(7, 7), new ChunkRange(100, 30999));
    assertThat(bitmap.neededChunks()).isEqualTo(30900);
    assertThat(disk.bit(7)).isTrue();
    assertThat(disk.bit(99)).isFalse();
    assertThat(disk.bit(100)).isTrue();
    assertThat(disk.bit(30999)).isTrue();
    bitmap.endWrite(chunk(7), true);
    bitmap.flushClean();
    assertThat(disk.bit(7)).isFalse();
    assertThat(bitmap.dirtyChunks()).isEqualTo(30900);
  }

  @Test
  void theHeaderRecordsTheNewSizeOnlyWhenAllNewBitsAreDurable() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(SMALL);
    bitmap.rewriteAll();
    disk.beforePersist =
        () -> {
          if (disk.header().syncSize() == SMALL.syncSizeSectors() && disk.bit(30999)) {
            throw new IOException("stop here");
          }
        };
    assertThatThrownBy(() -> bitmap.resize(LARGE, false)).hasRootCauseMessage("stop here");
    assertThat(disk.header().syncSize()).isEqualTo(SMALL.syncSizeSectors());
    disk.beforePersist = () -> {};
    bitmap.resize(LARGE, false);
    assertThat(disk.header().syncSize()).isEqualTo(LARGE.syncSizeSectors());
    assertThat(bitmap.neededChunks()).isEqualTo(30900);
  }

  @Test
  void aResizeThatFailedAtItsFirstWriteMayBeRepeated() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(SMALL);
    bitmap.rewriteAll();
    disk.beforePersist =
        () -> {
          throw new IOException("stop here");
        };
    assertThatThrownBy(() -> bitmap.resize(LARGE, false)).hasRootCauseMessage("stop here");
    disk.beforePersist = () -> {};
    bitmap.resize(LARGE, false);
    assertThat(bitmap.neededChunks()).isEqualTo(30900);
    assertThat(disk.bit(100)).isTrue();
    assertThat(disk.bit(30999)).isTrue();
  }

  @Test
  void aResizeThatFailedMayBeRolledBack() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(SMALL);
    bitmap.rewriteAll();
    bitmap.startWrite(chunk(3));
    disk.beforePersist =
        () -> {
          throw new IOException("stop here");
        };
    assertThatThrownBy(() -> bitmap.resize(LARGE, false)).hasRootCauseMessage("stop here");
    disk.beforePersist = () -> {};
    bitmap.resize(SMALL, false);
    assertThat(disk.header().syncSize()).isEqualTo(SMALL.syncSizeSectors());
    assertThat(disk.bit(3)).isTrue();
    assertThat(disk.bit(101)).isFalse();
  }

  @Test
  void shrinkingDropsChunksBeyondTheEndAndGrowingAgainMarksThemForResync() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(LARGE);
    for (long chunk : new long[] {5, 99, 101, 2050, 30900}) {
      bitmap.startWrite(chunk(chunk));
      bitmap.endWrite(chunk(chunk), false);
    }
    bitmap.resize(SMALL, false);
    assertThat(bitmap.dirtyRanges()).containsExactly(new ChunkRange(5, 5), new ChunkRange(99, 99));
    assertThat(bitmap.neededChunks()).isEqualTo(2);
    assertThat(disk.header().syncSize()).isEqualTo(SMALL.syncSizeSectors());
    assertThat(disk.bit(101)).isFalse();
    bitmap.startSync(5);
    bitmap.endSync(5, true);
    bitmap.resize(LARGE, false);
    assertThat(bitmap.dirtyRanges())
        .containsExactly(new ChunkRange(5, 5), new ChunkRange(99, 30999));
    bitmap.startWrite(chunk(30900));
    bitmap.endWrite(chunk(30900), true);
  }

  @Test
  void bitsBeyondTheNewEndAreZeroOnDisk() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(LARGE);
    bitmap.markNeeded(chunk(30790));
    bitmap.markNeeded(chunk(30900));
    bitmap.resize(new BitmapGeometry(30800 * 8L, 4096), false);
    assertThat(disk.bit(30790)).isTrue();
    assertThat(disk.bit(30900)).isFalse();
  }

  @Test
  void chunksThatAreBeingWrittenAreNotRemoved() throws IOException {
    WriteIntentBitmap bitmap = disk.bitmap(LARGE);
    bitmap.startWrite(chunk(30900));
    assertThatThrownBy(() -> bitmap.resize(SMALL, false)).isInstanceOf(IllegalStateException.class);
    assertThat(bitmap.geometry()).isEqualTo(LARGE);
    bitmap.endWrite(chunk(30900), true);
    bitmap.resize(SMALL, false);
  }

  @Test
  void theChunkSizeCannotChange() {
    WriteIntentBitmap bitmap = disk.bitmap(LARGE);
    assertThatThrownBy(() -> bitmap.resize(new BitmapGeometry(31000 * 8L, 8192), false))
        .isInstanceOf(IllegalArgumentException.class);
  }
}
