package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.SharedBadBlocksTest.PIECE;
import static io.mirrorctl.core.array.SharedBadBlocksTest.at;
import static io.mirrorctl.core.array.SharedBadBlocksTest.failWritesTo;
import static io.mirrorctl.core.array.SharedBadBlocksTest.logged;
import static io.mirrorctl.core.array.SharedBadBlocksTest.withLogs;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests what is and is not written to the bad-block logs of members. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedBadBlockLogTest {
  @Test
  void aReAddedDiskSuppliesTheOtherDisksBadBlocksUnlessTheirChunkWasWritten() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    failWritesTo(disks.get(0), 5L * CHUNK, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      one.write(5L * CHUNK, 2, CHUNK);
      one.array().clearIdleBits();
      one.fail(1);
      two.write(PIECE, 3, PIECE);
      two.reAdd(1);
      awaitInSync(one);
      awaitInSync(two);
      assertThat(two.read(5L * CHUNK, CHUNK)).isEqualTo(filled(2));
      assertThat(one.read(PIECE, PIECE)).isEqualTo(ArrayRig.bytes(3, PIECE));
      assertThatThrownBy(() -> two.read(0, PIECE)).isInstanceOf(IOException.class);
      assertThat(logged(disks.get(1))).isEqualTo(at(disks.get(1), 0, PIECE));
      one.sync()
          .scrub(new Scrubbing.Correction.FromDisk("disk1"))
          .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(two.read(0, PIECE)).isEqualTo(ArrayRig.bytes(1, PIECE));
    }
  }

  @Test
  void aDiskWhoseLogIsFullIsFailed() throws Exception {
    List<SimDisk> disks = withLogs(2);
    SimDisk bad = disks.get(0);
    int entries = 8 * 512 / 8;
    List<SectorRange> all = new ArrayList<>();
    for (int i = 0; i < entries - 1; i++) {
      all.add(ArrayRig.onDisk(bad, 2L * i * PIECE, PIECE));
    }
    log(bad, BadBlockLog.of(all));
    long last = 2L * entries * PIECE;
    failWritesTo(bad, last - PIECE, 4 * PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(last, 1, PIECE);
      assertThat(two.state(0)).isInstanceOf(MemberState.InSync.class);
      assertThat(logged(bad).ranges()).hasSize(entries);
      two.write(last + 2 * PIECE, 2, PIECE);
      assertThat(one.state(0)).isInstanceOf(MemberState.Faulty.class);
      assertThat(one.read(last, PIECE)).isEqualTo(ArrayRig.bytes(1, PIECE));
      assertThat(one.read(last + 2 * PIECE, PIECE)).isEqualTo(ArrayRig.bytes(2, PIECE));
    }
  }

  @Test
  void aWriteThatWouldSplitARangeOfAFullLogChangesNoMetadata() throws Exception {
    List<SimDisk> disks = withLogs(2);
    SimDisk bad = disks.get(0);
    List<SectorRange> all = new ArrayList<>();
    for (int i = 0; i < 8 * 512 / 8; i++) {
      all.add(ArrayRig.onDisk(bad, 2L * i * PIECE, PIECE));
    }
    log(bad, BadBlockLog.of(all));
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      one.write(PIECE, 1, PIECE);
      long events = ArrayRig.superblock(bad).events();
      one.write(512, 2, 512);
      assertThat(ArrayRig.superblock(bad).events()).isEqualTo(events);
      assertThat(logged(bad)).isEqualTo(BadBlockLog.of(all));
      assertThat(one.read(512, 512)).isEqualTo(ArrayRig.bytes(2, 512));
    }
  }

  private static void log(SimDisk disk, BadBlockLog bad) throws IOException {
    Superblock own =
        ArrayRig.superblock(disk).toBuilder().with(SuperblockFeature.BAD_BLOCKS).build();
    long place = (own.superOffset() + own.bblogOffset()) * SectorRange.SECTOR_BYTES;
    disk.corrupt(place, bad.encode(own.bblogShift(), own.bblogSize()).array());
    byte[] superblock = new byte[4096];
    SuperblockCodec.encode(own).get(superblock);
    disk.corrupt(own.superOffset() * SectorRange.SECTOR_BYTES, superblock);
  }

  @Test
  void aDiskWhoseLogCannotBeWrittenIsFailed() throws Exception {
    List<SimDisk> disks = withLogs(2);
    SimDisk bad = disks.get(0);
    long behindBitmap = 100;
    bad.inject(
        SimFault.writes(
            new SectorRange(behindBitmap, ArrayRig.dataStart(bad) / 512 + 8), IoFailure.MEDIUM));
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      assertThat(two.state(0)).isInstanceOf(MemberState.Faulty.class);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(1));
    }
  }

  /** The power may fail before the superblock that points to the new log is written. */
  @Test
  void writingANewLogLeavesThePreviousOneIntact() throws Exception {
    List<SimDisk> disks = withLogs(2);
    SimDisk bad = disks.get(0);
    failWritesTo(bad, 0, 4L << 20);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      for (int i = 0; i < 3; i++) {
        BadBlockLog before = logged(bad);
        byte[] superblock = bad.peek(4096, 4096);
        one.write(2L * i * PIECE, i, PIECE);
        BadBlockLog after = logged(bad);
        byte[] next = bad.peek(4096, 4096);
        assertThat(after.ranges()).hasSize(i + 1);
        bad.corrupt(4096, superblock);
        assertThat(logged(bad)).isEqualTo(before);
        bad.corrupt(4096, next);
      }
    }
  }

  /**
   * Otherwise the range would be marked bad on the remaining member, which still has the earlier
   * data.
   */
  @Test
  void aBadRangeIsNotLoggedIfTheOtherMembersFailInTheSameChange() throws Exception {
    List<SimDisk> disks = withLogs(2);
    long offset = 3L << 20;
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(offset, 1, CHUNK);
      one.array().clearIdleBits();
      failWritesTo(disks.get(0), offset, PIECE);
      cluster.steps((sender, at) -> {
        if (sender == one && at.equals("held itself")) {
          disks.get(1).inject(SimFault.everything(IoFailure.GONE));
        }
      });
      assertThatThrownBy(() -> one.write(offset, 2, CHUNK)).isInstanceOf(IOException.class);
      assertThat(two.state(1)).isInstanceOf(MemberState.Faulty.class);
      assertThat(logged(disks.get(0))).isEqualTo(BadBlockLog.EMPTY);
      assertThat(two.read(offset, PIECE)).isEqualTo(ArrayRig.bytes(1, PIECE));
    }
  }

  /** The in-flight writes of a node that was declared dead may arrive late. */
  @Test
  void aLogOverwrittenByALateWriteIsRewrittenWithTheSuperblocks() throws Exception {
    List<SimDisk> disks = withLogs(2);
    SimDisk bad = disks.get(0);
    failWritesTo(bad, 0, PIECE);
    failWritesTo(bad, 2 * PIECE, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, PIECE);
      byte[] before = bad.peek(4096, 4096);
      one.write(2 * PIECE, 1, PIECE);
      BadBlockLog both = logged(bad);
      Superblock own = ArrayRig.superblock(bad);
      long log = (own.superOffset() + own.bblogOffset()) * SectorRange.SECTOR_BYTES;
      bad.corrupt(log, BadBlockLog.EMPTY.encode(own.bblogShift(), own.bblogSize()).array());
      bad.corrupt(4096, before);
      assertThat(logged(bad)).isNotEqualTo(both);
      for (TestNode node : cluster.nodes()) {
        node.control().rewrite(two.slot());
      }
      assertThat(logged(bad)).isEqualTo(both);
    }
  }

  @Test
  void aReAddedDiskKeepsItsBadBlockLog() throws Exception {
    List<SimDisk> disks = withLogs(2);
    for (int unit = 0; unit < 4; unit++) {
      long offset = (long) unit << 20;
      SimDisk bad = disks.get(0);
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode one = cluster.join();
        TestNode two = cluster.join();
        one.write(offset, 1, CHUNK);
        failWritesTo(bad, offset, PIECE);
        one.write(offset, 2, CHUNK);
        BadBlockLog before = logged(bad);
        one.array().clearIdleBits();
        one.fail(0);
        two.write(offset + PIECE, 3, PIECE);
        two.reAdd(0);
        awaitInSync(one);
        awaitInSync(two);
        assertThat(logged(bad)).isEqualTo(before);
        assertThat(one.read(offset, PIECE)).isEqualTo(ArrayRig.bytes(2, PIECE));
        assertThat(two.read(offset + PIECE, PIECE)).isEqualTo(ArrayRig.bytes(3, PIECE));
      }
    }
  }

  /** Without a cluster, the log behaves as in Linux: a sector that is written is good again. */
  @Test
  void theLogSurvivesBitmapRemovalAndPreventsBitmapReplacement() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    try (var mirror = ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), disks)) {
      ArrayRig.write(mirror, 0, 7, CHUNK);
      var another = new NextBitmap(BitmapKind.CLUSTERED, 8, "c", CHUNK);
      assertThatThrownBy(() -> mirror.array().checkBitmap(another))
          .hasMessageContaining("bad-block log");
      mirror.array().clearIdleBits();
      mirror.array().changeBitmapAtStop(NextBitmap.NONE);
    }
    disks = disks.stream().map(SimDisk::reopen).toList();
    assertThat(logged(disks.get(0))).isEqualTo(at(disks.get(0), 0, PIECE));
    disks.get(0).heal();
    try (var mirror = ArrayRig.assemble(disks)) {
      assertThat(ArrayRig.read(mirror, 0, CHUNK)).isEqualTo(filled(7));
      ArrayRig.write(mirror, 0, 8, CHUNK);
    }
    assertThat(logged(disks.get(0).reopen())).isEqualTo(BadBlockLog.EMPTY);
    assertEqual(disks.stream().map(SimDisk::reopen).toList());
  }

  @Test
  void withoutALogAWriteErrorFailsTheDiskAsInLinux() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    failWritesTo(disks.get(0), 0, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      assertThat(two.state(0)).isInstanceOf(MemberState.Faulty.class);
    }
  }
}
