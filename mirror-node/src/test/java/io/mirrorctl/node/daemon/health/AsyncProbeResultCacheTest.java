package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class AsyncProbeResultCacheTest {
  private static AsyncProbeResultCache<String> cache(Duration interval, Await.Task<String> query) {
    return new AsyncProbeResultCache<>("the test", "old", interval, query, Env.system());
  }

  @Test
  void aStaleResultIsNotReportedAsFresh() {
    var answer = new CompletableFuture<String>();
    var cached = cache(Duration.ZERO, answer::join);

    assertThat(cached.awaitFresh(Duration.ofMillis(1))).isEmpty();
    assertThat(cached.freshOrLatest()).isEqualTo("old");
    assertThat(cached.refresh()).isSameAs(cached.refresh());

    answer.complete("new");
    assertThat(cached.awaitFresh(TestTimeout.AFTER)).contains("new");
  }

  @Test
  void aFailedQueryKeepsThePreviousResultWithoutReportingItAsFresh() {
    var cached =
        cache(
            Duration.ZERO,
            () -> {
              throw new IOException("unreachable");
            });

    assertThat(cached.awaitFresh(TestTimeout.AFTER)).isEmpty();
    assertThat(cached.latest()).isEqualTo("old");
  }

  @Test
  void theQueryRunsOncePerInterval() {
    var runs = new AtomicInteger();
    var cached = cache(Duration.ofDays(1), () -> "run " + runs.incrementAndGet());

    assertThat(cached.awaitFresh(TestTimeout.AFTER)).contains("run 1");
    assertThat(cached.awaitFresh(TestTimeout.AFTER)).contains("run 1");
  }
}
