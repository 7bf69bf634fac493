package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class SyncSpeedTest {
  @Test
  void theMaximumAppliesEvenIfTheMinimumIsHigher() {
    var slow = new SyncSpeed(SyncSpeed.DEFAULT.minBytesPerSecond(), 1000);

    assertThat(slow.clampNanos(1000, 0)).isEqualTo(1_000_000_000);
    assertThat(slow.clampNanos(1000, 5e9)).isEqualTo(1_000_000_000);
  }

  @Test
  void aTransferTakesTheWantedTimeWithinTheLimits() {
    var speed = new SyncSpeed(1000, 5000);
    assertThat(speed.clampNanos(1000, 5e9)).isEqualTo(1_000_000_000);
    assertThat(speed.clampNanos(1000, 5e8)).isEqualTo(500_000_000);
    assertThat(speed.clampNanos(1000, 0)).isEqualTo(200_000_000);
    assertThat(new SyncSpeed(1000, 0).clampNanos(1000, 0)).isZero();
  }
}
