package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.Closeable;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class PoolActivityTest {
  private long millis;
  private long requests;
  private final PoolActivity activity = new PoolActivity(() -> millis, () -> requests);

  private boolean isHungAfter(int seconds, int requestsPerSecond) {
    boolean hung = false;
    for (int i = 0; i < seconds; i++) {
      millis += 1000;
      requests += requestsPerSecond;
      hung = activity.isHung();
    }
    return hung;
  }

  @Test
  void aPoolHangsOnlyWhileAnOperationWaitsForASilentDisk() throws IOException {
    assertThat(isHungAfter(100, 0)).isFalse();
    try (Closeable _ = activity.begin()) {
      assertThat(isHungAfter(100, 1)).isFalse();
      assertThat(isHungAfter(19, 0)).isFalse();
      assertThat(isHungAfter(1, 0)).isTrue();
      assertThat(isHungAfter(1, 1)).isFalse();
      assertThat(isHungAfter(20, 0)).isTrue();
    }
    assertThat(activity.isHung()).isFalse();
    try (Closeable _ = activity.begin()) {
      assertThat(isHungAfter(19, 0)).isFalse();
    }
  }
}
