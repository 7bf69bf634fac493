package io.mirrorctl.core.env;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;

class FailureReportingTimerTest {
  @Test
  void reportsAFailedTaskAndRunsTheNextOne() throws Exception {
    List<Throwable> reported = new CopyOnWriteArrayList<>();
    var failure = new IllegalStateException("broken");
    try (var timer =
        new FailureReportingTimer(
            Thread.ofPlatform().uncaughtExceptionHandler((_, e) -> reported.add(e)).factory())) {
      timer.execute(() -> {
        throw failure;
      });
      assertThat(timer.submit(() -> "next").get()).isEqualTo("next");
    }
    assertThat(reported).containsExactly(failure);
  }
}
