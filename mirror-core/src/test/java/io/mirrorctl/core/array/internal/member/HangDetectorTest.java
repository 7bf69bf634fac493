package io.mirrorctl.core.array.internal.member;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayDeque;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class HangDetectorTest {
  private static final long LIMIT = 30;
  private final HangDetector detector = new HangDetector();

  private HangDetector.TrackedRequest send(boolean change) {
    var request = new HangDetector.TrackedRequest(change, Long.MAX_VALUE);
    detector.recordSent(request);
    return request;
  }

  @Test
  void aDiskIsUnresponsiveWhenARequestReachesTheTimeout() {
    send(true);
    detector.advanceTime(1000); // Most of this time passed before the request.
    assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
    detector.advanceTime(29);
    assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
    detector.advanceTime(1);
    assertThat(detector.isUnresponsiveFor(LIMIT)).isTrue();
  }

  @Test
  void anIdleDiskIsNotUnresponsive() {
    boolean _ = detector.recordCompletion(send(true));
    detector.advanceTime(1000);
    assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
    send(true);
    assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
  }

  /** A disk on a frozen file system behaves this way. */
  @Test
  void aDiskThatCompletesOnlyReadsIsUnresponsiveForWrites() {
    send(true);
    for (int i = 0; i < 31; i++) {
      HangDetector.TrackedRequest read = send(false);
      detector.advanceTime(1);
      boolean _ = detector.recordCompletion(read);
    }
    assertThat(detector.isUnresponsiveFor(LIMIT)).isTrue();
  }

  @Test
  void aBurstThatTakesLongerThanTheLimitCompletesGradually() {
    var queue = new ArrayDeque<HangDetector.TrackedRequest>();
    for (int i = 0; i < 100; i++) {
      queue.add(send(true));
    }
    while (!queue.isEmpty()) {
      detector.advanceTime(1);
      assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
      boolean _ = detector.recordCompletion(queue.remove());
    }
  }

  @Test
  void aRequestThatAllOthersOvertakeIsEventuallyDetected() {
    send(true);
    int passed = 0;
    while (!detector.isUnresponsiveFor(LIMIT)) {
      HangDetector.TrackedRequest other = send(true);
      detector.advanceTime(1);
      boolean _ = detector.recordCompletion(other);
      passed++;
    }
    assertThat(passed).isEqualTo(LIMIT * HangDetector.OVERTAKEN_TIMEOUT_FACTOR + 1);
  }

  @Test
  void anAbandonedRequestIsIgnoredButRemainsInFlight() {
    HangDetector.TrackedRequest request = send(true);
    boolean _ = detector.markAbandoned(request);
    detector.advanceTime(1000);
    assertThat(detector.isUnresponsiveFor(LIMIT)).isFalse();
    assertThat(detector.mutationsInFlight()).isEqualTo(1);
    boolean _ = detector.recordCompletion(request);
    assertThat(detector.inFlight()).isZero();
  }

  /** Other threads read continuously, so time advances. */
  @Test
  void theFirstWriteAfterALongTimeIsNeverMistakenForALateOne() throws Exception {
    var turn = new AtomicInteger();
    int turns = 1_000;
    Thread writer =
        Thread.ofPlatform()
            .start(() -> {
              for (int i = 0; i < turns; i++) {
                while (turn.get() != 2 * i + 1) {
                  Thread.onSpinWait();
                }
                boolean _ = detector.recordCompletion(send(true));
                turn.incrementAndGet();
              }
            });
    int falseAlarms = 0;
    for (int i = 0; i < turns; i++) {
      detector.advanceTime(1000);
      detector.advanceTime(1000);
      turn.incrementAndGet();
      while (turn.get() != 2 * i + 2) {
        falseAlarms += detector.isUnresponsiveFor(LIMIT) ? 1 : 0;
      }
    }
    writer.join();
    assertThat(falseAlarms).isZero();
  }

  @Test
  void aWriteBehindALongQueueOfReadsIsHungOnlyAfterTheQueueHasStopped() {
    var reads = new ArrayDeque<HangDetector.TrackedRequest>();
    for (int i = 0; i < 10 * LIMIT; i++) {
      reads.add(send(false));
    }
    send(true);
    while (!reads.isEmpty()) {
      detector.advanceTime(1);
      assertThat(detector.isHungFor(LIMIT)).isFalse();
      boolean _ = detector.recordCompletion(reads.remove());
    }

    for (int i = 0; i <= LIMIT; i++) {
      assertThat(detector.isHungFor(LIMIT)).isFalse();
      detector.advanceTime(1);
      boolean _ = detector.recordCompletion(send(false));
    }
    assertThat(detector.isHungFor(LIMIT)).isTrue();
  }

  @Test
  void abandoningTheOldestRequestDoesNotAdvanceTheQueue() {
    HangDetector.TrackedRequest read = send(false);
    send(true);
    detector.advanceTime(1);
    detector.advanceTime(LIMIT - 1);
    boolean _ = detector.markAbandoned(read);
    detector.advanceTime(1);
    assertThat(detector.isHungFor(LIMIT)).isTrue();
  }
}
