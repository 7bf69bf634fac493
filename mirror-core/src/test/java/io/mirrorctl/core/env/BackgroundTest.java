package io.mirrorctl.core.env;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class BackgroundTest {
  private final Logger log = (Logger) LoggerFactory.getLogger(BackgroundTasks.class);
  private final ListAppender<ILoggingEvent> events = new ListAppender<>();

  @BeforeEach
  void listen() {
    events.start();
    log.addAppender(events);
    log.setAdditive(false);
  }

  @AfterEach
  void stopListening() {
    log.detachAppender(events);
    log.setAdditive(true);
  }

  @Test
  void aFailedCallbackIsLoggedButAFailedStageIsNot() {
    CompletableFuture<String> failed = CompletableFuture.failedFuture(new Exception("stage"));

    BackgroundTasks.onSuccess(failed, _ -> fail("must not run"));
    BackgroundTasks.onSuccess(CompletableFuture.completedFuture("first"), BackgroundTest::fail);
    BackgroundTasks.onCompletion(failed, (_, cause) -> fail("after " + cause.getMessage()));

    assertThat(logged())
        .containsSequence("first", "after stage")
        .doesNotContain("stage", "must not run");
  }

  @Test
  void aPeriodicTaskRunsAgainAfterItsFailureIsLogged() {
    var runs = new AtomicInteger();
    try (var timer = new FailureReportingTimer(Thread.ofPlatform().factory())) {
      Runnable failsOnce =
          () -> {
            if (runs.incrementAndGet() == 1) {
              fail("first run");
            }
          };
      var _ = timer.scheduleAtFixedRate(failsOnce, 0, 1, TimeUnit.MILLISECONDS);

      await().until(() -> runs.get() > 1);
    }
    assertThat(logged()).contains("first run");
  }

  private static void fail(String message) {
    throw new IllegalStateException(message);
  }

  private List<String> logged() {
    return List.copyOf(events.list).stream()
        .map(event -> event.getThrowableProxy().getMessage())
        .toList();
  }
}
