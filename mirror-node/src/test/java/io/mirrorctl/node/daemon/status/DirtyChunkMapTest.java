package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.BitmapSlotImage.ChunkRange;
import java.util.List;
import org.junit.jupiter.api.Test;

class DirtyChunkMapTest {
  @Test
  void eachChunkOfASmallArrayHasACell() {
    assertThat(DirtyChunkMap.cells(5, List.of(new ChunkRange(0, 0), new ChunkRange(3, 4))))
        .isEqualTo("90099");
  }

  @Test
  void aSingleDirtyChunkIsVisibleInASharedCell() {
    long chunks = 1_000_003;

    assertThat(DirtyChunkMap.cells(chunks, List.of(new ChunkRange(0, chunks - 1))))
        .isEqualTo("9".repeat(120));
    assertThat(DirtyChunkMap.cells(chunks, List.of(new ChunkRange(chunks - 1, chunks - 1))))
        .isEqualTo("0".repeat(119) + "1");
    assertThat(DirtyChunkMap.cells(chunks, List.of(new ChunkRange(chunks / 2, chunks - 1))))
        .matches("0{60}[5-9]?9{59,60}|0{59}[1-9]9{60}");
  }
}
