package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class BurstTest {
  private final List<String> told = new ArrayList<>();

  /**
   * Otherwise, the thread that reports completions would die, and no later request would complete.
   */
  @Test
  void aTaskThatThrowsKeepsNobodyFromGoingOn() {
    Burst.of(() -> {
      Burst.afterwards(() -> {
        throw new IllegalStateException("planted");
      });
      Burst.afterwards(() -> told.add("other"));
    });
    Burst.of(() -> Burst.afterwards(() -> told.add("next")));
    assertThat(told).containsExactly("other", "next");
  }
}
