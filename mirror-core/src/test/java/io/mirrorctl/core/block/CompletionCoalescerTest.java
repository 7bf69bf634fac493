package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AioEngine.CompletionCoalescer;
import org.junit.jupiter.api.Test;

class CompletionCoalescerTest {
  private final CompletionCoalescer coalescer = new CompletionCoalescer();

  /**
   * Runs rounds with the given numbers of requests in flight and of completions that arrive
   * together, and returns the number of futile waits.
   */
  private int countFutileWaits(int rounds, int requests, int completions) {
    int waits = 0;
    for (int i = 0; i < rounds; i++) {
      int wanted = coalescer.completionsToAwait(requests);
      if (wanted > completions) {
        waits++;
      }
      coalescer.recordResult(wanted, completions);
    }
    return waits;
  }

  @Test
  void manyCompletionsAreAwaitedTogether() {
    assertThat(coalescer.completionsToAwait(1)).isEqualTo(1);
    assertThat(coalescer.completionsToAwait(2)).isEqualTo(2);
    assertThat(coalescer.completionsToAwait(32)).isEqualTo(8);
    assertThat(coalescer.completionsToAwait(1000)).isEqualTo(8);
  }

  @Test
  void aHungDiskDelaysFewCompletionsOfOthers() {
    assertThat(countFutileWaits(100_000, 40, 2)).isBetween(1, 110);
  }

  @Test
  void coalescingResumesOnceCompletionsArriveInTime() {
    int _ = countFutileWaits(100_000, 40, 2);
    int _ = countFutileWaits(20_000, 32, 8);
    coalescer.recordResult(coalescer.completionsToAwait(32), 8);
    assertThat(coalescer.completionsToAwait(32)).isEqualTo(8);
  }
}
