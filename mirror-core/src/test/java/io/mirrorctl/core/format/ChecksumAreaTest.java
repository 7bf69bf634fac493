package io.mirrorctl.core.format;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MOST_VALUES;
import static io.mirrorctl.core.format.ChecksumArea.largestArray;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.Random;
import org.junit.jupiter.api.Test;

class ChecksumAreaTest {
  @Test
  void theLargestArrayFitsAndOneBlockMoreDoesNot() {
    var random = new Random(1);
    for (int i = 0; i < 2000; i++) {
      int slots = 1 + random.nextInt(32);
      int values = random.nextBoolean() ? MOST_VALUES : 1 + random.nextInt(MOST_VALUES);
      long room = (slots + 3L) * BLOCK_BYTES + 512 * random.nextLong(1L << random.nextInt(31));
      long bytes = largestArray(room, slots, values);

      assertThat(bytes % BLOCK_BYTES).isZero();
      assertThat(new ChecksumArea(bytes, slots, values).end()).isLessThanOrEqualTo(room);
      assertThat(new ChecksumArea(bytes + BLOCK_BYTES, slots, values).end()).isGreaterThan(room);
    }
  }

  @Test
  void oneBlockNeedsALabelMarksForEachSlotAndAPage() {
    assertThat(largestArray(0, 4, MOST_VALUES)).isZero();
    assertThat(largestArray(7 * BLOCK_BYTES - 1, 4, MOST_VALUES)).isZero();
    assertThat(largestArray(7 * BLOCK_BYTES, 4, MOST_VALUES)).isEqualTo(BLOCK_BYTES);
  }

  @Test
  void roomBeyondTheLargestAreaStaysUnused() {
    long bytes = largestArray(Long.MAX_VALUE, 4, MOST_VALUES);
    assertThat(ChecksumArea.isPossible(bytes, 4, MOST_VALUES)).isTrue();
    assertThat(ChecksumArea.isPossible(bytes + BLOCK_BYTES, 4, MOST_VALUES)).isFalse();
  }
}
