package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.GiveUp;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class GlanceTest {
  @Test
  void anOldAnswerIsNotPassedOffAsFresh() {
    var answer = new CompletableFuture<String>();
    var glance = new Glance<>("old", answer::join, 0, Env.system());

    assertThat(glance.fresh(1)).isEmpty();
    assertThat(glance.get()).isEqualTo("old");

    answer.complete("new");
    assertThat(glance.fresh(GiveUp.AFTER.toMillis())).contains("new");
  }
}
