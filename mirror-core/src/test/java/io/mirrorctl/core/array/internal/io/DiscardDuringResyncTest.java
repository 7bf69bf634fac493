package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests large discards against the moving resync window of another node. */
class DiscardDuringResyncTest {
  private static final int OTHER_SLOT = 3;
  private static final long AHEAD = 5L << 20;

  @Test
  void aDiscardOvertakesTheWindow() throws Exception {
    try (var cluster = new InProcessTestCluster(clustered(2))) {
      TestNode node = cluster.join();
      BlockDevice device = node.array().device();
      int size = (int) device.sizeBytes();
      node.write(0, 1, size);
      SuspendedWriteRanges windows = ArrayInternals.of(node.array()).suspended();
      windows.suspend(OTHER_SLOT, List.of(SectorRange.coveringBytes(CHUNK, CHUNK)));

      var discard = start(() -> device.discard(CHUNK, size - 2L * CHUNK, WriteOption.NONE));
      try {
        awaitThat("the discard waits", () -> !windows.waits().isEmpty());
        assertThat(node.read(AHEAD, 512)).as("ahead of the window").containsOnly(0);
        windows.suspend(OTHER_SLOT, List.of(SectorRange.coveringBytes(AHEAD, CHUNK)));
        finish(discard);
      } finally {
        windows.suspend(OTHER_SLOT, List.of());
      }

      byte[] expected = new byte[size];
      Arrays.fill(expected, 0, CHUNK, (byte) 1);
      Arrays.fill(expected, size - CHUNK, size, (byte) 1);
      assertThat(Arrays.mismatch(node.read(0, size), expected)).isEqualTo(-1);
    }
  }

  @PlantsBugs
  @Test
  void aPlantedBugIsFound() throws Exception {
    PlantedBug.of(
            "discard-trails: a discard follows another node's resync window",
            "core/array/internal/io/ArrayIoPath",
            "!writes.isSuspended(SectorRange.coveringBytes(at, piece))",
            "at >= 0")
        .assertFoundBy(
            "core.array.internal.io.DiscardDuringResyncTest#aDiscardOvertakesTheWindow",
            "ahead of the window");
  }
}
