package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;

class UnflushedWriteTrackerTest {
  private final Map<String, Long> lossCounts =
      new HashMap<>(Map.of("old", 0L, "new", 0L, "newest", 0L));
  private final UnflushedWriteTracker<String> unflushed =
      new UnflushedWriteTracker<>("stopped well"::equals, lossCounts::get);

  private boolean flushFails(long begun, String current) {
    boolean _ = unflushed.clearDirty(current);
    return unflushed.mustReportLoss(begun);
  }

  @Test
  void aLossIsReportedOnce() {
    unflushed.recordWrite("old");
    assertThat(flushFails(unflushed.beginFlush(), "new")).isTrue();
    assertThat(flushFails(unflushed.beginFlush(), "new")).isFalse();
  }

  @Test
  void everyFlushInFlightReportsALoss() {
    unflushed.recordWrite("old");
    long one = unflushed.beginFlush();
    long other = unflushed.beginFlush();
    assertThat(flushFails(one, "new")).isTrue();
    assertThat(flushFails(other, "new")).isTrue();
  }

  @Test
  void writesFlushedBeforeARestartAreNotLost() {
    unflushed.recordWrite("old");
    assertThat(flushFails(unflushed.beginFlush(), "old")).isFalse();
    assertThat(flushFails(unflushed.beginFlush(), "new")).isFalse();
  }

  @Test
  void writesFlushedByACleanStopAreNotLost() {
    unflushed.recordWrite("stopped well");
    assertThat(flushFails(unflushed.beginFlush(), "new")).isFalse();
    unflushed.recordWrite("stopped well");
    unflushed.recordWrite("new");
    assertThat(flushFails(unflushed.beginFlush(), "new")).isFalse();
  }

  @Test
  void aLossIsReportedEvenAfterFurtherWrites() {
    unflushed.recordWrite("old");
    unflushed.recordWrite("new");
    assertThat(flushFails(unflushed.beginFlush(), "new")).isTrue();
  }

  @Test
  void writesOfAFailedFlushAreLostWhenTheArrayRestarts() {
    unflushed.recordWrite("old");
    assertThat(unflushed.clearDirty("old")).isTrue();
    unflushed.recordWrite("old");
    assertThat(flushFails(unflushed.beginFlush(), "new")).isTrue();
  }

  @Test
  void lossesAreCountedRegardlessOfWhoWasNotified() {
    lossCounts.put("stopped well", 2L);
    assertThat(unflushed.losses("stopped well")).isEqualTo(2);
    lossCounts.put("stopped well", 3L);
    lossCounts.put("new", 1L);
    assertThat(unflushed.losses("new")).isEqualTo(4);
    assertThat(unflushed.losses("new")).isEqualTo(4);

    unflushed.recordWrite("new");
    assertThat(unflushed.losses("newest")).as("with what was not flushed").isEqualTo(5);
    assertThat(unflushed.losses()).isEqualTo(5);
  }

  @Test
  void aFlushThatFailsAsItsNodeHaltsHasLostNothingThatWasFlushedBefore() {
    lossCounts.put("old", 2L);
    unflushed.recordWrite("old");
    assertThat(unflushed.clearDirty("old")).isTrue();
    assertThat(unflushed.losses("old")).isEqualTo(2);
    lossCounts.put("old", 3L);
    assertThat(unflushed.losses("new")).isEqualTo(2);
  }
}
