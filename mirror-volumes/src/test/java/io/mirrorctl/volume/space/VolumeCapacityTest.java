package io.mirrorctl.volume.space;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.VolumeLayout;
import java.util.List;
import org.junit.jupiter.api.Test;

class VolumeCapacityTest {
  private static final long GIB = 1L << 30;
  private static final int SLOTS = 8;
  private static final List<List<Long>> HOSTS =
      List.of(List.of(100 * GIB), List.of(10 * GIB, 20 * GIB), List.of(6 * GIB));

  @Test
  void eachHostTakesOneCopy() {
    assertThat(VolumeCapacity.of(HOSTS, 1, SLOTS).totalBytes()).isEqualTo(136 * GIB);
    assertThat(VolumeCapacity.of(HOSTS, 2, SLOTS).totalBytes()).isEqualTo(36 * GIB);
    assertThat(VolumeCapacity.of(HOSTS, 3, SLOTS).totalBytes()).isEqualTo(6 * GIB);
    assertThat(VolumeCapacity.of(HOSTS, 4, SLOTS)).isEqualTo(VolumeCapacity.NONE);
  }

  @Test
  void theLargestVolumeFitsIntoOnePoolWithItsMetadata() {
    long largest = VolumeCapacity.of(HOSTS, 2, SLOTS).largestBytes();
    assertThat(new VolumeLayout(largest, SLOTS).fileBytes())
        .isBetween(20 * GIB - (1 << 20), 20 * GIB);
    assertThat(VolumeCapacity.of(List.of(List.of(1L << 20)), 1, SLOTS))
        .isEqualTo(VolumeCapacity.NONE);
    assertThat(VolumeCapacity.of(List.of(List.of(1L << 50)), 1, SLOTS).largestBytes())
        .isEqualTo(VolumeLayout.MAX_BYTES);
  }
}
