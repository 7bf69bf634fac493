package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class CachedLookupTest {
  @Test
  void aStaleResultIsNotReportedAsFresh() {
    var answer = new CompletableFuture<String>();
    var cached = new CachedLookup<>("old", answer::join, 0, Env.system());

    assertThat(cached.awaitFresh(1)).isEmpty();
    assertThat(cached.get()).isEqualTo("old");

    answer.complete("new");
    assertThat(cached.awaitFresh(TestTimeout.AFTER.toMillis())).contains("new");
  }
}
