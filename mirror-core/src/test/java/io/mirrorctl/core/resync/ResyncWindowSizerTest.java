package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class ResyncWindowSizerTest {
  private static final long MILLI = 1_000_000;
  private static final long BOUND = ResyncWindowSizer.MAX_WRITE_DELAY_NANOS;
  private final ResyncWindowSizer size = new ResyncWindowSizer();

  /**
   * Simulates copying at the given number of sectors per millisecond until the window size is
   * stable.
   */
  private void settle(long speed, long announcing) {
    for (int i = 0; i < 50; i++) {
      size.recordAnnouncement(announcing);
      size.recordCopy(size.sectors(), size.sectors() * MILLI / speed);
    }
  }

  @Test
  void twoWindowsAndAnAnnouncementTakeAsLongAsAWriteMayWait() {
    for (long speed : new long[] {100, 1000, 10_000}) {
      for (long announcing : new long[] {MILLI, 10 * MILLI, 40 * MILLI}) {
        settle(speed, announcing);
        long copying = size.sectors() * MILLI / speed;
        assertThat(2 * copying + announcing)
            .as("%s sectors/ms, announced in %s ns", speed, announcing)
            .isBetween(BOUND * 9 / 10, BOUND);
      }
    }
  }

  @Test
  void whenAnnouncingTakesTooLongThereIsStillSomethingToCopyBetweenAnnouncements() {
    settle(1000, 3 * BOUND);
    assertThat(size.sectors()).isBetween(24_000L, 25_000L); // This is a quarter of the bound.
  }

  @Test
  void theWindowShrinksImmediatelyAndGrowsByDoubling() {
    settle(1000, MILLI);
    long before = size.sectors();
    size.recordCopy(before, before * MILLI / 10);
    assertThat(size.sectors()).isBetween(before / 101, before / 99);
    long slow = size.sectors();
    size.recordCopy(slow, slow * MILLI / 1000);
    assertThat(size.sectors()).isEqualTo(2 * slow);
    size.recordCopy(1, 60_000 * MILLI);
    assertThat(size.sectors()).isEqualTo(ResyncWindowSizer.MIN_SECTORS);
  }
}
