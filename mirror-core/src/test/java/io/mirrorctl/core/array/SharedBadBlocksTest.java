package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests sectors that a member of a clustered array cannot write, which all nodes must know about.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedBadBlocksTest {
  static final int PIECE = 4096;

  static List<SimDisk> withLogs(int count) throws IOException {
    List<SimDisk> disks = ArrayRig.disks(count);
    ArrayRig.createWithBadBlockLog(disks);
    return disks;
  }

  /** Makes all further writes to the given range of this disk fail. */
  static void failWritesTo(SimDisk disk, long offset, long length) throws IOException {
    disk.inject(SimFault.writes(ArrayRig.onDisk(disk, offset, length), IoFailure.MEDIUM));
  }

  static BadBlockLog logged(SimDisk disk) throws IOException {
    return CandidateDisk.read(disk).badBlocks();
  }

  static BadBlockLog at(SimDisk disk, long offset, long length) throws IOException {
    return BadBlockLog.of(ArrayRig.onDisk(disk, offset, length));
  }

  /** Covers both the read units that this disk serves and other units. */
  @Test
  void noNodeReadsARangeFromADiskThatFailedToWriteIt() throws Exception {
    for (int unit = 0; unit < 6; unit++) {
      List<SimDisk> disks = withLogs(2);
      SimDisk bad = disks.get(0);
      long offset = ((long) unit << 20) + CHUNK;
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode one = cluster.join();
        TestNode two = cluster.join();
        one.write(offset, 1, CHUNK);
        failWritesTo(bad, offset + 2 * PIECE, PIECE);
        one.write(offset, 2, CHUNK);
        assertThat(two.read(offset, CHUNK)).isEqualTo(filled(2));
        assertThat(two.state(0)).isInstanceOf(MemberState.InSync.class);
        assertThat(logged(bad)).isEqualTo(at(bad, offset + 2 * PIECE, PIECE));
        assertThat(ArrayRig.superblock(bad).has(SuperblockFeature.BAD_BLOCKS)).isTrue();
        two.write(offset, 3, CHUNK);
        assertThat(one.read(offset, CHUNK)).isEqualTo(filled(3));
        assertThat(cluster.join().read(offset, CHUNK)).isEqualTo(filled(3));
        assertThat(logged(bad).sectors()).isEqualTo(PIECE / 512);
        assertThat(bad.peek(ArrayRig.dataStart(bad) + offset, PIECE))
            .as("the adjacent data is written")
            .isEqualTo(ArrayRig.bytes(3, PIECE));
      }
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        assertThat(cluster.join().read(offset, CHUNK)).isEqualTo(filled(3));
      }
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(
      strings = {
        "held itself",
        "held 1",
        "held 2",
        "committed",
        "settled 1",
        "settled 2",
        "resumed 1"
      })
  void noNodeReadsOldDataIfTheReportingNodeDies(String step) throws Exception {
    for (int unit = 0; unit < 4; unit++) {
      List<SimDisk> disks = withLogs(2);
      SimDisk bad = disks.get(0);
      long offset = (long) unit << 20;
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode one = cluster.joinIdle();
        TestNode two = cluster.join();
        TestNode three = cluster.join();
        one.write(offset, 1, PIECE);
        failWritesTo(bad, offset, PIECE);
        ClusteredArrayRig.dieAt(cluster, one, step);
        CompletableFuture<Void> write = start(() -> one.write(offset, 2, PIECE));
        ClusteredArrayRig.awaitAnyOutcome(write);
        assertThat(one.isDead()).isTrue();
        cluster.steps((_, _) -> {});
        cluster.recoverFrom(one);
        byte[] seen = two.read(offset, PIECE);
        assertThat(three.read(offset, PIECE)).isEqualTo(seen);
        awaitInSync(two);
        awaitInSync(three);
        assertThat(three.read(offset, PIECE)).isEqualTo(seen);
        three.write(offset, 4, PIECE);
        assertThat(two.read(offset, PIECE)).isEqualTo(ArrayRig.bytes(4, PIECE));
        assertThat(two.state(0)).isInstanceOf(MemberState.InSync.class);
        assertThat(logged(bad)).isEqualTo(at(bad, offset, PIECE));
      }
    }
  }

  /**
   * The writer dies at each of its disk requests in turn. Either the other nodes continue, or the
   * power fails everywhere.
   */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void allNodesReadTheSameDataAfterTheWriterDiesAtAnyStep(boolean powerFails) throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      List<SimDisk> disks = withLogs(2);
      long offset = (long) (operations % 4) << 20;
      InProcessTestCluster cluster = new InProcessTestCluster(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      one.write(offset, 1, CHUNK);
      one.array().device().flush();
      one.array().clearIdleBits();
      failWritesTo(disks.get(operations / 4 % 2), offset, PIECE);
      ClusteredArrayRig.dieAtOperation(one, operations);
      ClusteredArrayRig.awaitAnyOutcome(start(() -> one.write(offset, 2, CHUNK)));
      one.disk(0).hook(_ -> {});
      one.disk(1).hook(_ -> {});
      died = one.isDead();
      if (died && powerFails) {
        two.die("no power");
        Random random = new Random(operations);
        disks.forEach(disk -> disk.powerCut(random));
        disks = disks.stream().map(SimDisk::reopen).toList();
        cluster = new InProcessTestCluster(disks);
        two = cluster.join();
      } else if (died) {
        cluster.recoverFrom(one);
      }
      byte[] seen = two.read(offset, CHUNK);
      for (byte each : seen) {
        assertThat(each).isBetween((byte) (died ? 1 : 2), (byte) 2);
      }
      TestNode three = cluster.join();
      assertThat(three.read(offset, CHUNK)).isEqualTo(seen);
      awaitInSync(two);
      awaitInSync(three);
      assertThat(three.read(offset, CHUNK)).isEqualTo(seen);
      three.write(offset, 4, CHUNK);
      assertThat(two.read(offset, CHUNK)).isEqualTo(filled(4));
      for (SimDisk disk : disks) {
        assertThat(two.state(disk.name())).isInstanceOf(MemberState.InSync.class);
      }
      cluster.close();
    }
  }

  @Test
  void aRepairClearsBadBlocksThatAreWritableAgainOnAllNodes() throws Exception {
    List<SimDisk> disks = withLogs(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      failWritesTo(disks.get(0), 0, 2 * PIECE);
      failWritesTo(disks.get(1), 9L * CHUNK, PIECE);
      one.write(0, 1, CHUNK);
      two.write(9L * CHUNK, 2, CHUNK);
      repair(two);
      assertThat(logged(disks.get(0)).sectors()).as("still bad").isEqualTo(2 * PIECE / 512);
      disks.get(0).heal();
      disks.get(1).heal();
      one.write(0, 3, CHUNK); // The node has seen the disk reject the write, and does not retry.
      assertThat(logged(disks.get(0)).sectors()).isEqualTo(2 * PIECE / 512);
      repair(one);
      for (SimDisk disk : disks) {
        assertThat(logged(disk)).isEqualTo(BadBlockLog.EMPTY);
        assertThat(ArrayRig.superblock(disk).has(SuperblockFeature.BAD_BLOCKS)).isFalse();
      }
      awaitInSync(one);
      assertEqual(disks);
      assertClean(cluster, disks);
      two.write(0, 4, CHUNK);
      assertThat(one.read(0, CHUNK)).isEqualTo(filled(4));
      assertEqual(disks);
    }
  }

  private static void repair(TestNode node) throws Exception {
    assertThat(
            node.sync()
                .scrub(new Scrubbing.Correction.Repair())
                .get(TestTimeout.SECONDS, TimeUnit.SECONDS)
                .complete())
        .isTrue();
  }

  @Test
  void aRangeThatIsBadOnAllDisksFailsTheWriteButNoMember() throws Exception {
    List<SimDisk> disks = withLogs(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      failWritesTo(disks.get(0), PIECE, PIECE);
      one.write(0, 2, CHUNK);
      failWritesTo(disks.get(1), PIECE, PIECE);
      failWritesTo(disks.get(1), 3 * PIECE, PIECE);
      assertThatThrownBy(() -> two.write(0, 3, CHUNK))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM));
      // The range is bad on one disk, next to the bad range of the other disk.
      one.write(2 * PIECE, 4, 2 * PIECE);
      assertThat(two.read(2 * PIECE, 2 * PIECE)).isEqualTo(ArrayRig.bytes(4, 2 * PIECE));
      for (int disk = 0; disk < 2; disk++) {
        assertThat(one.state(disk)).isInstanceOf(MemberState.InSync.class);
      }
    }
  }

  /**
   * The chunk is copied for the sake of the adjacent sectors. If the bad range failed the copy
   * again, it would fail forever.
   */
  @Test
  void aResyncCompletesEvenIfARangeIsUnwritableOnAllDisks() throws Exception {
    for (int unit = 0; unit < 4; unit++) {
      List<SimDisk> disks = withLogs(2);
      long offset = (long) unit << 20;
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode one = cluster.join();
        one.write(offset, 1, CHUNK);
        failWritesTo(disks.get(0), offset, PIECE);
        one.write(offset, 2, CHUNK);
        failWritesTo(disks.get(1), offset, PIECE);
        assertThatThrownBy(() -> one.write(offset, 3, CHUNK)).isInstanceOf(IOException.class);
        awaitInSync(one);
        assertThat(one.read(offset + PIECE, PIECE)).isEqualTo(ArrayRig.bytes(3, PIECE));
        one.array().clearIdleBits();
        assertClean(cluster, disks);
      }
    }
  }

  /**
   * Otherwise a sector would be read from one disk on its own, but from another disk when read
   * together with the next sector.
   */
  @Test
  void badRangesAreRoundedToWholePieces() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), PIECE, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      cluster.join().write(PIECE + 1024, 1, 512);
      assertThat(logged(disks.get(0))).isEqualTo(at(disks.get(0), PIECE, PIECE));
    }
  }

  /** If two disks each accept part of a write, the parts must cover the whole write. */
  @Test
  void aWriteSucceedsIfTwoDisksHaveDifferentBadRanges() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    failWritesTo(disks.get(1), 5 * PIECE, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      two.write(0, 2, CHUNK);
      assertThat(one.read(0, CHUNK)).isEqualTo(filled(2));
      assertThat(logged(disks.get(0))).isEqualTo(at(disks.get(0), 0, PIECE));
      assertThat(logged(disks.get(1))).isEqualTo(at(disks.get(1), 5 * PIECE, PIECE));
    }
  }

  /** One range of the remaining disk is unreadable, and the other ranges are saved. */
  @Test
  void aRebuildLogsLostRangesAsBadUntilTheOperatorRepairsThem() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      one.fail(1);
      one.array().members().remove("disk1");
      assertThatThrownBy(() -> two.read(0, PIECE)).isInstanceOf(IOException.class);
      assertThatThrownBy(() -> two.write(0, 3, PIECE)).isInstanceOf(IOException.class);
      two.write(PIECE, 3, PIECE);
      SimDisk fresh = cluster.makeDiscoverable(new SimDisk("fresh", ArrayRig.DISK_BYTES));
      one.add(fresh);
      awaitInSync(one);
      awaitInSync(two);
      assertThat(logged(fresh)).isEqualTo(at(fresh, 0, PIECE));
      assertThatThrownBy(() -> one.read(0, PIECE)).isInstanceOf(IOException.class);
      assertThat(two.read(PIECE, PIECE)).isEqualTo(ArrayRig.bytes(3, PIECE));
      two.sync()
          .scrub(new Scrubbing.Correction.FromDisk("fresh"))
          .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(logged(fresh)).isEqualTo(BadBlockLog.EMPTY);
      two.write(0, 4, PIECE);
      assertThat(one.read(0, PIECE)).isEqualTo(ArrayRig.bytes(4, PIECE));
    }
  }

  /** The range would have to be known as bad before the disk holds any data. */
  @Test
  void aWriteErrorFailsAnAddedDiskDuringItsRebuildButIsLoggedAfterwards() throws Exception {
    List<SimDisk> disks = withLogs(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      one.fail(1);
      one.array().members().remove("disk1");
      SimDisk failing = cluster.makeDiscoverable(new SimDisk("sick", ArrayRig.DISK_BYTES));
      failing.inject(
          SimFault.writes(
              SectorRange.ofLength(ArrayRig.dataStart(disks.get(0)) / 512 + 8, 8),
              IoFailure.MEDIUM));
      one.add(failing);
      ClusteredArrayRig.awaitThat(
          "it is failed", () -> two.state(failing.name()) instanceof MemberState.Faulty);
      two.array().members().remove(failing.name());
      SimDisk fresh = cluster.makeDiscoverable(new SimDisk("fresh", ArrayRig.DISK_BYTES));
      two.add(fresh);
      awaitInSync(one);
      awaitInSync(two);
      failWritesTo(fresh, 0, PIECE);
      CompletableFuture<Void> write = start(() -> one.write(0, 2, CHUNK));
      finish(write);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(2));
      assertThat(two.state(fresh.name())).isInstanceOf(MemberState.InSync.class);
      assertThat(logged(fresh)).isEqualTo(at(fresh, 0, PIECE));
    }
  }

  /** While one node reports the bad range, another node loses the whole disk. */
  @Test
  void aDiskThatAnotherNodeLosesMeanwhileIsFailedForAll() throws Exception {
    List<SimDisk> disks = withLogs(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      failWritesTo(disks.get(0), 0, PIECE);
      List<CompletableFuture<Void>> writes = new ArrayList<>();
      cluster.steps((sender, at) -> {
        if (sender == one && at.equals("held itself") && writes.isEmpty()) {
          two.disk(0).failWith(IoFailure.GONE);
          writes.add(start(() -> two.write(5L * CHUNK, 2, PIECE)));
          ClusteredArrayRig.awaitThat("it is lost there", () -> isLost(two, disks.get(0)));
        }
      });
      one.write(0, 1, CHUNK);
      finish(writes.getFirst());
      assertThat(two.isDead()).as(two.causeOfDeath()).isFalse();
      assertThat(one.state(0)).isInstanceOf(MemberState.Faulty.class);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(1));
    }
  }

  private static boolean isLost(TestNode node, SimDisk disk) {
    return node.array().waits().stream()
        .anyMatch(wait ->
            wait instanceof ArrayWait.Unrecorded lost && lost.disks().contains(disk.name()));
  }

  /** The data was on no other disk, and may have been lost with this disk. */
  @Test
  void aWriteThatReachedOnlyAFailedDiskIsNotAcknowledged() throws Exception {
    List<SimDisk> disks = withLogs(3);
    failWritesTo(disks.get(0), 0, PIECE);
    try (var mirror = ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), disks)) {
      ArrayRig.write(mirror, 0, 1, CHUNK);
      disks.get(2).inject(SimFault.everything(IoFailure.GONE));
      disks.get(1).inject(SimFault.writes(new SectorRange(8, 16), IoFailure.GONE));
      assertThatThrownBy(() -> ArrayRig.write(mirror, 0, 2, CHUNK)).isInstanceOf(IOException.class);
      assertThatThrownBy(() -> ArrayRig.read(mirror, 0, PIECE)).isInstanceOf(IOException.class);
      assertThat(ArrayRig.read(mirror, PIECE, PIECE)).isEqualTo(ArrayRig.bytes(2, PIECE));
    }
  }

  /** The flush would guarantee data that only this disk has received. */
  @Test
  void aFlushFailsIfTheOnlyCopyOfARangeMayHaveBeenLost() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    List<RestartingDisk> served = disks.stream().map(RestartingDisk::new).toList();
    try (var mirror = ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), served)) {
      ArrayRig.write(mirror, 0, 1, CHUNK);
      mirror.flush();
      ArrayRig.write(mirror, 0, 2, CHUNK);
      served.get(1).restart();
      assertThatThrownBy(mirror::flush).isInstanceOf(IOException.class);
      mirror.flush();
    }
  }

  /** A permanently bad range does not prevent the adjacent sectors from being checked. */
  @Test
  void aRepairComparesTheSectorsNextToABadRange() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(0), 0, PIECE);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      one.write(0, 1, CHUNK);
      one.array().clearIdleBits();
      SimDisk other = disks.get(1);
      other.corrupt(ArrayRig.dataStart(other) + 2 * PIECE, ArrayRig.bytes(9, PIECE));
      one.sync()
          .scrub(new Scrubbing.Correction.FromDisk("disk0"))
          .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(other.peek(ArrayRig.dataStart(other) + 2 * PIECE, PIECE))
          .isEqualTo(ArrayRig.bytes(1, PIECE));
      assertThat(one.read(0, CHUNK)).isEqualTo(filled(1));
    }
  }

  @Test
  void aStandaloneNodeAlsoLogsTheBadBlocksOfAClusteredArray() throws Exception {
    List<SimDisk> disks = withLogs(2);
    failWritesTo(disks.get(1), 0, PIECE);
    try (var mirror = ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), disks)) {
      ArrayRig.write(mirror, 0, 7, CHUNK);
      assertThat(ArrayRig.read(mirror, 0, CHUNK)).isEqualTo(filled(7));
      assertThat(ArrayRig.member(mirror, disks.get(1)).badSectors()).isEqualTo(PIECE / 512);
      assertThat(ArrayRig.state(mirror, disks.get(1))).isInstanceOf(MemberState.InSync.class);
    }
  }
}
