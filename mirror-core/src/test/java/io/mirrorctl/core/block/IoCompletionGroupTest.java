package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class IoCompletionGroupTest {
  private final List<String> completedTasks = new ArrayList<>();

  /**
   * Otherwise, the thread that reports completions would die, and no later request would complete.
   */
  @Test
  void aTaskThatThrowsDoesNotStopOtherTasks() {
    IoCompletionGroup.deliver(() -> {
      IoCompletionGroup.defer(() -> {
        throw new IllegalStateException("planted");
      });
      IoCompletionGroup.defer(() -> completedTasks.add("other"));
    });
    IoCompletionGroup.deliver(() -> IoCompletionGroup.defer(() -> completedTasks.add("next")));
    assertThat(completedTasks).containsExactly("other", "next");
  }
}
