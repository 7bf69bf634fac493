package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.BlockDevice.Extent;
import java.util.List;
import org.junit.jupiter.api.Test;

class BlockStatusDescriptorsTest {
  private static final Extent DATA_4K = new Extent(4096, false, false);
  private static final Extent HOLE_4K = new Extent(4096, true, true);

  private static List<Long> of(long length, int block, int most, Extent... extents) {
    return BlockStatusDescriptors.of(List.of(extents), length, block, most).asList();
  }

  @Test
  void statesBecomeFlags() {
    assertThat(
            of(
                1 << 20,
                512,
                9,
                DATA_4K,
                HOLE_4K,
                new Extent(512, false, true),
                new Extent(1024, true, false)))
        .containsExactly(4096L, 0L, 4096L, 3L, 512L, 2L, 1024L, 1L);
  }

  @Test
  void adjacentExtentsWithTheSameStateAreMerged() {
    assertThat(of(1 << 20, 512, 9, DATA_4K, DATA_4K, HOLE_4K, HOLE_4K, HOLE_4K))
        .containsExactly(8192L, 0L, 12288L, 3L);
  }

  @Test
  void nothingBeyondTheRequestIsDescribed() {
    assertThat(of(4608, 512, 9, DATA_4K, HOLE_4K, DATA_4K)).containsExactly(4096L, 0L, 512L, 3L);
    assertThat(of(0xfffffe00L, 512, 9, new Extent(1L << 40, true, true)))
        .containsExactly(0xfffffe00L, 3L);
  }

  @Test
  void aBlockOfTwoStatesCountsAsData() {
    assertThat(
            of(
                16384,
                4096,
                9,
                new Extent(4096 + 512, true, true),
                new Extent(512, false, false),
                new Extent(11264, true, true)))
        .containsExactly(4096L, 3L, 4096L, 0L, 8192L, 3L);
    assertThat(of(8192, 4096, 9, new Extent(6144, true, true), new Extent(2048, true, true)))
        .containsExactly(4096L, 3L, 4096L, 0L);
    assertThat(of(8192, 4096, 9, new Extent(100, true, true))).containsExactly(4096L, 0L);
  }

  @Test
  void theNumberOfDescriptorsIsLimited() {
    assertThat(of(1 << 20, 512, 1, DATA_4K, DATA_4K, HOLE_4K)).containsExactly(8192L, 0L);
    assertThat(of(1 << 20, 512, 2, DATA_4K, HOLE_4K, DATA_4K))
        .containsExactly(4096L, 0L, 4096L, 3L);
  }
}
