package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.Hashing;
import io.mirrorctl.cli.soak.BlockWriteLedger;
import io.mirrorctl.cli.soak.SoakWriteClient;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.KernelFixture;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Tests that a mirrorctl cluster recovers arrays left by dead mirrorctl or Linux nodes. All dirty
 * slots are adopted and resynced, and the kernel then accepts the members. The tests include the
 * three cases in which Linux 6.1 itself loses data.
 */
@Tag("slow")
class DeadNodeRecoveryIT {
  /** Long enough that no session expires if the machine stalls for 5 s. */
  private static final Duration SESSION = Duration.ofSeconds(9);

  private static final long DISK_BYTES = 32 << 20;
  private static final int CHUNK = 64 << 10;

  @TempDir Path directory;

  static Stream<KernelFixture> clusteredFixtures() {
    return KernelFixture.all().stream()
        .filter(fixture -> fixture.facts().at("/kernel_check/clustered").asString().equals("yes"));
  }

  @Test
  void anArrayThatLinuxLeftInMidWriteIsAdoptedByTwoNodes()
      throws IOException, InterruptedException {
    adopt(new KernelFixture("F3-clustered-powercut"));
  }

  @Tag("nightly")
  @ParameterizedTest
  @MethodSource("clusteredFixtures")
  void theKernelAcceptsItsOwnArrayAfterTwoNodesAdoptedIt(KernelFixture fixture)
      throws IOException, InterruptedException {
    RecoveredArray recovered = adopt(fixture);

    assertKernelAccepts(recovered.files, recovered.content);
  }

