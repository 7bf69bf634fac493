package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.ClusterNodes.awaitInSync;
import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.members;
import static io.mirrorctl.it.ClusterNodes.slots;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.cluster.ClusterMembers;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests node processes that share an array while one of them dies or is suspended during writes.
 */
@Tag("slow")
class ClusterIT {
  private static final long DISK_BYTES = 32 << 20;
  private static final long REGION_BYTES = 4 << 20;
  private static final long MIN_WRITES = 200;

  /** A value above any number that a writer reaches. */
  private static final long NEWER = 1L << 40;

  @TempDir Path directory;
  private ClusterNodes nodes;
  private List<Path> disks;

  @BeforeEach
  void create() {
    nodes = new ClusterNodes(directory, Duration.ofSeconds(8));
    disks = MemberFiles.createShared(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
  }

  @AfterEach
  void stop() {
    nodes.close();
  }

  private NodeProcess node(String name) {
    return nodes.start(name, "--assemble", MemberFiles.assemble("m", disks));
  }

  private void stopAndCompareMembers() throws IOException, InterruptedException {
    nodes.stopCleanly();
    MemberFiles.assertEqualAndClean(disks);
  }

  @Test
  void noAcknowledgedWriteIsLostWhenANodeIsKilledWhileWriting()
      throws IOException, InterruptedException {
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    NodeProcess third = node("n3");
    try (SequenceNumberWriter killed = SequenceNumberWriter.start(connect(second), 0);
        SequenceNumberWriter survivor = SequenceNumberWriter.start(connect(third), REGION_BYTES)) {
      eventually("both write", () -> killed.count() > MIN_WRITES && survivor.count() > MIN_WRITES);

      nodes.kill(second);

      eventually("takeover", () -> slots(first).equals(List.of("n1 active", "n3 active")));
      long before = survivor.count();
      eventually("writes go on", () -> survivor.count() > before + MIN_WRITES);
      assertThat(killed.completion().join()).isPresent();
      assertThat(survivor.stop()).isEmpty();
      awaitInSync(first);
      try (NbdDevice reader = connect(first)) {
        killed.check(reader);
        survivor.check(reader);
      }
    }
    assertThat(members(first)).extracting(ClusterMembers.Member::name).containsExactly("n1", "n3");
    stopAndCompareMembers();
  }

  @Test
  void aNodeSuspendedBeyondItsSessionTimeoutWritesNoStaleDataAndRejoins()
      throws IOException, InterruptedException {
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    try (SequenceNumberWriter suspended = SequenceNumberWriter.start(connect(second), 0)) {
      eventually("it writes", () -> suspended.count() > MIN_WRITES);

      second.pause();
      eventually("takeover", () -> slots(first).equals(List.of("n1 active")));
      try (NbdDevice writer = connect(first)) {
        suspended.check(writer);
        for (int block = 0; block < SequenceNumberWriter.BLOCKS; block++) {
          SequenceNumberWriter.write(writer, 0, block, NEWER + block);
        }
      }
      second.resume();

      assertThat(suspended.completion().join()).isPresent();
    }
    eventually("it is back", () -> slots(second).equals(List.of("n1 active", "n2 active")));
    awaitExport(second);
    for (NodeProcess node : List.of(first, second)) {
      try (NbdDevice reader = connect(node)) {
        for (int block = 0; block < SequenceNumberWriter.BLOCKS; block++) {
          assertThat(SequenceNumberWriter.read(reader, 0, block).getLong())
              .isEqualTo(NEWER + block);
        }
      }
    }
    assertThat(second.log()).contains("halted");
    awaitInSync(first);
    stopAndCompareMembers();
  }
}
