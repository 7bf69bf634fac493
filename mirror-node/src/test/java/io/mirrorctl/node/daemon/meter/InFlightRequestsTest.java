package io.mirrorctl.node.daemon.meter;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class InFlightRequestsTest {
  private final AtomicLong nanos = new AtomicLong(1);
  private final InFlightRequests inFlight =
      new InFlightRequests(
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          });

  private void advanceSeconds(int seconds) {
    for (int i = 0; i < seconds; i++) {
      nanos.addAndGet(TimeUnit.SECONDS.toNanos(1));
      inFlight.advanceGeneration();
    }
  }

  @Test
  void nothingIsInFlightBeforeTheFirstRequestAndAfterTheLast() {
    assertThat(inFlight.oldest()).isEmpty();
    int first = inFlight.begin();
    int second = inFlight.begin();
    assertThat(inFlight.oldest()).contains(new InFlightRequests.Summary(2, 0));
    inFlight.end(first);
    inFlight.end(second);
    advanceSeconds(3);
    assertThat(inFlight.oldest()).isEmpty();
  }

  @Test
  void theAgeOfARequestIsNeverOverstatedAndAtMostATurnBehind() {
    advanceSeconds(5);
    int stuck = inFlight.begin();
    advanceSeconds(10);
    assertThat(inFlight.oldest()).contains(new InFlightRequests.Summary(1, 9000));
    inFlight.end(stuck);
    assertThat(inFlight.oldest()).isEmpty();
  }

  @Test
  void shortRequestsDoNotHideAStuckOne() {
    int stuck = inFlight.begin();
    for (int i = 0; i < 20; i++) {
      int passing = inFlight.begin();
      advanceSeconds(1);
      inFlight.end(passing);
    }
    assertThat(inFlight.oldest()).contains(new InFlightRequests.Summary(1, 19_000));
    int next = inFlight.begin();
    inFlight.end(stuck);
    assertThat(inFlight.oldest()).contains(new InFlightRequests.Summary(1, 0));
    advanceSeconds(2);
    assertThat(inFlight.oldest())
        .hasValueSatisfying(oldest -> assertThat(oldest.minAgeMillis()).isBetween(1000L, 2000L));
    inFlight.end(next);
  }

  @Test
  void aLongQueueIsStalledOnlyWhenItStopsAdvancing() {
    int[] queue = IntStream.range(0, 30).map(_ -> inFlight.begin()).toArray();
    for (int i = 1; i < queue.length; i++) {
      advanceSeconds(2);
      assertThat(inFlight.stalledMillis()).isLessThanOrEqualTo(2000);
      inFlight.end(queue[i]);
    }
    assertThat(inFlight.oldestMillis()).isGreaterThan(50_000);

    for (int i = 0; i < 6; i++) {
      int passing = inFlight.begin();
      advanceSeconds(1);
      inFlight.end(passing);
    }
    assertThat(inFlight.stalledMillis()).isEqualTo(5000);
  }
}
