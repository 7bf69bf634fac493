package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

class ResyncWindowsTest {

  @Test
  void aGranuleIsTheSmallestPowerOfTwoOfWhich256CoverTheWindow() {
    assertThat(ResyncWindows.granuleSectors(1)).isEqualTo(1);
    assertThat(ResyncWindows.granuleSectors(256)).isEqualTo(1);
    assertThat(ResyncWindows.granuleSectors(257)).isEqualTo(2);
    assertThat(ResyncWindows.granuleSectors(65536)).isEqualTo(256);
    assertThat(ResyncWindows.granuleSectors(65537)).isEqualTo(512);
    assertThat(ResyncWindows.granuleSectors(ResyncWindows.MAX_SECTORS)).isEqualTo(1 << 24);
  }

  @Test
  void anInvalidWindowIsRejected() {
    var range = new SectorRange(0, 100);
    assertThatIllegalArgumentException().isThrownBy(ResyncWindows::of);
    assertThatIllegalArgumentException().isThrownBy(() -> ResyncWindows.of(new SectorRange(7, 7)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> ResyncWindows.of(new SectorRange(0, 1L << 32)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> ResyncWindows.of(range, new SectorRange(99, 200)))
        .withMessageContaining("overlap");
    assertThatIllegalArgumentException()
        .isThrownBy(
            () -> ResyncWindows.of(range, new SectorRange(100, 101), new SectorRange(200, 201)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> new ResyncWindows(List.of(range), Bits256.of(100)))
        .withMessageContaining("beyond");
  }

  @Tag("slow")
  @Test
  void theMaskCoversExactlyTheGranulesThatAreCopied() {
    long seed = Long.getLong("message.seed", Seeds.first());
    var random = new SplittableRandom(seed);
    for (int i = 0; i < Seeds.count(5_000); i++) {
      var older = Window.of(SectorRange.ofLength(random.nextInt(100), 1 + random.nextInt(100)));
      var parts = new ArrayList<SectorRange>();
      long at = 300L + random.nextInt(100);
      for (int n = 1 + random.nextInt(20); n > 0; n--) {
        parts.add(SectorRange.ofLength(at, 1 + random.nextInt(90)));
        at = parts.getLast().end() + 1 + random.nextInt(200);
      }
      var newer = new Window(parts);
      var windows = ResyncWindows.of(random.nextBoolean() ? List.of(newer) : List.of(older, newer));

      long granule = ResyncWindows.granuleSectors(newer.range().length());
      var announced = windows.lastParts();
      var wrong = new ArrayList<Long>();
      for (long sector = 0; sector < at + 10; sector++) {
        long start = newer.range().start() + (sector - newer.range().start()) / granule * granule;
        var around = newer.range().intersection(SectorRange.ofLength(start, granule));
        var one = SectorRange.ofLength(sector, 1);
        boolean expected = newer.range().contains(one) && parts.stream().anyMatch(around::overlaps);
        if (announced.stream().anyMatch(part -> part.contains(one)) != expected) {
          wrong.add(sector);
        }
      }
      assertThat(wrong).as("seed %d: sectors of %s in %s", seed, parts, windows).isEmpty();
      assertThat(new Window(announced).range()).isEqualTo(newer.range());
    }
  }
}
