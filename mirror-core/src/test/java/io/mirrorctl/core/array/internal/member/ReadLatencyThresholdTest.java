package io.mirrorctl.core.array.internal.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.internal.member.DiskWatchdog.ReadLatencyEstimator;
import java.util.SplittableRandom;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class ReadLatencyThresholdTest {
  private static final long MILLI = TimeUnit.MILLISECONDS.toNanos(1);
  private final ReadLatencyEstimator times = new ReadLatencyEstimator();

  private void recordReads(long shortest, long longest) {
    var random = new SplittableRandom(1);
    for (int i = 0; i < 20_000; i++) {
      times.addSample(random.nextLong(shortest, longest));
    }
  }

  @Test
  void theLatenessThresholdFollowsTheUsualLatency() {
    recordReads(20 * MILLI, 100 * MILLI);
    assertThat(times.lateThresholdNanos(0)).isBetween(600 * MILLI, 1000 * MILLI);
  }

  @Test
  void aBriefDelayOfAFastDiskIsNotLateAndTheWaitForASlowDiskIsBounded() {
    recordReads(MILLI / 100, MILLI);
    assertThat(times.lateThresholdNanos(0)).isBetween(190 * MILLI, 200 * MILLI);
    recordReads(1000 * MILLI, 9000 * MILLI);
    assertThat(times.lateThresholdNanos(0)).isBetween(1900 * MILLI, 2000 * MILLI);
  }

  @Test
  void aLongReadHasMoreTime() {
    assertThat(times.lateThresholdNanos(32 << 20))
        .isGreaterThan(times.lateThresholdNanos(0) + 8000 * MILLI);
  }
}
