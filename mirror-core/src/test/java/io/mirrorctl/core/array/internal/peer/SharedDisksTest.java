package io.mirrorctl.core.array.internal.peer;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertState;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NodeDisk;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests adding disks to and removing disks from an array that several nodes use. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
public class SharedDisksTest {
  public static SimDisk disk(String name) {
    return new SimDisk(name, ArrayRig.DISK_BYTES);
  }

  public static void assertNotAMember(InProcessTestCluster cluster, SimDisk disk) {
    for (TestNode node : cluster.nodes()) {
      assertThat(node.array().status().members())
          .as("on %s", node)
          .noneMatch(member -> member.disk().equals(disk.name()));
    }
  }

  private static SectorRange dataArea(SimDisk disk) throws IOException {
    return ArrayRig.onDisk(disk, 0, ArrayRig.DISK_BYTES);
  }

  public static SuperblockReadResult superblock(SimDisk disk) throws IOException {
    return MemberMetadata.read(disk).superblock();
  }

  @Test
  void aNodeThatHasNotWrittenDetectsAnOlderStateFromOtherNodesWrites() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode writer = cluster.join();
      NodeDisk path = cluster.join().disk(1);
      writer.write(0, 1, CHUNK);
      SimDisk snapshot = DiskImage.of(disks.get(1)).disk("snapshot", ArrayRig.DISK_BYTES);
      path.simulateReconnect(snapshot);
      writer.write(0, 2, CHUNK);
      ArrayInternals.of(writer.array()).bitmap().sweep();
      assertThatThrownBy(() -> path.simulateReconnect(snapshot))
          .hasMessageContaining("an older state of itself");
      path.simulateReconnect(disks.get(1));
    }
  }

  @Test
  void aCopyIsDetectedFromOtherNodesWritesElsewhere() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode writer = cluster.join();
      TestNode other = cluster.join();
      writer.write(0, 1, CHUNK);
      SimDisk copy = DiskImage.of(disks.get(1)).disk("disk1", ArrayRig.DISK_BYTES);
      other.disk(1).redirectTo(copy);
      MirrorLeg leg = ArrayInternals.of(other.array()).members().current().legs().get(1);
      ArrayInternals.of(other.array())
          .identityMonitor()
          .check(leg, DiskIdentityMonitor.CheckLevel.FULL);
      writer.write(0, 2, CHUNK);
      ArrayInternals.of(writer.array()).bitmap().sweep();
      // The writer may be losing its path.
      ArrayInternals.of(other.array())
          .identityMonitor()
          .check(leg, DiskIdentityMonitor.CheckLevel.FULL_WITH_GRACE);
      assertThat(other.state("disk1")).isInstanceOf(MemberState.InSync.class);
      assertThatThrownBy(() ->
              ArrayInternals.of(other.array())
                  .identityMonitor()
                  .check(leg, DiskIdentityMonitor.CheckLevel.FULL))
          .hasMessageContaining("older state");
      awaitThat("it is failed", () -> other.state("disk1") instanceof MemberState.Faulty);
      assertThat(other.read(0, CHUNK)).isEqualTo(filled(2));
    }
  }

  @Test
  void aNewDiskTakesAVacantRoleOnAllNodesAndIsRebuilt() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      two.write(3L * CHUNK, 2, CHUNK);
      one.fail(0);
      one.array().members().remove("disk0");
      assertNotAMember(cluster, disks.get(0));
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      two.add(fresh);
      for (int chunk = 5; chunk < 30; chunk++) {
        (chunk % 2 == 0 ? one : two).write((long) chunk * CHUNK, chunk, CHUNK);
      }
      awaitInSync(one);
      awaitInSync(two);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertThat(one.read(0, CHUNK)).isEqualTo(filled(1));
      assertEqual(List.of(disks.get(1), fresh));
    }
  }

  @Test
  void anExtraDiskIsASpareOnAllNodesAndTakesTheNextVacantRole() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.add(fresh);
      assertState(cluster, fresh, MemberState.Spare.class);
      two.write(0, 9, CHUNK);
      two.fail(1);
      awaitInSync(one);
      awaitInSync(two);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertEqual(List.of(disks.get(0), fresh));
      TestNode three = cluster.join();
      assertThat(three.state(fresh.name())).isInstanceOf(MemberState.InSync.class);
    }
  }

  /**
   * This ensures that a caller that waits for the array to become idle sees the new disk rebuilt.
   */
  @Test
  void anArrayIsNotIdleBeforeANewDiskHasTakenTheVacantRole() throws Exception {
    try (InProcessTestCluster cluster = new InProcessTestCluster(clustered(2))) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.fail(1);
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));

      one.add(fresh);

      awaitThat("nothing is left to do", () -> one.sync().isIdle());
      assertThat(one.state(fresh.name())).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void aSpareThatOneNodeRefusesTakesARoleWhenThatNodeIsGone() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.add(fresh);
      three.disk(2).failWith(IoFailure.MEDIUM);
      one.fail(1);
      assertState(cluster, fresh, MemberState.Spare.class);
      cluster.kill(three);
      awaitThat("the spare is used", () -> two.state(fresh.name()) instanceof MemberState.InSync);
      awaitInSync(one);
      assertEqual(List.of(disks.get(0), fresh));
    }
  }

  /** Linux refuses to create such an array, but can read it. */
  @Test
  void noNodeReadsAWriteMostlyMemberWhileAnotherIsReadable() throws Exception {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.CLUSTERED, true, disks, List.of(disks.get(0)));
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 3, 4 * CHUNK);
      disks.get(0).clearLog();
      for (int chunk = 0; chunk < 100; chunk++) {
        (chunk % 2 == 0 ? one : two).read((long) chunk * CHUNK, CHUNK);
      }
      assertThat(disks.get(0).count(SimOperation.Kind.READ)).isZero();
      one.fail(1);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(3));
    }
  }

  public static List<String> members(TestNode node) {
    return node.array().status().members().stream()
        .filter(member -> !(member.state() instanceof MemberState.Faulty))
        .map(ArrayStatus.MemberStatus::disk)
        .sorted()
        .toList();
  }

  /** By then, the node has marked the disk's in-flight writes for copying. */
  @Test
  void aNodeThatIsTooLateToReAddADiskHasNothingLeftToCopy() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      two.write(2L * CHUNK, 2, CHUNK);
      one.fail(1);
      // These reads check the disk's contents and its owner.
      int probeReads = 10 + InProcessTestCluster.SLOTS;
      var reads = new AtomicInteger();
      two.disk(1)
          .hook(operation -> {
            if (operation.kind() == SimOperation.Kind.READ
                && reads.getAndIncrement() == probeReads) {
              finish(start(() -> one.reAdd(1)));
              awaitInSync(one);
            }
          });
      assertThatThrownBy(() -> two.reAdd(1)).hasMessageContaining("taken meanwhile");
      awaitInSync(two);
    }
  }

  /** Trap T9: the bits of all slots count, not only those of the node that re-adds the disk. */
  @Test
  void aRemovedDiskGetsTheWritesOfAllNodesWhenItIsReAdded() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      one.fail(1);
      one.array().members().remove("disk1");
      one.write(2L * CHUNK, 2, CHUNK);
      two.write(4L * CHUNK, 3, CHUNK);
      var copied = new AtomicInteger();
      var data = dataArea(disks.get(0));
      disks
          .get(1)
          .setHook(operation -> {
            if (operation.changes(data)) {
              copied.addAndGet((int) operation.length());
            }
          });
      two.array().members().reAdd(two.openPath(disks.get(1)), TestNode.FAIL_IMMEDIATELY);
      awaitInSync(one);
      awaitInSync(two);
      assertState(cluster, disks.get(1), MemberState.InSync.class);
      assertEqual(disks);
      assertThat(copied.get())
          .as("bytes written to it")
          .isBetween(2 * CHUNK, (int) ArrayRig.DISK_BYTES / 4);
      assertClean(cluster, disks);
    }
  }

  @Test
  void aSpareIsRemovedOnAllNodesAndItsNumberMayBeReused() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      SimDisk other = cluster.makeDiscoverable(disk("other"));
      one.add(fresh);
      two.array().members().remove(fresh.name());
      assertNotAMember(cluster, fresh);
      two.add(other);
      assertState(cluster, other, MemberState.Spare.class);
      one.fail(0);
      awaitInSync(one);
      awaitInSync(two);
      assertEqual(List.of(disks.get(1), other));
    }
  }

  /** The removed disk's superblock still marks it as a spare. */
  @Test
  void aRemovedSpareIsIgnoredByANodeThatJoinsBeforeOrAfterTheNextChange() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      one.add(spare);
      two.array().members().remove(spare.name());
      TestNode three = cluster.join();
      assertThat(three.state(spare.name())).isInstanceOf(MemberState.Faulty.class);
      three.fail(1);
      assertThat(three.array().status().degraded()).isTrue();
      TestNode four = cluster.join();
      assertThat(four.state(spare.name())).isInstanceOf(MemberState.Faulty.class);
      one.array().members().add(one.openPath(spare), true, TestNode.FAIL_IMMEDIATELY);
      awaitInSync(one);
      awaitInSync(four);
      assertState(cluster, spare, MemberState.InSync.class);
    }
  }

  @Test
  void aMemberInUseIsNotRemoved() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      cluster.join();
      assertThatThrownBy(() -> one.array().members().remove("disk1"))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("fail it first");
      assertState(cluster, disks.get(1), MemberState.InSync.class);
    }
  }

  @Test
  void aMemberIsReplacedWhileItStaysInUse() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      two.array().members().replace("disk0", two.openPath(fresh), false, TestNode.FAIL_IMMEDIATELY);
      two.write((long) CHUNK, 2, CHUNK);
      awaitThat(
          "the new one has taken over",
          () ->
              one.state(fresh.name()) instanceof MemberState.InSync
                  && two.state(fresh.name()) instanceof MemberState.InSync);
      assertThat(one.state("disk0")).isNotInstanceOf(MemberState.InSync.class);
      one.write(2L * CHUNK, 3, CHUNK);
      assertEqual(List.of(disks.get(1), fresh));
    }
  }

  @Test
  void anArrayGetsMoreMembersWithADiskThatAllNodesHave() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.add(fresh);
      two.array().members().growMembers(3);
      awaitInSync(one);
      awaitInSync(two);
      for (TestNode node : cluster.nodes()) {
        assertThat(node.array().status().raidDisks()).isEqualTo(3);
      }
      assertState(cluster, fresh, MemberState.InSync.class);
      assertEqual(List.of(disks.get(0), disks.get(1), fresh));
      assertThat(cluster.superblock(0).raidDisks()).isEqualTo(3);
    }
  }

  @Test
  void aSilentSpareDoesNotDelayTheRepairAfterLateWrites() throws Exception {
    try (InProcessTestCluster cluster = new InProcessTestCluster(clustered(2))) {
      TestNode one = cluster.join();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      one.add(spare);
      var awake = new CountDownLatch(1);
      spare.setHook(operation -> Uninterruptibles.awaitUninterruptibly(awake));
      try {
        one.control().rewrite(one.slot());
      } finally {
        awake.countDown();
      }
      one.array().members().growMembers(3);
      awaitThat("rebuilt", () -> one.state(spare.name()) instanceof MemberState.InSync);
    }
  }

  /** The device number of a removed spare now belongs to another disk. */
  @Test
  void aRemovedSpareDoesNotTakeTheRoleThatItsNumberHasNow() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      SimDisk other = cluster.makeDiscoverable(disk("other"));
      one.add(spare);
      one.array().members().remove(spare.name());
      one.array().members().replace("disk1", one.openPath(other), false, TestNode.FAIL_IMMEDIATELY);
      awaitThat("replaced", () -> one.state(other.name()) instanceof MemberState.InSync);
      one.array().members().remove("disk1");
      int number = ArrayRig.superblock(other).devNumber(); // Linux would have assigned this number.
      ArrayRig.rewrite(spare, s -> s.devNumber(number));
      TestNode blind = new TestNode(cluster, 3, List.of(disks.get(0), disks.get(1), spare));
      assertThatThrownBy(blind::assemble)
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("role 1");
    }
  }

  /** Trap T9: only the slot that is taken over records what a dead node cleared. */
  @Test
  void chunksThatADeadNodeHadClearedAreCopiedToAReAddedDisk() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      one.add(spare);
      one.fail(1);
      one.array().members().remove("disk1");
      awaitInSync(one);
      one.write(2L * CHUNK, 7, CHUNK);
      one.array().clearIdleBits();
      assertThat(cluster.slot(0, one.slot()).dirtyRanges()).isEmpty();
      cluster.kill(one);
      two.array().members().fail(spare.name());
      two.array().members().reAdd(two.openPath(disks.get(1)), TestNode.FAIL_IMMEDIATELY);
      awaitInSync(two);
      assertEqual(disks);
    }
  }

  @Test
  void aSpareThatOneNodeLacksBlocksNoOtherChange() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      SimDisk spare = disk("spare");
      cluster.makeDiscoverable(spare);
      one.add(spare);
      cluster.hide(spare);
      TestNode two = cluster.join();
      two.cannotFindDisks = true;
      one.fail(0);
      one.array().members().remove("disk0");
      two.fail(1);
      assertThat(one.state("disk1")).isInstanceOf(MemberState.Faulty.class);
      two.write(0, 5, CHUNK);
      assertThat(one.state(spare.name())).isInstanceOf(MemberState.Spare.class);
      two.cannotFindDisks = false;
      cluster.makeDiscoverable(spare);
      one.array().members().growMembers(3); // After this change, all nodes search for spares.
      awaitThat(
          "filled",
          () ->
              one.state(spare.name()) instanceof MemberState.InSync
                  && two.state(spare.name()) instanceof MemberState.InSync);
      assertEqual(List.of(disks.get(2), spare));
    }
  }

  /**
   * A13: the number of members is changed while another node resyncs. A15: adding a disk during a
   * recovery deadlocks.
   */
  @Test
  void disksAreAddedAndTheMemberCountGrowsWhileAnotherNodeRebuilds() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.write(0, 1, CHUNK);
      one.fail(0);
      one.array().members().remove("disk0");
      SimDisk first = cluster.makeDiscoverable(disk("first"));
      SimDisk second = cluster.makeDiscoverable(disk("second"));
      var data = dataArea(disks.get(1));
      var rebuildStarted = new CountDownLatch(1);
      var resumeRebuild = new CountDownLatch(1);
      first.setHook(operation -> {
        if (operation.changes(data)) {
          rebuildStarted.countDown();
          ClusteredArrayRig.awaitUninterruptibly(resumeRebuild);
        }
      });
      one.add(first);
      rebuildStarted.await();
      CompletableFuture<Void> adding =
          start(() -> {
            two.add(second);
            two.array().members().growMembers(3);
          });
      ClusteredArrayRig.assertWaits(adding); // The add waits only for the write that is in flight.
      resumeRebuild.countDown();
      ClusteredArrayRig.finish(adding);
      awaitInSync(one);
      awaitInSync(two);
      assertState(cluster, first, MemberState.InSync.class);
      assertState(cluster, second, MemberState.InSync.class);
      assertEqual(List.of(disks.get(1), first, second));
    }
  }

  /**
   * Otherwise no disk would have the slot when it is taken over or when the array is assembled
   * again.
   */
  @Test
  void aDiskThatIsAddedWhileANodeLeavesHasTheSlotOfThatNode() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.joinIdle();
      one.fail(0);
      one.array().members().remove("disk0");
      one.write(5L * CHUNK, 3, CHUNK);
      one.ignoresMessages = true;
      one.array().close();
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      two.add(fresh);
      awaitThat("it receives", () -> two.state(fresh.name()).receives());
      var slot = CandidateDisk.read(fresh).metadata().readSlot(fresh, one.slot());
      assertThat(slot.dirtyRanges()).isEqualTo(cluster.slot(1, one.slot()).dirtyRanges());
      assertThat(slot.dirtyRanges()).isNotEmpty();
    }
  }

  @Test
  void aNodeThatStopsGivesNoSpareARole() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      one.add(spare);
      cluster.hide(spare);
      TestNode two = cluster.joinIdle();
      two.cannotFindDisks = true;
      // The spare does not get this role, because the other node does not find the spare.
      one.fail(0);
      cluster.leave(two);
      cluster.leave(one);
      int number = ArrayRig.superblock(spare).devNumber();
      assertThat(cluster.superblock(1).roleOf(number)).isEqualTo(Superblock.ROLE_SPARE);
      assertThat(cluster.superblock(1).roleOf(1)).isEqualTo(1);
    }
  }

  @Test
  void aDeadDiskIsRemovedEvenWhereItCannotBeRead() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.disk(1).failWith(IoFailure.GONE);
      one.fail(1);
      one.array().members().remove("disk1");
      assertNotAMember(cluster, disks.get(1));
      two.write(0, 1, CHUNK);
      assertThat(cluster.superblock(0).roleOf(1)).isEqualTo(Superblock.ROLE_SPARE);
    }
  }

  /**
   * The role that is recorded for a device number applies to the disk that currently has that
   * number.
   */
  @Test
  void aJoiningNodeDoesNotTreatAStaleDiskWithAReusedNumberAsAMember() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      one.write(0, 1, CHUNK);
      one.fail(1);
      one.array().members().remove("disk1");
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.add(fresh);
      awaitInSync(one);
      assertThat(ArrayRig.superblock(fresh).devNumber())
          .isEqualTo(ArrayRig.superblock(disks.get(1)).devNumber());
      TestNode two = cluster.join(); // This node has disk1 among its disks.
      two.write((long) CHUNK, 2, CHUNK);
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      two.add(spare);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertNotAMember(cluster, disks.get(1));
      assertThat(cluster.superblock(0).roleOf(ArrayRig.superblock(fresh).devNumber())).isEqualTo(1);
      assertEqual(List.of(disks.get(0), fresh));
    }
  }
}
