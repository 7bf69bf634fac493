package io.mirrorctl.core.array.internal.peer;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertWaits;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests resizing an array while several nodes use it. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedResizeTest {
  private static final long CHUNK_SECTORS = CHUNK / SectorRange.SECTOR_BYTES;
  private static final int SMALL_CHUNKS = 40;
  private static final long SMALL = SMALL_CHUNKS * CHUNK_SECTORS - 8;

  private static void resize(TestNode node, long sectors) throws IOException {
    node.array().members().growSize(sectors, true, false);
  }

  /** Writes different data to each disk beyond the end of the array. */
  private static void divergeBeyondEnd(List<SimDisk> disks) throws IOException {
    for (int disk = 0; disk < disks.size(); disk++) {
      long end = ArrayRig.dataStart(disks.get(disk)) + SMALL * SectorRange.SECTOR_BYTES;
      for (int chunk = 0; chunk < 20; chunk++) {
        disks.get(disk).corrupt(end + (long) chunk * CHUNK, filled(100 + disk));
      }
    }
  }

  private static void assertSize(InProcessTestCluster cluster, long sectors) {
    for (TestNode node : cluster.nodes()) {
      if (!node.isDead()) {
        assertThat(node.array().status().sizeSectors()).as("on %s", node).isEqualTo(sectors);
        assertThat(node.array().device().sizeBytes()).isEqualTo(sectors * SectorRange.SECTOR_BYTES);
      }
    }
  }

  private static void assertSlotsCover(InProcessTestCluster cluster, long sectors)
      throws IOException {
    for (int disk = 0; disk < 2; disk++) {
      for (int slot = 0; slot < InProcessTestCluster.SLOTS; slot++) {
        assertThat(cluster.slot(disk, slot).geometry().syncSizeSectors())
            .as("slot %d of disk %d", slot, disk)
            .isEqualTo(sectors);
      }
    }
  }

  @Test
  void allNodesAndSlotsGetTheNewSizeAndTheNewRegionIsResynced() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      long full = one.array().status().sizeSectors();
      one.write(2L * CHUNK, 3, CHUNK);
      resize(one, SMALL);
      assertSize(cluster, SMALL);
      assertSlotsCover(cluster, SMALL);
      assertThatThrownBy(() -> two.write((long) SMALL_CHUNKS * CHUNK, 1, CHUNK))
          .hasMessageContaining("not inside the array");
      divergeBeyondEnd(disks);
      two.array().members().growWithResync(full);
      assertSize(cluster, full);
      assertSlotsCover(cluster, full);
      one.write(50L * CHUNK, 7, CHUNK);
      assertThat(two.read(50L * CHUNK, CHUNK)).isEqualTo(filled(7));
      awaitInSync(two);
      awaitInSync(one);
      assertEqual(disks);
      TestNode three = cluster.join();
      assertThat(three.read(2L * CHUNK, CHUNK)).isEqualTo(filled(3));
      assertSize(cluster, full);
      assertClean(cluster, disks);
    }
  }

  @Test
  void anArrayWhoseNewPartIsKnownToBeEqualIsNotCopied() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode _ = cluster.join();
      long full = one.array().status().sizeSectors();
      resize(one, SMALL);
      one.array().members().growSize(full, false, true);
      assertSize(cluster, full);
      assertThat(ArrayInternals.of(one.array()).bitmap().neededChunks()).isZero();
      assertClean(cluster, disks);
    }
  }

  @Test
  void aDiskThatIsTooSmallOnAnotherNodeIsNamedAndNothingIsChanged() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      long full = one.array().status().sizeSectors();
      resize(one, SMALL);
      long events = cluster.superblock(0).events();
      two.disk(1).setSizeBytes(ArrayRig.DISK_BYTES - CHUNK);
      assertThatThrownBy(() -> resize(one, full))
          .isInstanceOfSatisfying(
              RefusedByPeerException.class,
              e -> {
                assertThat(e.slot()).isEqualTo(two.slot());
                assertThat(e.reason()).contains("disk1 is too small");
              });
      assertSize(cluster, SMALL);
      assertSlotsCover(cluster, SMALL);
      assertThat(cluster.superblock(0).events()).isEqualTo(events);
      two.disk(1).setSizeBytes(ArrayRig.DISK_BYTES);
      resize(one, full);
      assertSize(cluster, full);
    }
  }

  /** A13: the node that is copying yields, and then continues with the new size. */
  @Test
  void anArrayGrowsWhileAnotherNodeRebuildsAMember() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      long full = one.array().status().sizeSectors();
      resize(one, SMALL);
      divergeBeyondEnd(disks);
      one.sync().pause();
      one.fail(1);
      one.write(5L * CHUNK, 8, CHUNK);
      two.write(20L * CHUNK, 9, CHUNK);
      var stop = new ClusteredArrayRig.WriteBlocker(disks.get(1), two.disk(1), 20L * CHUNK, CHUNK);
      two.reAdd(1);
      stop.awaitReached();
      CompletableFuture<Void> change = start(() -> resize(one, full));
      assertWaits(change);
      stop.release();
      finish(change);
      one.sync().resume();
      assertSize(cluster, full);
      awaitInSync(one);
      awaitInSync(two);
      assertEqual(disks);
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aNodeDeathAtAnyOperationLeavesTheOldOrNewSizeAndLosesNoBit(boolean grows) throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = new InProcessTestCluster(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      long full = one.array().status().sizeSectors();
      one.write(0, 1, CHUNK);
      if (grows) {
        resize(one, SMALL);
        divergeBeyondEnd(disks);
      }
      dieAtOperation(operations, one);
      CompletableFuture<Void> change = start(() -> resize(one, grows ? full : SMALL));
      ClusteredArrayRig.awaitAnyOutcome(change);
      died = one.isDead();
      if (died) {
        cluster.recoverFrom(one);
        // Nodes receive this call when a sender dies with a pending proposal.
        two.control().withdraw();
      } else {
        one.disk(0).hook(_ -> {});
        one.disk(1).hook(_ -> {});
        one.startSync();
        awaitInSync(one);
      }
      long size = two.array().status().sizeSectors();
      assertThat(size).isIn(SMALL, full);
      two.write(size * SectorRange.SECTOR_BYTES - CHUNK, 4, CHUNK);
      awaitInSync(two);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(1));
      assertEqual(disks);
      assertSize(cluster, size);
      assertClean(cluster, disks);
      cluster.close();
    }
  }

  /** All hosts lose power, so the metadata on the disks must be sufficient. */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void whenAllNodesDieAtAnyOperationTheDisksRecordEitherSizeAndEveryBit(boolean grows)
      throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      List<SimDisk> disks = clustered(2);
      InProcessTestCluster cluster = new InProcessTestCluster(disks);
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      long full = one.array().status().sizeSectors();
      two.write(0, 1, CHUNK);
      if (grows) {
        resize(one, SMALL);
        divergeBeyondEnd(disks);
      }
      dieAtOperation(operations, one, two);
      CompletableFuture<Void> change = start(() -> resize(one, grows ? full : SMALL));
      ClusteredArrayRig.awaitAnyOutcome(change);
      died = one.isDead();
      one.die("the end");
      two.die("the end");
      cluster.recoverFrom(one);
      cluster.recoverFrom(two);
      InProcessTestCluster next = new InProcessTestCluster(disks);
      TestNode three = next.join();
      long size = three.array().status().sizeSectors();
      assertThat(size).isIn(SMALL, full);
      awaitInSync(three);
      assertThat(three.read(0, CHUNK)).isEqualTo(filled(1));
      assertEqual(disks);
      assertSlotsCover(next, size);
      assertClean(next, disks);
      next.close();
    }
  }

  /**
   * Makes all given nodes die at the given operation, counting the operations of all nodes that may
   * change a disk.
   */
  private static void dieAtOperation(int operations, TestNode... nodes) {
    var left = new AtomicInteger(operations);
    for (TestNode node : nodes) {
      for (int disk = 0; disk < 2; disk++) {
        node.disk(disk)
            .hook(operation -> {
              if (operation.kind() != SimOperation.Kind.READ && left.decrementAndGet() == 0) {
                for (TestNode dying : nodes) {
                  dying.die("killed at an operation");
                }
              }
            });
      }
    }
  }
}
