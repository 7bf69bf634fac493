package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SuspendedWriteRangesTest {
  private static final SectorRange WINDOW = new SectorRange(100, 200);
  private final AtomicLong nanos = new AtomicLong();
  private final SuspendedWriteRanges suspendedRanges =
      new SuspendedWriteRanges(
          true,
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          });

  /** T6: a writer checks for windows, sleeps, and then writes into one. */
  @Test
  void noWriteIsInFlightInASuspendedRange() {
    AtomicInteger activeWriters = new AtomicInteger();
    AtomicBoolean stop = new AtomicBoolean();
    List<CompletableFuture<Void>> writers = new ArrayList<>();
    for (int writer = 0; writer < 2; writer++) {
      SectorRange range = new SectorRange(90 + writer * 10L, 150);
      writers.add(
          start(() -> {
            while (!stop.get()) {
              if (suspendedRanges.tryEnter(range)) {
                activeWriters.incrementAndGet();
                LockSupport.parkNanos(1_000); // Long enough for other threads to observe.
                activeWriters.decrementAndGet();
                suspendedRanges.exit(range);
              }
              LockSupport.parkNanos(1_000);
            }
          }));
    }
    for (int round = 0; round < 500; round++) {
      suspendedRanges.suspend(1, List.of(WINDOW));
      for (int probe = 0; probe < 5; probe++) {
        assertThat(activeWriters).hasValue(0);
        LockSupport.parkNanos(1_000);
      }
      suspendedRanges.suspend(1, List.of());
      LockSupport.parkNanos(1_000);
    }
    stop.set(true);
    writers.forEach(ClusteredArrayRig::finish);
  }

  /** T2: the end of one node's window opens another's. */
  @Test
  void windowsArePerNodeAndHalfOpen() {
    suspendedRanges.suspend(1, List.of(WINDOW));
    suspendedRanges.suspend(2, List.of(new SectorRange(150, 300)));
    suspendedRanges.suspend(1, List.of());
    assertThat(suspendedRanges.tryEnter(new SectorRange(199, 201)))
        .as("in slot 2's window")
        .isFalse();
    assertThat(suspendedRanges.tryEnter(new SectorRange(100, 150))).isTrue();
    assertThat(suspendedRanges.tryEnter(new SectorRange(300, 301))).isTrue();
    suspendedRanges.suspend(2, List.of(new SectorRange(400, 500), new SectorRange(600, 700)));
    assertThat(suspendedRanges.tryEnter(new SectorRange(199, 201)))
        .as("the list is replaced")
        .isTrue();
    assertThat(suspendedRanges.tryEnter(new SectorRange(450, 451))).isFalse();
    assertThat(suspendedRanges.tryEnter(new SectorRange(699, 800))).isFalse();
  }

  @Test
  void aWaiterContinuesWhenTheWindowMovesAndFailsWhenTheArrayIsHalted() throws Exception {
    suspendedRanges.suspend(1, List.of(WINDOW));
    var first = start(() -> suspendedRanges.awaitFree(WINDOW));
    assertWaits(first);
    suspendedRanges.suspend(1, List.of(new SectorRange(200, 300)));
    finish(first);
    var second = start(() -> suspendedRanges.awaitFree(new SectorRange(250, 251)));
    assertWaits(second);
    suspendedRanges.fail("the lease is over");
    assertThat(second)
        .failsWithin(TestTimeout.AFTER)
        .withThrowableOfType(ExecutionException.class)
        .withCauseInstanceOf(DeviceException.class)
        .withMessageContaining("the lease is over");
  }

  @Test
  void waitersAreReportedWithTheWaitTimeOfTheFirst() {
    suspendedRanges.suspend(1, List.of(WINDOW));
    suspendedRanges.suspend(2, List.of(new SectorRange(500, 600)));
    assertThat(suspendedRanges.waits()).as("no write is waiting").isEmpty();
    var first = start(() -> suspendedRanges.awaitFree(WINDOW));
    awaitThat("the first waits", () -> suspendedRanges.waits().size() == 1);
    nanos.addAndGet(TimeUnit.SECONDS.toNanos(3));
    var second = start(() -> suspendedRanges.awaitFree(new SectorRange(150, 151)));
    awaitThat(
        "both wait",
        () -> suspendedRanges.waits().equals(List.of(new ArrayWait.Suspended(1, 2, 3000))));
    suspendedRanges.suspend(1, List.of());
    finish(first);
    finish(second);
    assertThat(suspendedRanges.waits()).isEmpty();
  }
}
