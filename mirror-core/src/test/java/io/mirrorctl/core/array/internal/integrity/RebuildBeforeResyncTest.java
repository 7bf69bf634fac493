package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.assertStoredChecksumsValid;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.disk;
import static io.mirrorctl.core.array.ChecksumBench.read;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests a rebuild that finishes on one node while another node has yet to resync an interrupted
 * write. The array has checksums and three members, and each member takes each part in turn.
 */
@ExtendWith(SuppressLogging.class)
class RebuildBeforeResyncTest {
  @Test
  void readsStayStableUntilTheOtherNodeHasResynced() throws Exception {
    runAll(false);
  }

  @Test
  void theResyncSurvivesTheDeathOfTheOtherNode() throws Exception {
    runAll(true);
  }

  private static void runAll(boolean adopterDies) throws Exception {
    for (int rebuilt = 0; rebuilt < 3; rebuilt++) {
      run(rebuilt, (rebuilt + 1) % 3, adopterDies);
      run(rebuilt, (rebuilt + 2) % 3, adopterDies);
    }
  }

  private static void run(int rebuilt, int missedWrite, boolean adopterDies) throws Exception {
    List<SimDisk> disks =
        ChecksumBench.covered(BitmapKind.CLUSTERED, List.of(disk(0), disk(1), disk(2)));
    try (var cluster =
        new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk)) {
      TestNode adopter = cluster.joinIdle();
      TestNode rebuilder = cluster.joinIdle();
      TestNode writer = cluster.joinIdle();
      adopter.fail(rebuilt);
      write(writer.array(), 0, 1);
      write(writer.array(), 0, 2);
      disks.get(missedWrite).corrupt(DATA, content(1));
      cluster.kill(writer);
      byte[] served = read(rebuilder.array(), 0);

      rebuilder.reAdd(rebuilt);
      CrashBench.copyAll(rebuilder.array());
      assertThat(rebuilder.state(rebuilt)).isInstanceOf(MemberState.InSync.class);
      assertThat(read(rebuilder.array(), 0)).as("I10: a read after the rebuild").isEqualTo(served);
      assertThat(copies(disks).get(rebuilt)).as("I10: the rebuilt copy").isEqualTo(served);
      assertThat(copies(disks)).as("copies before the resync").contains(content(1), content(2));
      rebuilder.array().clearIdleBits();
      adopter.array().clearIdleBits();

      if (adopterDies) {
        cluster.kill(adopter);
      }
      CrashBench.copyAll((adopterDies ? rebuilder : adopter).array());
      assertThat(copies(disks)).containsOnly(served);
      assertStoredChecksumsValid(disks);
    }
  }

  private static List<byte[]> copies(List<SimDisk> disks) {
    return disks.stream().map(disk -> disk.peek(DATA, BLOCK_BYTES)).toList();
  }
}
