package io.mirrorctl.core.format;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MAX_VALUES_PER_PAGE;
import static io.mirrorctl.core.format.ChecksumArea.maxArrayBytes;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.Random;
import org.junit.jupiter.api.Test;

class ChecksumAreaTest {
  @Test
  void theLargestArrayFitsAndOneBlockMoreDoesNot() {
    var random = new Random(1);
    for (int i = 0; i < 2000; i++) {
      int slots = 1 + random.nextInt(32);
      int values =
          random.nextBoolean() ? MAX_VALUES_PER_PAGE : 1 + random.nextInt(MAX_VALUES_PER_PAGE);
      long room = (slots + 3L) * BLOCK_BYTES + 512 * random.nextLong(1L << random.nextInt(31));
      long bytes = maxArrayBytes(room, slots, values);

      assertThat(bytes % BLOCK_BYTES).isZero();
      assertThat(new ChecksumArea(bytes, slots, values).end()).isLessThanOrEqualTo(room);
      assertThat(new ChecksumArea(bytes + BLOCK_BYTES, slots, values).end()).isGreaterThan(room);
    }
  }

  @Test
  void oneBlockNeedsALabelMarksForEachSlotAndAPage() {
    assertThat(maxArrayBytes(0, 4, MAX_VALUES_PER_PAGE)).isZero();
    assertThat(maxArrayBytes(7 * BLOCK_BYTES - 1, 4, MAX_VALUES_PER_PAGE)).isZero();
    assertThat(maxArrayBytes(7 * BLOCK_BYTES, 4, MAX_VALUES_PER_PAGE)).isEqualTo(BLOCK_BYTES);
  }

  @Test
  void roomBeyondTheLargestAreaStaysUnused() {
    long bytes = maxArrayBytes(Long.MAX_VALUE, 4, MAX_VALUES_PER_PAGE);
    assertThat(ChecksumArea.isValid(bytes, 4, MAX_VALUES_PER_PAGE)).isTrue();
    assertThat(ChecksumArea.isValid(bytes + BLOCK_BYTES, 4, MAX_VALUES_PER_PAGE)).isFalse();
  }
}