  /** Returns the members, now identical, and the content that both nodes read from them. */
  private RecoveredArray adopt(KernelFixture fixture) throws IOException, InterruptedException {
    List<Path> files = new ArrayList<>();
    for (int member = 0; member < fixture.members(); member++) {
      files.add(Files.write(directory.resolve("m" + member), fixture.image(member)));
    }
    byte[] content;
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, files, SESSION, 2)) {
      content = content(nodes, 0);
      assertSectorsMatchAMember(fixture, content);
      assertThat(content(nodes, 1)).as("through the second node").isEqualTo(content);
      nodes.awaitInSync(0);
      assertThat(content(nodes, 0)).as("after the resync").isEqualTo(content);
      awaitSyncAndStop(nodes);
    }
    assertEqualAndClean(files.subList(0, 2));
    return new RecoveredArray(files, sha256(content));
  }

  /**
   * Asserts that each sector matches one of the members. Where the members differ, either copy is
   * acceptable.
   */
  private static void assertSectorsMatchAMember(KernelFixture fixture, byte[] content) {
    byte[] first = fixture.image(0);
    byte[] second = fixture.image(1);
    int start = fixture.facts().at("/members/0/superblock/data_offset").asInt() * 512;
    for (int at = 0; at < content.length; at += 512) {
      ByteBuffer found = ByteBuffer.wrap(content, at, 512);
      assertThat(
              found.equals(ByteBuffer.wrap(first, start + at, 512))
                  || found.equals(ByteBuffer.wrap(second, start + at, 512)))
          .as("sector %d is that of a member", at / 512)
          .isTrue();
    }
  }

  @Repetition(of = "anArrayThatLinuxLeftInMidWriteIsAdoptedByTwoNodes")
  @Test
  void bothSlotsAreDirtyAndOneNodeAssembles() throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, DISK_BYTES, 2, BitmapKind.CLUSTERED, CHUNK);
    leaveDirty(files, 0, 3, 17);
    leaveDirty(files, 1, 90, 91);
    assertThat(differingSectors(files)).isEqualTo(4 * 8);
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, files, SESSION, 1)) {
      awaitSyncAndStop(nodes);
    }
    assertEqualAndClean(files);
  }

  @Repetition(of = "anArrayThatLinuxLeftInMidWriteIsAdoptedByTwoNodes")
  @Test
  void onlyChunkZeroIsDirtyInTheSlotOfADeadNode() throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, DISK_BYTES, 2, BitmapKind.CLUSTERED, CHUNK);
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, files, SESSION, 2)) {
      byte[] block = new byte[4096];
      Arrays.fill(block, (byte) 1);
      try (RawNbd client = nodes.connect(1)) {
        do { // The bits of a write are cleared a few seconds after the write.
          nodes.node(1).resume();
          assertThat(client.write(0, block, true)).isZero();
          nodes.node(1).pause();
        } while (dirtySlots(files) == 0);
        nodes.node(1).kill();
      }
      MemberFiles.corrupt(files.get(1), 4096); // Simulates a write that reached only one member.
      assertThat(differingSectors(files)).isEqualTo(8);

      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> nodes.seesActiveNodes(0, 1));
      awaitSyncAndStop(nodes);
    }
    assertEqualAndClean(files);
  }

  @Repetition(of = "anArrayThatLinuxLeftInMidWriteIsAdoptedByTwoNodes")
  @Test
  void aMemberIsReAddedWithBitsInSeveralSlots() throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, DISK_BYTES, 2, BitmapKind.CLUSTERED, CHUNK);
    String lost = files.get(1).toString();
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, files, SESSION, 2)) {
      nodes.change(0, new NodeRequest.Fail(SharedArrayNodes.ARRAY, lost));
      byte[] data = new byte[256 << 10];
      new SplittableRandom(3).nextBytes(data);
      for (int node = 0; node < 2; node++) {
        try (RawNbd client = nodes.connect(node)) {
          assertThat(client.write((4L + node) << 20, data, true)).isZero();
        }
      }
      assertThat(differingSectors(files)).isEqualTo(1024);

      nodes.change(0, new NodeRequest.ReAdd(SharedArrayNodes.ARRAY, lost));
      awaitSyncAndStop(nodes);
    }
    assertEqualAndClean(files);
  }

  @Repetition(of = "anArrayThatLinuxLeftInMidWriteIsAdoptedByTwoNodes")
  @Test
  void bothNodesAreKilledInMidWriteAndNothingIsLost() throws IOException, InterruptedException {
    killBoth();
  }

  @Tag("nightly")
  @Test
  void theKernelAcceptsAnArrayOfDeadNodesAfterAdoption() throws IOException, InterruptedException {
    RecoveredArray recovered = killBoth();

    assertKernelAccepts(recovered.files, recovered.content);
  }

  private record RecoveredArray(List<Path> files, String content) {}

  private RecoveredArray killBoth() throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, DISK_BYTES, 2, BitmapKind.CLUSTERED, CHUNK);
    List<SoakWriteClient> writers = new ArrayList<>();
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, files, SESSION, 2)) {
      for (int i = 0; i < 2; i++) {
        var ledger = new BlockWriteLedger(i, 2, 512);
        writers.add(new SoakWriteClient(nodes, "ledger" + i, ledger, new SplittableRandom(i)));
      }
      for (SoakWriteClient writer : writers) {
        Awaitility.await().atMost(TestTimeout.AFTER).until(() -> writer.writes() > 300);
      }
      do { // The bits of a write are cleared a few seconds after the write.
        for (int node = 0; node < 2; node++) {
          nodes.node(node).resume();
        }
        for (int node = 0; node < 2; node++) {
          // Both writers may be connected to the same node.
          try (RawNbd client = nodes.connect(node)) {
            assertThat(client.write((16L + node) << 20, new byte[4096], false)).isZero();
          }
        }
        for (int node = 0; node < 2; node++) {
          nodes.node(node).pause();
        }
      } while (dirtySlots(files) < 2);
      for (int node = 0; node < 2; node++) {
        nodes.node(node).kill();
      }

      nodes.node(0).restart();
      nodes.node(1).restart();
      nodes.awaitAllServing();
      for (SoakWriteClient writer : writers) {
        writer.stop();
        writer.check(0);
        writer.check(1);
      }
      String content = sha256(content(nodes, 1));
      awaitSyncAndStop(nodes);
      assertEqualAndClean(files);
      return new RecoveredArray(files, content);
    } finally {
      for (SoakWriteClient writer : writers) {
        writer.close();
      }
    }
  }

  /**
   * Makes the second member differ in these chunks, and sets their bits in one slot on both
   * members.
   */
  private static void leaveDirty(List<Path> files, int slot, int... chunks) throws IOException {
    for (Path file : files) {
      long start = bitmapOffset(file, slot);
      try (var out = new RandomAccessFile(file.toFile(), "rw")) {
        for (int chunk : chunks) {
          out.seek(start + chunk / 8);
          int bits = out.read();
          out.seek(start + chunk / 8);
          out.write(bits | 1 << (chunk % 8));
        }
      }
    }
    for (int chunk : chunks) {
      MemberFiles.corrupt(files.get(1), (long) chunk * CHUNK + 8192);
    }
  }

  private static long bitmapOffset(Path file, int slot) throws IOException {
    var start = new ArrayList<Long>();
    TestArrayCreator.onFiles(
        List.of(file),
        new DeviceAccess.ReadOnly(),
        devices -> {
          BitmapArea area = MemberMetadata.read(devices.getFirst()).bitmapArea().orElseThrow();
          start.add(area.slotOffsetBytes(slot) + BitmapHeaderCodec.BYTES);
        });
    return start.getFirst();
  }

  private static int differingSectors(List<Path> files) throws IOException {
    var count = new ArrayList<Integer>();
    TestArrayCreator.onFiles(
        files,
        new DeviceAccess.ReadOnly(),
        devices -> count.add(MemberAudit.of(devices).differences().size()));
    return count.getFirst();
  }

  private static long dirtySlots(List<Path> files) throws IOException {
    var count = new ArrayList<Long>();
    TestArrayCreator.onFiles(
        files,
        new DeviceAccess.ReadOnly(),
        devices -> count.add(MemberAudit.of(devices).dirtySlots(0)));
    return count.getFirst();
  }

  private static String sha256(byte[] content) {
    return Hashing.sha256().hashBytes(content).toString();
  }

  private static byte[] content(SharedArrayNodes nodes, int node) throws IOException {
    try (RawNbd client = nodes.connect(node)) {
      ByteBuffer all = ByteBuffer.allocate((int) client.size());
      while (all.hasRemaining()) {
        byte[] piece = new byte[Math.min(1 << 20, all.remaining())];
        assertThat(client.read(all.position(), piece)).isZero();
        all.put(piece);
      }
      return all.array();
    }
  }

  /** Waits until all copying has finished, and makes all nodes leave. */
  private static void awaitSyncAndStop(SharedArrayNodes nodes)
      throws IOException, InterruptedException {
    for (int node = 0; node < nodes.count(); node++) {
      if (nodes.node(node).isAlive()) {
        nodes.awaitInSync(node);
        assertThat(nodes.node(node).terminate()).as(nodes.node(node).log()).isZero();
      }
    }
  }

  private static void assertEqualAndClean(List<Path> files) throws IOException {
    mirrorctl("compare", files.get(0), files.get(1)).run();
    assertThat(differingSectors(files)).isZero();
    assertThat(dirtySlots(files)).as("slots with bits").isZero();
  }

  private static void assertKernelAccepts(List<Path> files, String content) {
    Map<String, String> verdict =
        KernelCheck.of(files.toArray(Path[]::new)).expectSha256(content).run();
    assertThat(verdict)
        .containsEntry("clustered", "yes")
        .containsEntry("degraded", "0")
        .containsEntry("mismatch_cnt", "0");
  }
}
