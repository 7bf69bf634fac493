package io.mirrorctl.cluster;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cluster.ClusterRig.Node;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.resync.SyncSpeed;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Arrays;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** The checksum protocol between real cluster nodes. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class ChecksumsOverZooKeeperTest {
  private static final int MIB = 1 << 20;

  @TempDir Path directory;
  private ClusterRig rig;
  private Node one;
  private Node two;

  @BeforeEach
  void start() throws Exception {
    rig = ClusterRig.start(directory, 3);
    one = rig.node(1);
    two = rig.node(2);
    one.array().array().members().growSize(4 * MIB / 512, true, true);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private static Checksums checksums(Node node) {
    return node.array().array().checksums();
  }

  private void enableChecksums() throws IOException {
    checksums(one).turnOn(Checksums.Verify.CACHED);
    await().atMost(ClusterRig.AWAIT_TIMEOUT).until(() -> !checksums(one).hasMarks());
  }

  /** The written blocks are so far apart that the reply takes two messages. */
  @Test
  void aRepairSparesExactlyTheBlocksThatAnotherNodeHasWritten() throws Exception {
    enableChecksums();
    two.array().sync().pause();
    byte[] expected = new byte[MIB];
    for (int block : new int[] {3, 130, 131, 255}) {
      two.write((long) block * BLOCK_BYTES, 7, BLOCK_BYTES);
      Arrays.fill(expected, block * BLOCK_BYTES, (block + 1) * BLOCK_BYTES, (byte) 9);
    }
    rig.corrupt(0, 0, ClusterRig.bytes(9, MIB));
    var _ = one.array().sync().scrub(new Scrubbing.Correction.Mend()).get();
    assertThat(Arrays.mismatch(rig.onMember(0, 0, MIB), expected)).isEqualTo(-1);
    assertThat(checksums(one).status().orElseThrow().unresolvedBlocks()).isZero();
  }

  @Test
  void readsAreRepairedBesideCoherentRangesAndACheck() throws Exception {
    enableChecksums();
    one.leave();
    two.leave();
    rig.coherence(WriteCoherenceMode.RANGE_LOCKS);
    one = rig.node(1);
    two = rig.node(2);
    two.array().sync().speed(new SyncSpeed(1, 1));
    var _ = two.array().sync().scrub(new Scrubbing.Correction.Off());
    two.write(2 * BLOCK_BYTES, 7, BLOCK_BYTES);
    rig.corrupt(0, 0, ClusterRig.bytes(9, 1));
    rig.corrupt(1, BLOCK_BYTES, ClusterRig.bytes(9, 1));
    assertThat(one.read(0, 2 * BLOCK_BYTES)).containsOnly(0);
  }

  @Test
  void theMarksOfALeavingNodeAreAdopted() throws Exception {
    one.array().sync().pause();
    two.array().sync().pause();
    checksums(one).turnOn(Checksums.Verify.CACHED);
    int slot = one.array().slot();
    one.leave();
    two.awaitFree(slot);
    assertThat(checksums(two).hasMarks()).as("marks adopted").isTrue();
  }

  @Test
  void aNodeJoinsAfterAnotherHasDiedDuringAChange() throws Exception {
    int slot = one.array().slot();
    assertThatThrownBy(() -> one.array().port().changeChecksums(0, one::die))
        .isInstanceOf(IOException.class);
    two.awaitFree(slot);

    assertThat(checksums(rig.node(3)).isEnabled()).isFalse();
  }
}
