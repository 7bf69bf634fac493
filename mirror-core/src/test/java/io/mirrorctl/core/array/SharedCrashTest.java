package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitAnyOutcome;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.begin;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.copyAll;
import static io.mirrorctl.core.array.ClusteredArrayRig.dieAtOperation;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests an array that several nodes use, some of which die. */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedCrashTest {
  /** Kills the node when its write has reached all disks except the given disk. */
  private static void dieInMidWrite(
      TestNode node, List<SimDisk> disks, int without, long offset, int fill) throws Exception {
    var stop =
        new ClusteredArrayRig.WriteBlocker(disks.get(without), node.disk(without), offset, CHUNK);
    CompletableFuture<Void> write = start(() -> node.write(offset, fill, CHUNK));
    stop.awaitReached();
    for (int disk = 0; disk < disks.size(); disk++) {
      if (disk != without) {
        SimDisk other = disks.get(disk);
        long place = ArrayRig.dataStart(other) + offset;
        awaitThat(
            "the others have it", () -> Arrays.equals(other.peek(place, CHUNK), filled(fill)));
      }
    }
    node.die("killed in mid-write");
    stop.release();
    awaitAnyOutcome(write);
    assertThat(write).isCompletedExceptionally();
  }

  /**
   * I10: this also holds if the member that serves reads has the new data, or is the only member
   * without it.
   */
  @Test
  void aTakeoverPreservesDataThatWasAlreadyRead() throws Exception {
    for (int without = 0; without < 2; without++) {
      for (int unit = 0; unit < 6; unit++) {
        List<SimDisk> disks = clustered(2);
        try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
          TestNode one = cluster.joinIdle();
          TestNode two = cluster.join();
          long offset = ((long) unit << 20) + CHUNK;
          one.write(offset, 1, CHUNK);
          one.array().clearIdleBits();
          two.write(offset + 4L * CHUNK, 5, CHUNK);
          dieInMidWrite(one, disks, without, offset, 2);
          byte[] before = two.read(offset, CHUNK);
          disks.forEach(SimDisk::clearLog);
          cluster.recoverFrom(one);
          awaitInSync(two);
          assertThat(two.read(offset, CHUNK)).isEqualTo(before);
          assertEqual(disks);
          assertOnlyTheseBytesWereWritten(disks, offset, CHUNK);
          assertClean(cluster, disks);
        }
      }
    }
  }

  private static void assertOnlyTheseBytesWereWritten(List<SimDisk> disks, long offset, long length)
      throws IOException {
    long written = 0;
    for (SimDisk disk : disks) {
      long data = ArrayRig.dataStart(disk);
      SectorRange there = ArrayRig.onDisk(disk, offset, length);
      for (SimOperation.Logged logged : disk.log()) {
        SimOperation operation = logged.operation();
        if (operation.kind() != SimOperation.Kind.READ && operation.offset() >= data) {
          assertThat(
                  there.contains(SectorRange.coveringBytes(operation.offset(), operation.length())))
              .as("%s of %s is in the chunk of the dead", operation, disk)
              .isTrue();
          written += operation.length();
        }
      }
    }
    assertThat(written).as("bytes that were copied").isEqualTo(length);
  }

  /**
   * A8: bitmap pages of slots other than 0 are not written (CVE-2025-22124). T8: of two dirty
   * slots, one is overwritten before it was read. T3: one of the chunks is the first.
   */
  @Test
  void theAssemblingNodeResyncsTheDirtyChunksOfAllDeadNodes() throws Exception {
    for (int without = 0; without < 2; without++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      TestNode three = cluster.joinIdle();
      dieInMidWrite(one, disks, without, 0, 1);
      dieInMidWrite(two, disks, 1 - without, 20L * CHUNK, 2);
      dieInMidWrite(three, disks, without, 111L * CHUNK, 3);
      cluster.recoverFrom(one);
      cluster.recoverFrom(two);
      cluster.recoverFrom(three);
      TestNode next = cluster.join();
      assertThat(next.slot()).as("a slot of the dead, or the last free one").isEqualTo(3);
      awaitInSync(next);
      assertEqual(disks);
      assertClean(cluster, disks);
      cluster.close();
    }
  }

  /** T3: bit 0 is mistaken for "none". T10: only chunk 0 is dirty, and nothing is resynced. */
  @Test
  void aSlotWithOnlyChunkZeroDirtyIsTakenOver() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      dieInMidWrite(one, disks, 1, 0, 1);
      assertThat(Arrays.equals(ArrayRig.data(disks.get(0)), ArrayRig.data(disks.get(1)))).isFalse();
      cluster.recoverFrom(one);
      awaitInSync(two);
      assertEqual(disks);
      assertClean(cluster, disks);
    }
  }

  /**
   * T1: a dead node's slot is cleared before its bits are durable elsewhere. Tried at each
   * operation of the takeover. Also A8.
   */
  @Tag("slow")
  @Test
  void whenTheAdopterDiesNoBitIsLost() throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      TestNode three = cluster.join();
      dieInMidWrite(one, disks, operations % 2, 30L * CHUNK, 1);
      dieAtOperation(two, operations);
      cluster.recoverFrom(one);
      died = two.isDead();
      two.disk(0).hook(_ -> {});
      two.disk(1).hook(_ -> {});
      if (died) {
        cluster.recoverFrom(two);
      } else {
        two.startSync();
      }
      awaitInSync(three);
      if (!died) {
        awaitInSync(two);
      }
      assertEqual(disks);
      assertClean(cluster, disks);
      cluster.close();
    }
  }

  /** R17: this also holds if all nodes die during a takeover. */
  @Tag("slow")
  @Test
  void theNextNodeCompletesAnInterruptedTakeover() throws Exception {
    for (int operations = 1; operations <= 30; operations++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      dieInMidWrite(one, disks, operations % 2, 30L * CHUNK, 1);
      dieAtOperation(two, operations);
      cluster.recoverFrom(one);
      if (!two.isDead()) {
        two.die("killed after the takeover");
      }
      cluster.recoverFrom(two);
      TestNode three = cluster.join();
      awaitInSync(three);
      assertEqual(disks);
      assertClean(cluster, disks);
      cluster.close();
    }
  }

  /** R4. */
  @Test
  void aMemberIsNotActivatedWhenANodeDiedSinceThePassBegan() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode two = cluster.joinIdle();
      TestNode one = cluster.joinIdle();
      TestNode three = cluster.joinIdle();
      one.fail(1);
      one.write(0, 1, CHUNK);
      one.reAdd(1);
      SyncCopyPass pass = begin(one).orElseThrow();
      copyAll(one, pass);
      long offset = 40L * CHUNK;
      dieInMidWrite(three, disks, 1, offset, 3);
      cluster.recoverFrom(three); // Node two takes over the slot.
      assertThat(two.array().status().neededChunks()).isEqualTo(1);
      assertThat(pass.finish()).isFalse();
      assertThat(one.state(1)).isInstanceOf(MemberState.Recovering.class);
      SyncCopyPass again = begin(one).orElseThrow();
      copyAll(one, again);
      assertThat(again.finish()).isTrue();
      assertThat(two.state(1)).isInstanceOf(MemberState.InSync.class);
      assertEqual(disks);
    }
  }

  @Test
  void noRebuildBeginsBeforeTheBitsOfADeadNodeAreKnown() throws Exception {
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(clustered(2))) {
      TestNode one = cluster.joinIdle();
      TestNode dead = cluster.joinIdle();
      one.fail(1);
      one.write(0, 1, CHUNK);
      one.reAdd(1);
      dead.die("killed");
      cluster.declareDead(dead);

      Optional<SyncCopyPass> pass = begin(one);
      pass.ifPresent(SyncCopyPass::abort);
      cluster.recoverFrom(dead);

      assertThat(pass).as("the rebuild").isEmpty();
    }
  }

  @Test
  void aMemberIsNotActivatedWhileAChunkStillNeedsCopying() throws Exception {
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(clustered(2))) {
      TestNode node = cluster.joinIdle();
      node.fail(1);
      node.write(0, 1, CHUNK);
      node.reAdd(1);

      assertThat(begin(node).orElseThrow().finish()).as("activated").isFalse();
      assertThat(node.state(1)).isInstanceOf(MemberState.Recovering.class);
    }
  }

  /** R4: the dead node's bits are not visible yet. */
  @Test
  void noMemberIsRebuiltWhileASlotWaitsForItsTakeover() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.joinIdle();
      one.fail(1);
      one.write(0, 1, CHUNK);
      three.die("killed");
      cluster.declareDead(three);
      assertThat(cluster.deaths()).isNegative();
      int before = cluster.resyncsBegun();
      finish(start(() -> two.reAdd(1)));
      Thread.sleep(300);
      assertThat(cluster.resyncsBegun() - before).as("requested turns").isLessThan(8);
      assertThat(two.state(1)).isInstanceOf(MemberState.Recovering.class);
      cluster.recoverFrom(three);
      awaitInSync(one);
      awaitInSync(two);
      assertEqual(disks);
    }
  }

  /** Otherwise the node that takes over its slot misses those bits. */
  @Test
  void aMemberThatStaysInSyncAfterALocalFailureGetsTheBitsThatItMissed() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      var write = new AtomicReference<CompletableFuture<Void>>();
      cluster.steps((sender, at) -> {
        if (sender == two && at.equals("held itself")) {
          one.disk(0).failWith(IoFailure.GONE);
          one.disk(2).failWith(IoFailure.GONE);
          write.set(start(() -> one.write(0, 5, CHUNK)));
          awaitThat("disk 1 alone has it", () -> isOn(disks.get(1), 5));
          boolean _ = one.disk(0).heal() && one.disk(2).heal();
        }
      });
      two.disk(1).failWith(IoFailure.GONE);
      two.write(9L * CHUNK, 9, CHUNK);
      cluster.steps((_, _) -> {});
      boolean _ = two.disk(1).heal();
      finish(write.get());
      assertThat(one.state(2)).isInstanceOf(MemberState.InSync.class);
      assertThat(cluster.slot(2, one.slot()).dirtyRanges()).isNotEmpty();
    }
  }

  /** Returns whether the array's first chunk on this disk begins with the given value. */
  private static boolean isOn(SimDisk disk, int fill) {
    try {
      return disk.peek(ArrayRig.onDisk(disk, 0, CHUNK).startBytes(), 1)[0] == fill;
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  @Test
  void theWindowOfADeadNodeStaysUntilItsBitsAreTakenOver() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      ClusterPort.Permit permit = one.beginResync();
      permit.announce(List.of(ClusterPort.Window.of(SectorRange.coveringBytes(0, CHUNK))));
      one.die("killed while it copied");
      var write = start(() -> two.write(0, 1, CHUNK));
      assertWaits(write);
      cluster.recoverFrom(one);
      finish(write);
      finish(start(() -> two.beginResync().close()));
    }
  }

  @Test
  void anotherNodeContinuesTheRebuildOfANodeThatDies() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      one.fail(1);
      for (int chunk = 0; chunk < 100; chunk++) {
        (chunk % 2 == 0 ? one : two).write((long) chunk * CHUNK, chunk, CHUNK);
      }
      one.reAdd(1);
      AtomicInteger copied = new AtomicInteger();
      long data = ArrayRig.dataStart(disks.get(1));
      one.disk(1)
          .hook(operation -> {
            if (operation.kind() == SimOperation.Kind.WRITE
                && operation.offset() >= data
                && copied.incrementAndGet() == 50) {
              one.die("killed while it filled a member");
            }
          });
      one.startSync();
      awaitThat("it dies", one::isDead);
      cluster.recoverFrom(one);
      two.startSync();
      awaitInSync(two);
      for (int chunk = 0; chunk < 100; chunk++) {
        assertThat(two.read((long) chunk * CHUNK, CHUNK)).isEqualTo(filled(chunk));
      }
      assertEqual(disks);
      assertClean(cluster, disks);
    }
  }
}
