package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class PipeliningDetectorTest {

  private final PipeliningDetector detector = new PipeliningDetector();

  private boolean lone(boolean wasReady) {
    return detector.expectMore(0, false, wasReady);
  }

  private void settle() {
    for (int i = 0; i < 100; i++) {
      lone(false);
    }
    assertThat(lone(false)).isFalse();
  }

  @Test
  void aNewClientIsExpectedToSendMore() {
    assertThat(lone(false)).isTrue();
  }

  @Test
  void aSynchronousClientIsNotExpectedToSendMore() {
    settle();
  }

  @Test
  void aConcurrentRequestImmediatelyIndicatesPipelining() {
    settle();
    assertThat(detector.expectMore(1, false, false)).isTrue();
    assertThat(lone(false)).isTrue();
    settle();
    assertThat(detector.expectMore(0, true, false)).isTrue();
    assertThat(lone(false)).isTrue();
  }

  @Test
  void occasionallyReadyRequestsDoNotIndicatePipelining() {
    settle();
    for (int i = 0; i < 100; i++) {
      assertThat(lone(i % 5 > 0)).isFalse();
    }
  }

  @Test
  void alwaysReadyRequestsIndicatePipelining() {
    settle();
    int ready = 0;
    while (!lone(true)) {
      assertThat(++ready).isLessThan(100);
    }
    assertThat(ready).isGreaterThan(3);
  }
}
