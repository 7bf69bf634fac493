package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests specific interleavings of nodes at the moments at which their order matters. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedSchedulesTest {

  /**
   * R3: nodes use different sets of members at the same time. Then a read that turns to another
   * member returns older data.
   */
  @Test
  void aWriteOfAnotherNodeIsOnAllMembersBeforeReadsTurnToAnotherOne() throws Exception {
    for (int unit = 0; unit < 4; unit++) {
      List<SimDisk> disks = clustered(3);
      long offset = (long) unit << 20;
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode writer = cluster.joinIdle();
        TestNode reader = cluster.joinIdle();
        writer.write(offset, 1, CHUNK);
        int source = readerOf(disks, reader, offset);
        List<ClusteredArrayRig.WriteBlocker> stops = new ArrayList<>();
        for (int disk = 0; disk < disks.size(); disk++) {
          if (disk != source) {
            stops.add(
                new ClusteredArrayRig.WriteBlocker(
                    disks.get(disk), writer.disk(disk), offset, CHUNK));
          }
        }
        var write = start(() -> writer.write(offset, 2, CHUNK));
        for (ClusteredArrayRig.WriteBlocker stop : stops) {
          stop.awaitReached();
        }
        ClusteredArrayRig.awaitThat("the source has it", () -> isNew(reader, offset));

        var failing = start(() -> reader.fail(source));

        try {
          assertWaits(failing);
        } finally {
          stops.forEach(ClusteredArrayRig.WriteBlocker::release);
        }
        finish(write);
        finish(failing);
        assertThat(reader.read(offset, CHUNK)).isEqualTo(filled(2));
      }
    }
  }

  private static boolean isNew(TestNode reader, long offset) {
    try {
      return reader.read(offset, CHUNK)[0] == 2;
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private static int readerOf(List<SimDisk> disks, TestNode node, long offset) throws Exception {
    List<Long> before = disks.stream().map(SharedSchedulesTest::reads).toList();
    byte[] _ = node.read(offset, CHUNK);
    List<Long> after = disks.stream().map(SharedSchedulesTest::reads).toList();
    for (int disk = 0; disk < disks.size(); disk++) {
      if (!after.get(disk).equals(before.get(disk))) {
        return disk;
      }
    }
    throw new AssertionError("nobody was read");
  }

  private static long reads(SimDisk disk) {
    return disk.count(SimOperation.Kind.READ);
  }
}
