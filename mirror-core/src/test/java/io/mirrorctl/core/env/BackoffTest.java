package io.mirrorctl.core.env;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.random.RandomGenerator;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class BackoffTest {
  private final Backoff backoff = new Backoff(Duration.ofMillis(50), Duration.ofMillis(300));

  @Test
  void delaysDoubleUpToTheLimit() {
    assertThat(Stream.iterate(Duration.ZERO, backoff::after).limit(6).map(Duration::toMillis))
        .containsExactly(0L, 50L, 100L, 200L, 300L, 300L);
  }

  @Test
  void aDelayFromAnotherBackoffIsLimitedToo() {
    assertThat(backoff.after(Duration.ofMinutes(1))).isEqualTo(backoff.max());
  }

  @Test
  void jitterCoversTheUpperHalfOfTheDelay() {
    RandomGenerator random = Env.seeded(1);

    assertThat(
            Stream.generate(() -> Backoff.withJitter(Duration.ofMillis(4), random).toMillis())
                .limit(100))
        .containsOnly(2L, 3L, 4L);
    assertThat(Backoff.withJitter(Duration.ZERO, random)).isZero();
  }
}
