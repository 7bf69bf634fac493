package io.mirrorctl.core.array.internal.io;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.internal.member.BadBlocks;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

@Tag("slow")
class BadBlocksTest {
  private static SectorRange rangeAt(int number) {
    return SectorRange.ofLength(10_000 + number * 16L, 8);
  }

  /** Otherwise lost sectors would be treated as valid data after a restart. */
  @Test
  void aRangeThatCannotBeSplitInAFullLogStaysBadOnDisk() throws IOException {
    SimDisk disk = ArrayRig.newDisks(1).getFirst();
    Superblock own = ArrayRig.superblock(disk);
    var blocks = new BadBlocks(BadBlockLog.EMPTY);
    int added = 0;
    while (blocks.addIfFits(BadBlockLog.of(rangeAt(added)), own)) {
      added++;
    }
    assertThat(added).isEqualTo(512);
    assertThat(blocks.log().overlaps(rangeAt(added))).isFalse();
    blocks.recordStored(blocks.storableLog(own));

    blocks.recordWrite(SectorRange.ofLength(rangeAt(3).start() + 2, 1));

    assertThat(blocks.overlaps(SectorRange.ofLength(rangeAt(3).start() + 2, 1))).isFalse();
    BadBlockLog stored = blocks.storableLog(own);
    for (int number = 0; number < added; number++) {
      assertThat(BadBlockLog.of(rangeAt(number)).without(stored).isEmpty()).isTrue();
    }
    blocks.recordWrite(rangeAt(7));
    assertThat(blocks.storableLog(own)).isEqualTo(blocks.log());
  }
}
