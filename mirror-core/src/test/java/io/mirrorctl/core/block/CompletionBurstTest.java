package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class CompletionBurstTest {
  private final List<String> told = new ArrayList<>();

  /**
   * Otherwise, the thread that reports completions would die, and no later request would complete.
   */
  @Test
  void aTaskThatThrowsDoesNotStopOtherTasks() {
    CompletionBurst.of(() -> {
      CompletionBurst.afterwards(() -> {
        throw new IllegalStateException("planted");
      });
      CompletionBurst.afterwards(() -> told.add("other"));
    });
    CompletionBurst.of(() -> CompletionBurst.afterwards(() -> told.add("next")));
    assertThat(told).containsExactly("other", "next");
  }
}
