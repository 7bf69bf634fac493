package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class SyncSpeedTest {
  @Test
  void theMaximumAppliesEvenIfTheMinimumIsHigher() {
    var slow = new SyncSpeed(SyncSpeed.DEFAULT.minBytesPerSecond(), 1000);

    assertThat(slow.limit(true)).isEqualTo(1000);
    assertThat(slow.limit(false)).isEqualTo(1000);
  }

  @Test
  void withActiveClientsOnlyTheMinimumIsMaintained() {
    assertThat(new SyncSpeed(1000, 5000).limit(true)).isEqualTo(1000);
    assertThat(new SyncSpeed(1000, 0).limit(true)).isEqualTo(1000);
    assertThat(new SyncSpeed(1000, 0).limit(false)).isZero();
  }
}
