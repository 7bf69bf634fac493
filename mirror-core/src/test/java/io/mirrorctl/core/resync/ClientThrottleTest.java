package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.atomic.AtomicLong;
import org.assertj.core.data.Percentage;
import org.junit.jupiter.api.Test;

class ClientThrottleTest {
  private final AtomicLong nanos = new AtomicLong();
  private final SyncSpeedLimiter limiter = new SyncSpeedLimiter(env(), () -> 0);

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
