package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class PartialWriteLockTest {
  private final PartialWriteLock lock = new PartialWriteLock(4096);

  @Test
  void wholeBlocksExcludeOnlyNearbyPartialWrites() {
    try (var first = lock.tryAcquire(0, 4096);
        var second = lock.tryAcquire(4096, 4 << 20)) {
      assertThat(first).isNotNull();
      assertThat(second).isNotNull();
      assertThat(lock.tryAcquire(5 << 20, 512)).isNull();
      assertThat(lock.tryAcquire(6 << 20, 512)).isNotNull();
    }
    assertThat(lock.tryAcquire(5 << 20, 512)).isNotNull();
  }

  @Test
  void aPartialWriteExcludesOnlyNearbyAsynchronousWritesOfWholeBlocks() {
    try (var _ = lock.acquire(512, 4096);
        var _ = lock.acquire(8192, 4096);
        var partial = lock.tryAcquire(0, 512)) {
      assertThat(partial).isNotNull();
      assertThat(lock.tryAcquire(60 << 10, 4096)).isNull();
      assertThat(lock.tryAcquire(2 << 20, 4096)).isNotNull();
    }
    assertThat(lock.tryAcquire(60 << 10, 4096)).isNotNull();
  }
}
