package io.mirrorctl.core.array.internal.sync;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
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
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NodeLock;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests nodes that copy data between members while other nodes read and write. */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClusteredResyncTest {
  @Test
  void aWriteIntoAnotherNodesWindowWaitsAndOtherWritesProceed() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      CompletableFuture<Void> writeInWindow;
      try (ClusterPort.Permit permit = one.beginResync()) {
        permit.announce(
            List.of(ClusterPort.Window.of(SectorRange.coveringBytes(10L * CHUNK, 512))));
        writeInWindow = start(() -> two.write(10L * CHUNK, 1, 512));
        // The resync window is wider.
        var adjacentWrite = start(() -> two.write(10L * CHUNK + 512, 1, 512));
        two.write(20L * CHUNK, 2, CHUNK);
        one.write(21L * CHUNK, 3, CHUNK);
        assertThat(two.read(10L * CHUNK, CHUNK)).isEqualTo(new byte[CHUNK]);
        assertWaits(writeInWindow);
        assertThat(adjacentWrite).isNotDone();
        permit.announce(
            List.of(ClusterPort.Window.of(SectorRange.coveringBytes(50L * CHUNK, CHUNK))));
        finish(adjacentWrite);
        finish(writeInWindow);
        writeInWindow = start(() -> two.write(50L * CHUNK, 4, 512));
        assertWaits(writeInWindow);
        TestNode late = cluster.joinIdle();
        var joiner = start(() -> late.write(50L * CHUNK + 512, 5, 512));
        assertWaits(joiner);
        permit.announce(List.of());
        finish(joiner);
      }
      finish(writeInWindow);
      assertThat(one.read(50L * CHUNK, 1024)).startsWith(4).endsWith(5);
    }
  }

  @Test
  void aWindowIsOpenOnlyWhenNoWriteIsInFlightThere() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      ClusteredArrayRig.WriteBlocker stop =
          new ClusteredArrayRig.WriteBlocker(disks.get(1), two.disk(1), 0, CHUNK);
      var write = start(() -> two.write(0, 1, CHUNK));
      stop.awaitReached();
      try (ClusterPort.Permit permit = one.beginResync()) {
        var opened =
            start(() ->
                permit.announce(
                    List.of(ClusterPort.Window.of(SectorRange.coveringBytes(0, CHUNK)))));
        assertWaits(opened);
        stop.release();
        finish(opened);
        finish(write);
        permit.announce(List.of());
      }
    }
  }

  /**
   * A request that waits for the token holds no pass, so the token's owner can wait for all passes
   * to be returned.
   */
  @Test
  void aParkedWriteBlocksNeitherAWindowNorAHold() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      NodeLock.Ticket token = cluster.token().acquire(one);
      two.disk(1).failWith(IoFailure.GONE);
      var parked = start(() -> two.write(0, 1, CHUNK));
      awaitThat("the write is parked", () -> cluster.token().waiting() == 1);
      assertWaits(parked);
      finish(
          start(() -> two.control().suspend(0, List.of(SectorRange.coveringBytes(0, 4L * CHUNK)))));
      finish(
          start(() ->
              assertThat(two.control().hold(Set.of(), false))
                  .isEqualTo(new ArrayControl.Held(Set.of(1), true))));
      two.control().resume();
      assertThat(parked).isNotDone();
      cluster.token().release(token);
      awaitThat("the loss is recorded", () -> two.state(1) instanceof MemberState.Faulty);
      two.control().suspend(0, List.of());
      finish(parked);
      assertThat(one.state(1)).isInstanceOf(MemberState.Faulty.class);
      assertThat(one.read(0, CHUNK)).isEqualTo(filled(1));
    }
  }

  /** R19: the member on which the write failed may be the source from which other nodes copy. */
  @Test
  void aParkedWriteIsRepeatedWhereOldDataWasCopiedOverIt() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      NodeLock.Ticket token = cluster.token().acquire(one);
      two.disk(1).failWith(IoFailure.GONE);
      var parked = start(() -> two.write(0, 1, CHUNK));
      awaitThat("the write is parked", () -> cluster.token().waiting() == 1);
      long dataStart = ArrayRig.dataStart(disks.get(0));
      awaitThat("its data has reached a disk", () -> disks.get(0).peek(dataStart, 1)[0] == 1);
      finish(start(() -> two.control().suspend(0, List.of(SectorRange.coveringBytes(0, CHUNK)))));
      for (int other : List.of(0, 2)) {
        long data = ArrayRig.dataStart(disks.get(other));
        disks.get(other).corrupt(data, disks.get(1).peek(data, CHUNK));
      }
      two.control().suspend(0, List.of());
      cluster.token().release(token);
      finish(parked);
      for (int other : List.of(0, 2)) {
        long data = ArrayRig.dataStart(disks.get(other));
        assertThat(disks.get(other).peek(data, CHUNK)).isEqualTo(filled(1));
      }
    }
  }

  /**
   * T9: a re-add copies the writes that one node made without the member, but not the writes of the
   * other nodes.
   */
  @Test
  void aReAddOnOneNodeCopiesWhatEveryNodeWroteMeanwhile() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 9, CHUNK);
      two.fail(1);
      one.write(3L * CHUNK, 1, CHUNK);
      two.write(50L * CHUNK, 2, CHUNK);
      one.array().clearIdleBits();
      two.array().clearIdleBits();
      one.reAdd(1);
      awaitInSync(one);
      awaitInSync(two);
      assertThat(two.state(1)).isInstanceOf(MemberState.InSync.class);
      assertEqual(disks);
      assertClean(cluster, disks);
      assertThat(ArrayRig.data(disks.get(1))).contains(1, 2);
    }
  }

  @Test
  void copyingFinishesEvenWhenEveryNodeTriesToCopy() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      two.fail(1);
      for (int chunk = 0; chunk < 100; chunk++) {
        cluster.nodes().get(chunk % 3).write((long) chunk * CHUNK, chunk, CHUNK);
      }
      long start = disks.get(1).count(SimOperation.Kind.WRITE);
      three.reAdd(1);
      awaitInSync(one);
      awaitInSync(two);
      awaitInSync(three);
      assertEqual(disks);
      assertThat(disks.get(1).count(SimOperation.Kind.WRITE) - start)
          .as("writes for 100 chunks")
          .isLessThan(300);
      assertClean(cluster, disks);
    }
  }

  /** Covers A14. */
  @Test
  void aNodeThatWaitsForItsTurnToCopyCanLeave() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      try (var _ = one.beginResync()) {
        two.fail(1);
        two.write(0, 1, CHUNK);
        two.reAdd(1);
        awaitThat("it waits for its turn", () -> cluster.resync().waiting() == 1);
        finish(start(() -> cluster.leave(two)));
      }
    }
  }

  @Test
  void aNodeThatPausesCopyingDoesNotBlockWritesOrCopying() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.joinIdle();
      one.fail(1);
      one.write(0, 1, 100 * CHUNK);
      one.sync().speed(new SyncSpeed(1, 1));
      one.reAdd(1);
      awaitThat("it has begun", () -> isFirstChunkCopied(disks));
      finish(start(() -> two.write(0, 2, CHUNK)));
      one.sync().pause();
      finish(start(() -> two.write(0, 3, 100 * CHUNK)));
      two.startSync();
      awaitInSync(two);
      assertEqual(disks);
    }
  }

  @Test
  void aReadErrorIsRepairedWhileAnotherNodeCopies() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.fail(1);
      for (int chunk = 0; chunk < 100; chunk++) {
        one.write((long) chunk * CHUNK, chunk, CHUNK);
      }
      one.sync().speed(new SyncSpeed(1 << 20, 1 << 20));
      two.sync().speed(new SyncSpeed(1 << 20, 1 << 20));
      one.reAdd(1);
      awaitThat(
          "one of them has begun",
          () -> one.sync().progress().isPresent() || two.sync().progress().isPresent());
      for (int chunk = 0; chunk < 100; chunk += 6) {
        SectorRange bad = ArrayRig.onDisk(disks.get(0), (long) chunk * CHUNK, 4096);
        disks.get(chunk % 4).inject(SimFault.reads(bad, IoFailure.MEDIUM).healedByRewrite());
        assertThat(two.read((long) chunk * CHUNK, CHUNK)).isEqualTo(filled(chunk));
      }
      one.sync().speed(SyncSpeed.DEFAULT);
      two.sync().speed(SyncSpeed.DEFAULT);
      awaitInSync(one);
      disks.forEach(SimDisk::heal);
      assertEqual(disks);
    }
  }

  @Test
  void aReadErrorThatCannotBeRepairedLeavesNoWindowBehind() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      for (SimDisk disk : disks) {
        SectorRange bad = ArrayRig.onDisk(disk, 0, 4096);
        disk.inject(SimFault.reads(bad, IoFailure.MEDIUM).healedByRewrite());
      }
      assertThatThrownBy(() -> one.read(0, 4096)).isInstanceOf(IOException.class);
      finish(start(() -> two.write(0, 1, 4096)));
      assertThat(one.read(0, 4096)).isEqualTo(ArrayRig.bytes(1, 4096));
    }
  }

  private static boolean isFirstChunkCopied(List<SimDisk> disks) {
    try {
      return Arrays.equals(
          disks.get(0).peek(ArrayRig.dataStart(disks.get(0)), CHUNK),
          disks.get(1).peek(ArrayRig.dataStart(disks.get(1)), CHUNK));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  /**
   * Another node may be copying the range, so a repair could write data that the other node has
   * just replaced.
   */
  @Test
  void aNodeWithARangeButNoWindowRepairsNothing() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode _ = cluster.joinIdle();
      one.write(0, 1, 4096);
      for (SimDisk disk : disks) {
        SectorRange bad = ArrayRig.onDisk(disk, 0, 4096);
        disk.inject(SimFault.reads(bad, IoFailure.MEDIUM).healedByRewrite());
        long writes = disk.count(SimOperation.Kind.WRITE);
        boolean written =
            one.array()
                .device()
                .update(
                    0,
                    4096,
                    found -> {
                      assertThat(found.get(0)).isEqualTo((byte) 1);
                      return false;
                    },
                    Set.of());
        assertThat(written).isFalse();
        assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(writes);
        disk.heal();
      }
    }
  }

  /** R10: repairing a read error overwrites another node's write with old data. */
  @Test
  void aReadErrorIsRepairedDuringAnotherNodesWrites() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      for (int round = 1; round <= 30; round++) { // Stay within the error limit of a member.
        int value = round;
        SectorRange bad = ArrayRig.onDisk(disks.get(0), 0, 4096);
        for (SimDisk disk : disks) {
          disk.heal();
        }
        disks.get(round % 2).inject(SimFault.reads(bad, IoFailure.MEDIUM).healedByRewrite());
        var write = start(() -> two.write(0, value, 4096));
        byte[] found = one.read(0, 4096);
        assertThat(found[0]).isIn((byte) value, (byte) (value - 1));
        finish(write);
        assertThat(one.read(0, 4096)).isEqualTo(ArrayRig.bytes(value, 4096));
        disks.forEach(SimDisk::heal);
        assertThat(Arrays.copyOf(ArrayRig.data(disks.get(0)), 4096))
            .isEqualTo(Arrays.copyOf(ArrayRig.data(disks.get(1)), 4096));
      }
    }
  }

  @Test
  void aReadRepairDoesNotOverwriteAnotherNodesWrite() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      ArrayInternals internals = ArrayInternals.of(one.array());
      int reader =
          internals
              .readers()
              .splitByMember(internals.members().current(), 0, 4096, 1, false)
              .getFirst()
              .leg()
              .role();
      SimDisk disk = disks.get(reader);
      disk.inject(
          SimFault.reads(ArrayRig.onDisk(disk, 0, 4096), IoFailure.MEDIUM).healedByRewrite());
      var repair = new ClusteredArrayRig.WriteBlocker(disk, one.disk(reader).remote(), 0, 4096);
      var read = start(() -> one.read(0, 4096));
      repair.awaitReached();

      var write = start(() -> two.write(0, 1, 4096));
      awaitThat(
          "the write has finished or waits",
          () -> write.isDone() || !ArrayInternals.of(two.array()).suspended().waits().isEmpty());
      repair.release();
      finish(read);
      finish(write);

      assertThat(one.read(0, 4096)).isEqualTo(ArrayRig.bytes(1, 4096));
    }
  }
}
