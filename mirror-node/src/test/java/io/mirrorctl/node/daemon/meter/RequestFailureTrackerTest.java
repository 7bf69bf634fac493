package io.mirrorctl.node.daemon.meter;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.simulation.SimDisk;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class RequestFailureTrackerTest {
  private static final Duration HOUR = Duration.ofHours(1);

  private Duration now = Duration.ZERO;
  private final LatencyHistogram flushes = new LatencyHistogram();
  private final RequestFailureTracker tracker =
      new RequestFailureTracker(
          new SimDisk("disk", 1 << 20),
          new LatencyHistogram(),
          new Ticker() {
            @Override
            public long read() {
              return now.toNanos();
            }
          });

  @Test
  void aFailureEndsWithItsCauseEvenIfNoClientReturns() {
    tracker.add(flushes, new DeviceException(IoFailure.GONE, "gone"));
    assertThat(tracker.unresolvedCause(false)).isPresent();
    now = HOUR;
    assertThat(tracker.unresolvedCause(true)).isPresent();
    assertThat(tracker.unresolvedCause(false)).isEmpty();
    assertThat(tracker.unresolvedCause(true)).as("after an unrelated fault").isEmpty();
  }

  @Test
  void aDefectShowsUntilARequestOfItsKindSucceedsOrItIsOld() {
    tracker.add(flushes, new DeviceException(IoFailure.GONE, "gone"));
    assertThat(tracker.showsDefect(HOUR)).isFalse();
    tracker.add(flushes, new DeviceException(IoFailure.MEDIUM, "bad"));
    assertThat(tracker.showsDefect(HOUR)).isTrue();
    now = HOUR;
    assertThat(tracker.showsDefect(HOUR)).isFalse();
    flushes.add(1);
    assertThat(tracker.showsDefect(HOUR.plus(HOUR))).isFalse();
  }
}
