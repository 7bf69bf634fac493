package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class HeapTrimmerTest {
  private long heapMib = 64;
  private long neededMib = 64;
  private int collections;
  private final HeapTrimmer trimmer =
      new HeapTrimmer(
          () -> heapMib << 20,
          () -> {
            collections++;
            heapMib = neededMib;
          });

  private void run(int intervals, long growthMib) {
    for (int i = 0; i < intervals; i++) {
      heapMib += growthMib;
      trimmer.poll();
      assertThat(heapMib).isLessThan(2 * 150);
    }
  }

  @Test
  void aSteadyHeapIsNeverCollected() {
    run(1, 8);
    run(1000, 0);
    assertThat(collections).isZero();
  }

  @Test
  void garbageIsBoundedAndMemoryReturnsAfterABurst() {
    neededMib = 150;
    run(100, 10);
    assertThat(collections).isEqualTo(7);

    neededMib = 64;
    run(HeapTrimmer.QUIET_INTERVALS, 0);
    assertThat(heapMib).isEqualTo(64);
    run(1000, 0);
    assertThat(collections).isEqualTo(8);
  }

  @Test
  void memoryReturnsAfterABurstThatOutlastsItsGrowth() {
    neededMib = 120;
    run(1, 56);
    run(1000, 0);
    assertThat(collections).isEqualTo(6);

    neededMib = 64;
    run(1000, 0);
    assertThat(heapMib).isEqualTo(64);
    run(5000, 0);
    assertThat(collections).isEqualTo(7);
  }
}
