package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.atomic.AtomicLong;
import org.assertj.core.data.Percentage;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ClientThrottleTest {
  private final AtomicLong nanos = new AtomicLong();
  private final AtomicLong busyNanos = new AtomicLong();
  private final AtomicLong sleptNanos = new AtomicLong();
  private double otherLoad;
  private final SyncSpeedLimiter limiter =
      new SyncSpeedLimiter(env(), new ClientLoad(busyNanos::get, () -> otherLoad), sleptNanos::get);

  private Env env() {
    Env system = Env.system();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer());
  }

  private void copy(int seconds, long bytesPerSecond) {
    for (int i = 0; i < seconds; i++) {
      nanos.addAndGet(1_000_000_000);
      long _ = limiter.pauseNanosAfter(bytesPerSecond, SyncSpeed.DEFAULT);
    }
  }

  /**
   * Returns the MiB/s of a minute on disks of 200 MiB/s. Short pauses are skipped, as in a cluster.
   */
  private double rateBeside(double load, SyncSpeed limits) {
    long end = nanos.get() + 60_000_000_000L;
    int steps = 0;
    for (; nanos.get() < end; steps++) {
      pass(5_000_000, load);
      long pause = limiter.pauseNanosAfter(1 << 20, limits);
      if (pause >= ResyncWindowAnnouncer.Clustered.MIN_PAUSE_NANOS) {
        pass(pause, load);
        sleptNanos.addAndGet(pause);
      }
    }
    return steps / 60.0;
  }

  private void pass(long time, double load) {
    nanos.addAndGet(time);
    busyNanos.addAndGet((long) (time * load));
  }

  @ParameterizedTest
  @CsvSource({
    // The load of local and other clients, and the minimum, maximum and expected MiB/s.
    "0, 0, 10, 0, 200",
    "0.4, 0.4, 10, 0, 200",
    "0.7, 0, 10, 0, 100",
    "1, 0, 10, 0, 20",
    "0, 1, 10, 0, 20",
    "1, 1, 150, 0, 150",
    "0.1, 0, 10, 50, 50",
    "1, 0, 10, 15, 15",
    "1, 0, 10, 2, 2"
  })
  void anActionUsesWhatClientsLeaveWithinItsLimits(
      double local, double other, long min, long max, double expected) {
    otherLoad = other;
    assertThat(rateBeside(local, new SyncSpeed(min << 20, max << 20)))
        .isCloseTo(expected, Percentage.withPercentage(2));
  }

  @Test
  void theRateFollowsAChangingLoad() {
    assertThat(rateBeside(0, SyncSpeed.DEFAULT)).isGreaterThan(195);
    assertThat(rateBeside(1, SyncSpeed.DEFAULT)).isLessThan(25);
    assertThat(rateBeside(0, SyncSpeed.DEFAULT)).isGreaterThan(195);
  }

  @Test
  void theSpeedIsAveragedOverSeveralSeconds() {
    for (int i = 0;
        i < 30;
        i++) { // The speed alternates, as it does on disks that have other work.
      copy(1, 1 << 20);
      copy(1, 9 << 20);
    }
    assertThat(limiter.bytesPerSecond()).isCloseTo(5 << 20, Percentage.withPercentage(10));
    copy(100, 20 << 20);
    assertThat(limiter.bytesPerSecond()).isCloseTo(20 << 20, Percentage.withPercentage(5));
  }

  @Test
  void earlierCopyingCausesNoPauseWhenTheSpeedIsRaised() {
    long second = 1_000_000_000;
    assertThat(limiter.pauseNanosAfter(1 << 20, new SyncSpeed(1 << 10, 1 << 10)))
        .isEqualTo(1024 * second);
    assertThat(limiter.pauseNanosAfter(1 << 20, new SyncSpeed(1 << 20, 1 << 20))).isEqualTo(second);
  }
}
