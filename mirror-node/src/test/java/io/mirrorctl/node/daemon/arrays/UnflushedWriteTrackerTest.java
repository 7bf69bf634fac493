package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;

class UnflushedWriteTrackerTest {
  private final Map<String, Long> own = new HashMap<>(Map.of("old", 0L, "new", 0L, "newest", 0L));
  private final UnflushedWriteTracker<String> unflushed =
      new UnflushedWriteTracker<>("stopped well"::equals, own::get);

  private boolean fails(long begun, String now) {
    boolean _ = unflushed.take(now);
    return unflushed.reportsLoss(begun);
  }

  @Test
  void aLossIsReportedOnce() {
    unflushed.wrote("old");
    assertThat(fails(unflushed.begin(), "new")).isTrue();
    assertThat(fails(unflushed.begin(), "new")).isFalse();
  }

  @Test
  void everyFlushInFlightReportsALoss() {
    unflushed.wrote("old");
    long one = unflushed.begin();
    long other = unflushed.begin();
    assertThat(fails(one, "new")).isTrue();
    assertThat(fails(other, "new")).isTrue();
  }

  @Test
  void whatWasFlushedInTimeIsNotLost() {
    unflushed.wrote("old");
    assertThat(fails(unflushed.begin(), "old")).isFalse();
    assertThat(fails(unflushed.begin(), "new")).isFalse();
  }

  @Test
  void whatWasFlushedAtItsEndIsNotLost() {
    unflushed.wrote("stopped well");
    assertThat(fails(unflushed.begin(), "new")).isFalse();
    unflushed.wrote("stopped well");
    unflushed.wrote("new");
    assertThat(fails(unflushed.begin(), "new")).isFalse();
  }

  @Test
  void aLossIsReportedEvenAfterFurtherWrites() {
    unflushed.wrote("old");
    unflushed.wrote("new");
    assertThat(fails(unflushed.begin(), "new")).isTrue();
  }

  @Test
  void whatAFailedFlushGivesBackIsLostWithWhatHadIt() {
    unflushed.wrote("old");
    assertThat(unflushed.take("old")).isTrue();
    unflushed.wrote("old");
    assertThat(fails(unflushed.begin(), "new")).isTrue();
  }

  @Test
  void lossesAreCountedRegardlessOfWhoWasNotified() {
    own.put("stopped well", 2L);
    assertThat(unflushed.losses("stopped well")).isEqualTo(2);
    own.put("stopped well", 3L);
    own.put("new", 1L);
    assertThat(unflushed.losses("new")).isEqualTo(4);
    assertThat(unflushed.losses("new")).isEqualTo(4);

    unflushed.wrote("new");
    assertThat(unflushed.losses("newest")).as("with what was not flushed").isEqualTo(5);
    assertThat(unflushed.losses()).isEqualTo(5);
  }

  @Test
  void aFlushThatFailsAsItsNodeHaltsHasLostNothingThatWasFlushedBefore() {
    own.put("old", 2L);
    unflushed.wrote("old");
    assertThat(unflushed.take("old")).isTrue();
    assertThat(unflushed.losses("old")).isEqualTo(2);
    own.put("old", 3L);
    assertThat(unflushed.losses("new")).isEqualTo(2);
  }
}
