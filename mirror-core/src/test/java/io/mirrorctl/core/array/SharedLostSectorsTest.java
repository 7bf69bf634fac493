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

  private SimDisk sick;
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
    sick = disks.getFirst();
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
      sick.inject(
          SimFault.reads(ArrayRig.onDisk(sick, bad, SECTOR), IoFailure.MEDIUM).healedByRewrite());
    }
    fresh = cluster.bring(new SimDisk("fresh", ArrayRig.DISK_BYTES));
  }

  private void rescue() throws Exception {
    degrade(ClusteredArrayRig.clustered(2));
    fill(fresh);
  }

  private void fill(SimDisk disk) throws IOException {
    two.add(disk);
    awaitInSync(two);
  }

  private static BadBlockLog both(SimDisk disk) throws IOException {
    return at(disk, FIRST, SECTOR).union(at(disk, SECOND, SECTOR));
  }

  private static void assertHasAllBut(TestNode node, Long... lost) throws IOException {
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
    fill(fresh);
    assertThat(one.state(sick.name())).isInstanceOf(MemberState.InSync.class);
    assertThat(one.state(fresh.name())).isInstanceOf(MemberState.InSync.class);
    assertThat(logged(fresh)).isEqualTo(both(fresh));
    assertHasAllBut(one, FIRST, SECOND);
    one.fail(0);
    assertHasAllBut(one, FIRST, SECOND);
    assertHasAllBut(two, FIRST, SECOND);
    cluster.close();
    cluster = new InProcessTestCluster(List.of(sick, fresh));
    assertHasAllBut(cluster.join(), FIRST, SECOND);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aWriteRepairsALostSectorForAllNodes(boolean sickOneIsGone) throws Exception {
    rescue();
    if (sickOneIsGone) {
      one.fail(0);
    }
    one.write(FIRST, 7, SECTOR);
    assertThat(logged(fresh)).isEqualTo(at(fresh, SECOND, SECTOR));
    if (!sickOneIsGone) {
      one.fail(0);
    }
    assertHasAllBut(two, SECOND);
  }

  @Test
  void aReAddedDiskGetsTheSectorsRestoredWhileItWasFaulty() throws Exception {
    rescue();
    one.array().members().fail(fresh.name());
    one.write(FIRST, 7, SECTOR);
    two.array().members().reAdd(fresh.name());
    awaitInSync(two);
    assertThat(logged(fresh)).isEqualTo(at(fresh, SECOND, SECTOR));
    one.fail(0);
    assertHasAllBut(one, SECOND);
  }

  @Test
  void anEmptyLogIsRemovedAndWriteErrorsFailTheDiskAgain() throws Exception {
    rescue();
    one.write(0, 8, CHUNK);
    two.write(SECOND, 8, CHUNK);
    assertThat(ArrayRig.superblock(fresh).bblogSize()).isZero();
    ClusteredArrayRig.assertEqual(List.of(sick, fresh));
    SharedBadBlocksTest.spoil(fresh, 0, SECTOR);
    one.write(0, 9, CHUNK);
    assertThat(two.state(fresh.name())).isInstanceOf(MemberState.Faulty.class);
  }

  @Test
  void aRebuiltDiskInheritsTheLostSectorsButASpareGetsNoLog() throws Exception {
    rescue();
    one.fail(0);
    one.array().members().remove(sick.name());
    SimDisk next = cluster.bring(new SimDisk("next", ArrayRig.DISK_BYTES));
    fill(next);
    assertThat(logged(next)).isEqualTo(both(next));
    one.array().members().fail(fresh.name());
    assertHasAllBut(one, FIRST, SECOND);

    SimDisk spare = cluster.bring(new SimDisk("spare", ArrayRig.DISK_BYTES));
    one.array().members().remove(fresh.name());
    one.array().members().growMembers(1);
    one.add(spare);
    assertThat(ArrayRig.superblock(spare).bblogSize()).isZero();
  }

  @Test
  void lostRangesAreRoundedToTheSectorSizeOfTheNewDisk() throws Exception {
    rescue();
    one.fail(0);
    one.array().members().remove(sick.name());
    cluster.close();
    try (var alone =
        ArrayRig.assemble(ArrayOptions.DEFAULT.withRun(true).withForce(true), List.of(fresh))) {
      alone.array().changeLogicalBlockSizeAtStop(4096);
    }
    cluster = new InProcessTestCluster(List.of(fresh.reopen()));
    two = cluster.join();
    SimDisk large = cluster.bring(new SimDisk("large", ArrayRig.DISK_BYTES, 4096));
    fill(large);
    assertThat(logged(large)).isEqualTo(at(large, 0, 4096).union(at(large, SECOND, 4096)));
    two.write(0, 8, 4096);
    two.fail(0);
    assertThat(two.read(0, 4096)).isEqualTo(bytes(8, 4096));
    assertThat(two.read(4096, 4096)).isEqualTo(bytes(7, 4096));
  }

  @Test
  void aCheckSkipsLostSectorsAndARepairRecoversThoseThatAreReadableAgain() throws Exception {
    rescue();
    var report = two.sync().scrub(new Scrubbing.Correction.Off());
    assertThat(report.get(TestTimeout.SECONDS, TimeUnit.SECONDS).mismatches()).isEmpty();
    sick.heal();
    two.sync()
        .scrub(new Scrubbing.Correction.FromReader())
        .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    assertThat(ArrayRig.superblock(fresh).bblogSize()).isZero();
    one.fail(0);
    assertHasAllBut(one);
  }

  @Test
  void aTakeoverResyncsTheRestOfAChunkWithLostSectors() throws Exception {
    rescue();
    one.write(0, 7, SECTOR);
    one.die("killed");
    fresh.corrupt(ArrayRig.dataStart(fresh), bytes(9, SECTOR));
    cluster.bury(one);
    awaitInSync(two);
    two.fail(0);
    assertHasAllBut(two, FIRST, SECOND);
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
    cluster.bury(one);
    two.startSync();
    awaitInSync(two);
    assertThat(logged(fresh)).isEqualTo(both(fresh));
    two.fail(0);
    assertHasAllBut(two, FIRST, SECOND);
  }

  /**
   * The power fails at each disk request in turn. The sector must either still be lost or have the
   * new data.
   */
  @Test
  void aPowerCutDuringAWriteLeavesALostSectorEitherLostOrWritten() throws Exception {
    boolean died = true;
    for (int operations = 1; died; operations++) {
      rescue();
      one.fail(0);
      one.array().members().remove(sick.name());
      var left = new AtomicInteger(operations);
      one.disk(2)
          .hook(_ -> {
            if (left.decrementAndGet() == 0) {
              one.die("killed at an operation");
            }
          });
      ClusteredArrayRig.end(start(() -> one.write(FIRST, 7, SECTOR)));
      died = one.isDead();
      assertThat(died || operations > 3).as("the write has several steps").isTrue();
      one.die("no power");
      two.die("no power");
      fresh.powerCut(new Random(operations));
      fresh = fresh.reopen();
      cluster = new InProcessTestCluster(List.of(fresh));
      TestNode three = cluster.join();
      if (died && logged(fresh).equals(both(fresh))) {
        assertHasAllBut(three, FIRST, SECOND);
      } else {
        assertHasAllBut(three, SECOND);
      }
      cluster.close();
    }
  }
}
