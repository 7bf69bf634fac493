package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitAnyOutcome;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.tiers.Repetition;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests an array that several healthy nodes use. */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedArrayTest {
  /**
   * Nodes that share an array write without finishing earlier atomic writes, so an old atomic write
   * must not be replayed later.
   */
  @Test
  void joiningClearsTheRedoFlagInTheSuperblocks() throws Exception {
    List<SimDisk> disks = clustered(2);
    for (SimDisk disk : disks) {
      ArrayRig.rewrite(disk, superblock -> superblock.keepsRedo(true));
    }
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      assertThat(cluster.join().array().isReadOnly()).isFalse();
      for (SimDisk disk : disks) {
        assertThat(ArrayRig.superblock(disk).keepsRedo()).isFalse();
      }
    }
  }

  @Test
  void aWriteIsVisibleOnAnotherNode() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      var left =
          start(() -> {
            for (int chunk = 0; chunk < 100; chunk += 2) {
              one.write((long) chunk * CHUNK, 1 + chunk, CHUNK);
            }
          });
      var right =
          start(() -> {
            for (int chunk = 1; chunk < 100; chunk += 2) {
              two.write((long) chunk * CHUNK, 1 + chunk, CHUNK);
            }
          });
      finish(left);
      finish(right);
      for (int chunk = 0; chunk < 100; chunk++) {
        TestNode other = chunk % 2 == 0 ? two : one;
        assertThat(other.read((long) chunk * CHUNK, CHUNK)).isEqualTo(filled(1 + chunk));
      }
      assertEqual(disks);
      assertClean(cluster, disks);
    }
  }

  /** R21: two nodes write different sectors of one block. */
  @Test
  void requestsThatAreNotWholeSectorsAreRefused() throws Exception {
    List<SimDisk> disks =
        List.of(new SimDisk("disk0", 8 << 20, 512), new SimDisk("disk1", 8 << 20, 4096));
    ArrayRig.createArray(BitmapKind.CLUSTERED, disks);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      var device = cluster.join().array().device();
      assertThat(device.blockSizes().minimum()).isEqualTo(4096);
      List<ClusteredArrayRig.Work> requests =
          List.of(
              () -> device.write(512, ArrayRig.filled(1, 4096), WriteOption.NONE),
              () -> device.write(0, ArrayRig.filled(1, 512), WriteOption.NONE),
              () -> device.read(0, ByteBuffer.allocate(512)),
              () -> device.writeZeroes(4096, 512, WriteOption.NONE),
              () -> device.discard(512, 4096, WriteOption.NONE));
      for (ClusteredArrayRig.Work request : requests) {
        assertThatThrownBy(request::run)
            .isInstanceOfSatisfying(
                DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.INVALID));
      }
      device.write(4096, ArrayRig.filled(1, 4096), WriteOption.NONE);
    }
  }

  /** R3. */
  @Test
  void aMemberThatFailsOnOneNodeIsFaultyOnAllBeforeTheWriteReturns() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      TestNode three = cluster.joinIdle();
      long before = cluster.superblock(0).events();
      one.disk(1).failWith(IoFailure.GONE);
      one.write(0, 7, CHUNK);
      for (TestNode node : List.of(one, two, three)) {
        assertThat(node.state(1)).isInstanceOf(MemberState.Faulty.class);
        assertThat(node.read(0, CHUNK)).isEqualTo(filled(7));
      }
      for (int disk : List.of(0, 2)) {
        Superblock superblock = cluster.superblock(disk);
        assertThat(superblock.events()).isGreaterThan(before);
        assertThat(superblock.roleOf(1)).isEqualTo(Superblock.ROLE_FAULTY);
      }
      two.write(0, 8, CHUNK);
      assertThat(three.read(0, CHUNK)).isEqualTo(filled(8));
      assertThat(disks.get(1).peek(ArrayRig.dataStart(disks.get(0)), CHUNK))
          .as("no node writes to the disk")
          .isEqualTo(new byte[CHUNK]);
    }
  }

  /** R3: no node reads the failed member after the write that failed it has returned. */
  @Test
  void readsStayMonotonicWhenAMemberFails() throws Exception {
    for (int round = 0; round < 20; round++) {
      List<SimDisk> disks = clustered(3);
      try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
        TestNode one = cluster.joinIdle();
        TestNode two = cluster.joinIdle();
        AtomicBoolean stop = new AtomicBoolean();
        int[] newest = {0};
        var reader =
            start(() -> {
              int seen = 0;
              while (!stop.get()) {
                int least;
                synchronized (newest) {
                  least = newest[0];
                }
                int found = two.read(0, 512)[0];
                assertThat(found).isGreaterThanOrEqualTo(Math.max(seen, least));
                seen = found;
              }
            });
        for (int value = 1; value <= 20; value++) {
          if (value == 10) {
            one.disk(round % 3).failWith(IoFailure.GONE);
          }
          one.write(0, value, 512);
          synchronized (newest) {
            newest[0] = value;
          }
        }
        stop.set(true);
        finish(reader);
      }
    }
  }

  /** R11: each of two nodes loses a different member, and none is left. */
  @Tag("slow")
  @Test
  void whenTwoNodesLoseDifferentMembersOneStays() throws Exception {
    for (int round = 0; round < 30; round++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = new InProcessTestCluster(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      TestNode three = cluster.joinIdle();
      three.write(5L * CHUNK, 5, CHUNK);
      CyclicBarrier together = new CyclicBarrier(2);
      breakTogether(one.disk(0), together);
      breakTogether(two.disk(1), together);
      var first = start(() -> one.write(0, 1, CHUNK));
      var second = start(() -> two.write(CHUNK, 2, CHUNK));
      awaitAnyOutcome(first);
      awaitAnyOutcome(second);
      for (TestNode node : List.of(one, two)) {
        if (node.isDead()) {
          cluster.recoverFrom(node);
        }
      }
      assertThat(three.isDead()).isFalse();
      var states = List.of(three.state(0), three.state(1));
      assertThat(states).filteredOn(MemberState.InSync.class::isInstance).hasSize(1);
      assertThat(three.read(5L * CHUNK, CHUNK)).isEqualTo(filled(5));
      if (!first.isCompletedExceptionally()) {
        assertThat(three.read(0, CHUNK)).isEqualTo(filled(1));
      }
      if (!second.isCompletedExceptionally()) {
        assertThat(three.read(CHUNK, CHUNK)).isEqualTo(filled(2));
      }
      three.write(9L * CHUNK, 9, CHUNK);
      cluster.close();
    }
  }

  private static void breakTogether(NodeDisk disk, CyclicBarrier together) {
    AtomicBoolean first = new AtomicBoolean(true);
    disk.hook(operation -> {
      if (operation.kind() == SimOperation.Kind.WRITE && operation.length() == CHUNK) {
        if (first.getAndSet(false)) {
          try {
            together.await(TestTimeout.SECONDS, TimeUnit.SECONDS);
          } catch (Exception e) {
            throw new AssertionError(e);
          }
          disk.failWith(IoFailure.GONE);
        }
      }
    });
  }

  /**
   * R19: a degraded write misses a member that has come back. Two guards prevent that, the hold and
   * the drained window. Without the first alone, this test still passes.
   */
  @Test
  void aDegradedWriteInFlightCompletesBeforeTheMemberIsReAdded() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.joinIdle();
      one.fail(1);
      ClusteredArrayRig.WriteBlocker stop =
          new ClusteredArrayRig.WriteBlocker(disks.get(0), two.disk(0), 7L * CHUNK, CHUNK);
      var write = start(() -> two.write(7L * CHUNK, 7, CHUNK));
      stop.awaitReached();
      var reAdd = start(() -> one.reAdd(1));
      assertWaits(reAdd);
      stop.release();
      finish(write);
      finish(reAdd);
      awaitInSync(one);
      assertEqual(disks);
      assertThat(one.read(7L * CHUNK, CHUNK)).isEqualTo(filled(7));
    }
  }

  /** R19: the bitmap that a member had when it was excluded is meaningless. */
  @Test
  void aReAddedMemberHasTheSlotsOfAllNodes() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      one.write(90L * CHUNK, 1, CHUNK);
      one.fail(1);
      two.write(4L * CHUNK, 2, CHUNK);
      for (int slot = 0; slot < InProcessTestCluster.SLOTS; slot++) {
        var area =
            BitmapSlotStorage.area(
                cluster.superblock(1),
                ArrayInternals.of(one.array()).bitmap().geometry(),
                ArrayInternals.of(one.array()).bitmap().header().slots());
        disks.get(1).corrupt(area.pageOffsetBytes(slot, 0) + 512, ArrayRig.bytes(0x55, 512));
      }
      one.reAdd(1);
      for (int slot = 0; slot < InProcessTestCluster.SLOTS; slot++) {
        assertThat(cluster.slot(1, slot).dirtyRanges())
            .as("slot %d", slot)
            .isEqualTo(cluster.slot(0, slot).dirtyRanges());
      }
      two.write(5L * CHUNK, 3, CHUNK);
      assertThat(cluster.slot(1, 1).isDirty(5)).as("it takes bits from now on").isTrue();
    }
  }

  /** R6: three members, two of them failing and coming back in every order. */
  @Repetition(of = "whenTwoNodesLoseDifferentMembersOneStays")
  @Test
  void noOrderOfFailuresAndReturnsLosesAWrite() throws Exception {
    List<List<Integer>> orders = new ArrayList<>();
    permute(new ArrayList<>(List.of(0, 1, 2, 3, 4, 5)), 0, orders);
    for (List<Integer> order : orders) {
      boolean possible = order.indexOf(0) < order.indexOf(2) && order.indexOf(1) < order.indexOf(3);
      if (possible) {
        failAndReturn(order);
      }
    }
  }

  private static void failAndReturn(List<Integer> order) throws Exception {
    List<SimDisk> disks = ArrayRig.smallDisks(3);
    ArrayRig.createArray(BitmapKind.CLUSTERED, disks);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      for (int what : order) {
        switch (what) {
          case 0 -> two.fail(1);
          case 1 -> one.fail(2);
          case 2 -> two.reAdd(1);
          case 3 -> one.reAdd(2);
          case 4 -> one.write(3L * CHUNK, 1, CHUNK);
          default -> two.write(9L * CHUNK, 2, CHUNK);
        }
        awaitThat(
            "what can be copied is copied, order " + order,
            () ->
                one.sync().isIdle()
                    && two.sync().isIdle()
                    && !(one.state(1) instanceof MemberState.Recovering)
                    && !(one.state(2) instanceof MemberState.Recovering));
        one.array().clearIdleBits();
        two.array().clearIdleBits();
      }
      assertThat(one.array().status().degraded()).as("%s", order).isFalse();
      assertThat(two.read(3L * CHUNK, CHUNK)).as("%s", order).isEqualTo(filled(1));
      assertThat(one.read(9L * CHUNK, CHUNK)).as("%s", order).isEqualTo(filled(2));
      assertEqual(disks);
      assertClean(cluster, disks);
    }
  }

  private static void permute(List<Integer> left, int from, List<List<Integer>> all) {
    if (from == left.size()) {
      all.add(List.copyOf(left));
      return;
    }
    for (int i = from; i < left.size(); i++) {
      Collections.swap(left, from, i);
      permute(left, from + 1, all);
      Collections.swap(left, from, i);
    }
  }

  @Test
  void aNodeThatJoinsALiveNodeTouchesOnlyItsOwnSlot() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      one.write(4L * CHUNK, 1, CHUNK);
      disks.forEach(SimDisk::clearLog);
      TestNode two = cluster.joinIdle();
      assertThat(two.array().status().neededChunks()).isZero();
      assertThat(two.array().status().dirtyChunks()).isZero();
      var geometry = ArrayInternals.of(one.array()).bitmap().geometry();
      var area =
          BitmapSlotStorage.area(
              cluster.superblock(0),
              geometry,
              ArrayInternals.of(one.array()).bitmap().header().slots());
      long start = area.pageOffsetBytes(1, 0);
      for (SimDisk disk : disks) {
        assertThat(disk.log().stream().map(SimOperation.Logged::operation))
            .filteredOn(operation -> operation.kind() == SimOperation.Kind.WRITE)
            .isNotEmpty()
            .allMatch(operation ->
                operation.offset() >= start
                    && operation.offset() + operation.length() <= start + geometry.strideBytes());
      }
      assertThat(cluster.slot(0, 0).isDirty(4)).isTrue();
    }
  }

  /** R20: a kernel that takes over skips bits below resync_offset. */
  @Test
  void resyncOffsetIsZeroWhileNodesUseTheArrayAndMaxAfterTheLast() throws Exception {
    List<SimDisk> disks = clustered(2);
    InProcessTestCluster cluster = new InProcessTestCluster(disks);
    assertThat(cluster.superblock(0).resyncOffset()).isEqualTo(Superblock.MAX_SECTOR);
    TestNode one = cluster.joinIdle();
    assertOffset(cluster, 0);
    TestNode two = cluster.joinIdle();
    one.write(0, 1, CHUNK);
    two.write(CHUNK, 1, CHUNK);
    cluster.leave(one);
    assertOffset(cluster, 0);
    cluster.leave(two);
    assertOffset(cluster, Superblock.MAX_SECTOR);
    TestNode three = cluster.joinIdle();
    assertOffset(cluster, 0);
    three.fail(1);
    three.write(0, 2, CHUNK);
    cluster.leave(three);
    assertThat(cluster.superblock(0).resyncOffset()).as("not all roles in sync").isZero();
  }

  private static void assertOffset(InProcessTestCluster cluster, long offset) throws Exception {
    assertThat(cluster.superblock(0).resyncOffset()).isEqualTo(offset);
    assertThat(cluster.superblock(1).resyncOffset()).isEqualTo(offset);
  }

  /**
   * R20: another node may join between the last node's final superblock update and its departure.
   */
  @Test
  void aNodeThatJoinsWhileTheLastOneLeavesResetsResyncOffset() throws Exception {
    List<SimDisk> disks = clustered(2);
    InProcessTestCluster cluster = new InProcessTestCluster(disks);
    TestNode one = cluster.joinIdle();
    one.write(0, 1, CHUNK);
    one.close();
    assertOffset(cluster, Superblock.MAX_SECTOR);
    TestNode two = cluster.joinIdle();
    assertOffset(cluster, 0);
    cluster.kill(one);
    two.write(0, 2, CHUNK);
    assertThat(two.read(0, CHUNK)).isEqualTo(filled(2));
    cluster.close();
    assertOffset(cluster, Superblock.MAX_SECTOR);
  }
}
