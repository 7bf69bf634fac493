package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AioEngine.CompletionCoalescer;
import org.junit.jupiter.api.Test;

class CompletionCoalescerTest {
  private final CompletionCoalescer together = new CompletionCoalescer();

  /**
   * Runs rounds with the given numbers of requests in flight and of completions that arrive
   * together, and returns the number of futile waits.
   */
  private int inVain(int rounds, int requests, int coming) {
    int waits = 0;
    for (int i = 0; i < rounds; i++) {
      int wanted = together.completionsToAwait(requests);
      if (wanted > coming) {
        waits++;
      }
      together.recordResult(wanted, coming);
    }
    return waits;
  }

  @Test
  void manyCompletionsAreAwaitedTogether() {
    assertThat(together.completionsToAwait(1)).isEqualTo(1);
    assertThat(together.completionsToAwait(2)).isEqualTo(2);
    assertThat(together.completionsToAwait(32)).isEqualTo(8);
    assertThat(together.completionsToAwait(1000)).isEqualTo(8);
  }

  @Test
  void aHungDiskDelaysFewCompletionsOfOthers() {
    assertThat(inVain(100_000, 40, 2)).isBetween(1, 110);
  }

  @Test
  void coalescingResumesOnceCompletionsArriveInTime() {
    int _ = inVain(100_000, 40, 2);
    int _ = inVain(20_000, 32, 8);
    together.recordResult(together.completionsToAwait(32), 8);
    assertThat(together.completionsToAwait(32)).isEqualTo(8);
  }
}
