package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static io.mirrorctl.core.array.SharedBadBlocksTest.at;
import static io.mirrorctl.core.array.SharedBadBlocksTest.logged;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import java.util.Random;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests a clustered array whose last good disk has unreadable sectors while another disk is rebuilt
 * from it.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedLostSectorsTest {
  private static final int SECTOR = 512;
  private static final int MIB = 1 << 20;

  /**
   * The lost sectors are inside a 4 KiB piece, and at the start of a piece in the next read unit.
   */
  private static final long FIRST = 3L * SECTOR;

  private static final long SECOND = MIB;

  private SimDisk damaged;
  private SimDisk fresh;
  private InProcessTestCluster cluster;
  private TestNode one;
  private TestNode two;

  @AfterEach
  void end() throws Exception {
    cluster.close();
  }

  /** Degrades the array to one disk, with a new disk available. */
  private void degrade(List<SimDisk> disks) throws Exception {
    damaged = disks.getFirst();
    cluster = new InProcessTestCluster(disks);
    one = cluster.joinIdle();
    two = cluster.join();
    one.write(0, 7, CHUNK);
    one.write(SECOND, 7, CHUNK);
    one.array().device().flush();
    one.array().clearIdleBits();
    one.fail(1);
    one.array().members().remove("disk1");
    for (long bad : List.of(FIRST, SECOND)) {
      damaged.inject(
          SimFault.reads(ArrayRig.onDisk(damaged, bad, SECTOR), IoFailure.MEDIUM)
              .healedByRewrite());
    }
    fresh = cluster.makeDiscoverable(new SimDisk("fresh", ArrayRig.DISK_BYTES));
  }

  private void degradeAndRebuild() throws Exception {
    degrade(ClusteredArrayRig.clustered(2));
    addAndRebuild(fresh);
  }

  private void addAndRebuild(SimDisk disk) throws IOException {
    two.add(disk);
    awaitInSync(two);
  }

  private static BadBlockLog both(SimDisk disk) throws IOException {
    return at(disk, FIRST, SECTOR).union(at(disk, SECOND, SECTOR));
  }

  private static void assertReadableExcept(TestNode node, Long... lost) throws IOException {
    for (long start : List.of(0L, SECOND)) {
      for (long at = start; at < start + 16 * SECTOR; at += SECTOR) {
        long sector = at;
        if (List.of(lost).contains(sector)) {
          assertThatThrownBy(() -> node.read(sector, SECTOR)).isInstanceOf(IOException.class);
        } else {
          assertThat(node.read(sector, SECTOR)).isEqualTo(bytes(7, SECTOR));
        }
      }
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void readableDataIsCopiedAndAllNodesKnowTheLostSectorsEvenAfterARestart(boolean madeWithLogs)
      throws Exception {
    degrade(madeWithLogs ? SharedBadBlocksTest.withLogs(2) : ClusteredArrayRig.clustered(2));
    addAndRebuild(fresh);
    assertThat(one.state(damaged.name())).isInstanceOf(MemberState.InSync.class);
    assertThat(one.state(fresh.name())).isInstanceOf(MemberState.InSync.class);
    assertThat(logged(fresh)).isEqualTo(both(fresh));
    assertReadableExcept(one, FIRST, SECOND);
    one.fail(0);
    assertReadableExcept(one, FIRST, SECOND);
    assertReadableExcept(two, FIRST, SECOND);
    cluster.close();
    cluster = new InProcessTestCluster(List.of(damaged, fresh));
    assertReadableExcept(cluster.join(), FIRST, SECOND);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aWriteRepairsALostSectorForAllNodes(boolean damagedDiskFailed) throws Exception {
    degradeAndRebuild();
    if (damagedDiskFailed) {
      one.fail(0);
    }
    one.write(FIRST, 7, SECTOR);
    assertThat(logged(fresh)).isEqualTo(at(fresh, SECOND, SECTOR));
    if (!damagedDiskFailed) {
      one.fail(0);
    }
    assertReadableExcept(two, SECOND);
  }

  @Test
  void aReAddedDiskGetsTheSectorsRestoredWhileItWasFaulty() throws Exception {
    degradeAndRebuild();
    one.array().members().fail(fresh.name());
    one.write(FIRST, 7, SECTOR);
    two.array().members().reAdd(fresh.name());
    awaitInSync(two);
    assertThat(logged(fresh)).isEqualTo(at(fresh, SECOND, SECTOR));
    one.fail(0);
    assertReadableExcept(one, SECOND);
  }

  @Test
  void anEmptyLogIsRemovedAndWriteErrorsFailTheDiskAgain() throws Exception {
    degradeAndRebuild();
    one.write(0, 8, CHUNK);
    two.write(SECOND, 8, CHUNK);
    assertThat(ArrayRig.superblock(fresh).bblogSize()).isZero();
    ClusteredArrayRig.assertEqual(List.of(damaged, fresh));
    SharedBadBlocksTest.failWritesTo(fresh, 0, SECTOR);
    one.write(0, 9, CHUNK);
    assertThat(two.state(fresh.name())).isInstanceOf(MemberState.Faulty.class);
  }

  @Test
  void aRebuiltDiskInheritsTheLostSectorsButASpareGetsNoLog() throws Exception {
    degradeAndRebuild();
    one.fail(0);
    one.array().members().remove(damaged.name());
    SimDisk next = cluster.makeDiscoverable(new SimDisk("next", ArrayRig.DISK_BYTES));
    addAndRebuild(next);
    assertThat(logged(next)).isEqualTo(both(next));
    one.array().members().fail(fresh.name());
    assertReadableExcept(one, FIRST, SECOND);

    SimDisk spare = cluster.makeDiscoverable(new SimDisk("spare", ArrayRig.DISK_BYTES));
    one.array().members().remove(fresh.name());
    one.array().members().growMembers(1);
    one.add(spare);
    assertThat(ArrayRig.superblock(spare).bblogSize()).isZero();
  }

  @Test
  void lostRangesAreRoundedToTheSectorSizeOfTheNewDisk() throws Exception {
    degradeAndRebuild();
    one.fail(0);
    one.array().members().remove(damaged.name());
    cluster.close();
    try (var alone =
        ArrayRig.assemble(ArrayOptions.DEFAULT.withRun(true).withForce(true), List.of(fresh))) {
      alone.array().changeLogicalBlockSizeAtStop(4096);
    }
    cluster = new InProcessTestCluster(List.of(fresh.reopen()));
    two = cluster.join();
    SimDisk large = cluster.makeDiscoverable(new SimDisk("large", ArrayRig.DISK_BYTES, 4096));
    addAndRebuild(large);
    assertThat(logged(large)).isEqualTo(at(large, 0, 4096).union(at(large, SECOND, 4096)));
    two.write(0, 8, 4096);
    two.fail(0);
    assertThat(two.read(0, 4096)).isEqualTo(bytes(8, 4096));
    assertThat(two.read(4096, 4096)).isEqualTo(bytes(7, 4096));
  }

  @Test
  void aCheckSkipsLostSectorsAndARepairRecoversThoseThatAreReadableAgain() throws Exception {
    degradeAndRebuild();
    var report = two.sync().scrub(new Scrubbing.Correction.Off());
    assertThat(report.get(TestTimeout.SECONDS, TimeUnit.SECONDS).mismatches()).isEmpty();
    damaged.heal();
    two.sync().scrub(new Scrubbing.Correction.Repair()).get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    assertThat(ArrayRig.superblock(fresh).bblogSize()).isZero();
    one.fail(0);
    assertReadableExcept(one);
  }

  @Test
  void aTakeoverResyncsTheRestOfAChunkWithLostSectors() throws Exception {
    degradeAndRebuild();
    one.write(0, 7, SECTOR);
    one.die("killed");
    fresh.corrupt(ArrayRig.dataStart(fresh), bytes(9, SECTOR));
    cluster.recoverFrom(one);
    awaitInSync(two);
    two.fail(0);
    assertReadableExcept(two, FIRST, SECOND);
  }

  /** A read of the sector must never return whatever the new disk happened to hold. */
  @ParameterizedTest
  @ValueSource(strings = {"held itself", "held 1", "committed", "settled 1", "resumed 1"})
  void anotherNodeContinuesTheRebuildIfANodeDiesWhileLoggingLostSectors(String step)
      throws Exception {
    degrade(ClusteredArrayRig.clustered(2));
    two.sync().close();
    one.add(fresh);
    ClusteredArrayRig.dieAt(cluster, one, step);
    one.startSync();
    ClusteredArrayRig.awaitThat("it dies", one::isDead);
    cluster.steps((_, _) -> {});
    cluster.recoverFrom(one);
    two.startSync();
    awaitInSync(two);
    assertThat(logged(fresh)).isEqualTo(both(fresh));
    two.fail(0);
    assertReadableExcept(two, FIRST, SECOND);
  }

  /**
   * The power fails at each disk request in turn. The sector must either still be lost or have the
   * new data.
   */
  @Tag("slow")
  @Test
  void aPowerCutDuringAWriteLeavesALostSectorEitherLostOrWritten() throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      degradeAndRebuild();
      one.fail(0);
      one.array().members().remove(damaged.name());
      var left = new AtomicInteger(operations);
      one.disk(2)
          .hook(_ -> {
            if (left.decrementAndGet() == 0) {
              one.die("killed at an operation");
            }
          });
      ClusteredArrayRig.awaitAnyOutcome(start(() -> one.write(FIRST, 7, SECTOR)));
      died = one.isDead();
      assertThat(died || operations > 3).as("the write has several steps").isTrue();
      one.die("no power");
      two.die("no power");
      fresh.powerCut(new Random(operations));
      fresh = fresh.reopen();
      cluster = new InProcessTestCluster(List.of(fresh));
      TestNode three = cluster.join();
      if (died && logged(fresh).equals(both(fresh))) {
        assertReadableExcept(three, FIRST, SECOND);
      } else {
        assertReadableExcept(three, SECOND);
      }
      cluster.close();
    }
  }
}
