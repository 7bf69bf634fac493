package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.net.PeerSocket.BusyPollPolicy;
import org.junit.jupiter.api.Test;

class PollingTest {
  private final BusyPollPolicy polling = new BusyPollPolicy();

  /** Simulates reads for which no data arrives in time, and returns how many of them polled. */
  private int countUnsuccessfulPolls(int reads) {
    int polled = 0;
    for (int i = 0; i < reads; i++) {
      if (polling.isWorthwhile()) {
        polled++;
        polling.recordResult(false);
      }
    }
    return polled;
  }

  @Test
  void aSlowClientIsRarelyPolled() {
    assertThat(countUnsuccessfulPolls(100_000)).isBetween(50, 120);
  }

  @Test
  void pollingResumesWhenAClientBecomesFast() {
    int _ = countUnsuccessfulPolls(100_000);
    int left = 0;
    while (!polling.isWorthwhile()) {
      left++;
    }
    assertThat(left).isLessThan(1100);
    polling.recordResult(true);
    assertThat(polling.isWorthwhile()).isTrue();
  }

  @Test
  void oneSlowRequestChangesLittle() {
    polling.recordResult(true);
    polling.recordResult(false);
    assertThat(polling.isWorthwhile()).isFalse();
    assertThat(polling.isWorthwhile()).isTrue();
  }
}
