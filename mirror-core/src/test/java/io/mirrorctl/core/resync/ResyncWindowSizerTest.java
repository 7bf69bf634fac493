package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class ResyncWindowSizerTest {
  private static final long MILLI = 1_000_000;
  private static final long BOUND = ResyncWindowSizer.MAX_WRITE_DELAY_NANOS;
  private final ResyncWindowSizer sizer = new ResyncWindowSizer();

  /**
   * Simulates copying at the given number of sectors per millisecond until the window size is
   * stable.
   */
  private void settle(long speed, long announceNanos) {
    for (int i = 0; i < 50; i++) {
      sizer.recordAnnouncement(announceNanos);
      sizer.recordCopy(sizer.sectors(), sizer.sectors() * MILLI / speed);
    }
  }

  @Test
  void twoWindowsAndAnAnnouncementTakeAsLongAsAWriteMayWait() {
    for (long speed : new long[] {100, 1000, 10_000}) {
      for (long announceNanos : new long[] {MILLI, 10 * MILLI, 40 * MILLI}) {
        settle(speed, announceNanos);
        long copyNanos = sizer.sectors() * MILLI / speed;
        assertThat(2 * copyNanos + announceNanos)
            .as("%s sectors/ms, announced in %s ns", speed, announceNanos)
            .isBetween(BOUND * 9 / 10, BOUND);
      }
    }
  }

  @Test
  void whenAnnouncingTakesTooLongThereIsStillSomethingToCopyBetweenAnnouncements() {
    settle(1000, 3 * BOUND);
    assertThat(sizer.sectors()).isBetween(24_000L, 25_000L); // This is a quarter of the bound.
  }

  @Test
  void theWindowShrinksImmediatelyAndGrowsByDoubling() {
    settle(1000, MILLI);
    long before = sizer.sectors();
    sizer.recordCopy(before, before * MILLI / 10);
    assertThat(sizer.sectors()).isBetween(before / 101, before / 99);
    long slow = sizer.sectors();
    sizer.recordCopy(slow, slow * MILLI / 1000);
    assertThat(sizer.sectors()).isEqualTo(2 * slow);
    sizer.recordCopy(1, 60_000 * MILLI);
    assertThat(sizer.sectors()).isEqualTo(ResyncWindowSizer.MIN_SECTORS);
  }
}
