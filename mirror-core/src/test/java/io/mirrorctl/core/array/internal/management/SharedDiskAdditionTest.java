package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertState;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.dieAt;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static io.mirrorctl.core.array.internal.peer.SharedDisksTest.assertNotAMember;
import static io.mirrorctl.core.array.internal.peer.SharedDisksTest.disk;
import static io.mirrorctl.core.array.internal.peer.SharedDisksTest.members;
import static io.mirrorctl.core.array.internal.peer.SharedDisksTest.superblock;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NodeDisk;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests adding disks to an array that several nodes use, including the handling of disk
 * announcements.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedDiskAdditionTest {
  private static final int SUPERBLOCK = 4096;

  @Test
  void aNodeThatDoesNotFindTheDiskMakesTheAddFailAndNothingIsChanged() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      three.cannotFindDisks = true;
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      fresh.corrupt(SUPERBLOCK, filled(0x5a));
      long events = cluster.superblock(0).events();
      assertThatThrownBy(() -> one.overwrite(fresh))
          .isInstanceOfSatisfying(
              RefusedByPeerException.class, e -> assertThat(e.slot()).isEqualTo(three.slot()));
      assertNotAMember(cluster, fresh);
      assertThat(fresh.peek(SUPERBLOCK, 4096)).isEqualTo(ArrayRig.bytes(0x5a, 4096));
      assertThat(cluster.superblock(0).events()).isEqualTo(events);
      three.cannotFindDisks = false;
      two.overwrite(fresh);
      assertState(cluster, fresh, MemberState.Spare.class);
    }
  }

  @Test
  void aDiskIsAnnouncedUntilAllNodesHaveFoundItOrTheTimeoutExpires() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.cannotFindDisks = true;
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      var refusals = new AtomicInteger();
      one.array()
          .members()
          .add(
              one.openPath(fresh),
              false,
              refusal -> {
                assertThat(refusal.slot()).isEqualTo(two.slot());
                assertThat(superblock(fresh)).isInstanceOf(SuperblockReadResult.Valid.class);
                one.array().members().fail("disk1"); // This does not wait for the add.
                two.cannotFindDisks = refusals.incrementAndGet() < 3;
              });
      assertThat(refusals).hasValue(3);
      awaitInSync(two);
      assertState(cluster, fresh, MemberState.InSync.class);
    }
  }

  /** A superblock alone does not make a disk a member, even if a node that died left it behind. */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(
      strings = {
        "asked 1",
        "asked 2",
        "held itself",
        "held 1",
        "held 2",
        "committed",
        "settled 1",
        "settled 2",
        "resumed 1",
        "resumed 2"
      })
  void anAdderThatDiesLeavesTheSameDisksOnAllNodes(String step) throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      two.write(0, 4, CHUNK);
      two.fail(1);
      two.array().members().remove("disk1");
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      dieAt(cluster, one, step);
      CompletableFuture<Void> adding = start(() -> one.add(fresh));
      ClusteredArrayRig.awaitAnyOutcome(adding);
      assertThat(one.isDead()).isTrue();
      cluster.steps((_, _) -> {});
      cluster.recoverFrom(one);
      // Nodes receive this call when a sender dies with a pending proposal.
      two.control().withdraw();
      three.control().withdraw();
      List<String> members = members(two);
      assertThat(members(three)).isEqualTo(members);
      three.write((long) CHUNK, 6, CHUNK);
      if (!members.contains(fresh.name())) {
        three.add(fresh);
      } else if (two.state(fresh.name()) instanceof MemberState.Faulty) {
        two.array().members().remove(fresh.name());
        ArrayRig.superblock(fresh); // The disk is still announced.
        three.add(fresh);
      }
      awaitInSync(two);
      awaitInSync(three);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertThat(two.read(0, CHUNK)).isEqualTo(filled(4));
      assertEqual(List.of(disks.get(0), fresh));
    }
  }

  @Test
  void oneOfTwoNodesThatAddTheSameDiskGetsIt() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      List<TestNode> nodes = List.of(cluster.join(), cluster.join());
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      List<CompletableFuture<Void>> adding = runConcurrently(nodes, node -> node.add(fresh));
      assertThat(adding.stream().filter(CompletableFuture::isCompletedExceptionally).count())
          .isEqualTo(1);
      assertState(cluster, fresh, MemberState.Spare.class);
      assertThat(ArrayRig.superblock(fresh).events()).isEqualTo(cluster.superblock(0).events());
    }
  }

  @Test
  void disksThatTwoNodesAddConcurrentlyBothJoinWithDistinctNumbers() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      List<TestNode> nodes = List.of(cluster.join(), cluster.join());
      List<SimDisk> fresh = new ArrayList<>();
      for (int i = 0; i < 2; i++) {
        fresh.add(cluster.makeDiscoverable(disk("fresh" + i)));
      }
      List<CompletableFuture<Void>> adding =
          runConcurrently(nodes, node -> node.add(fresh.get(nodes.indexOf(node))));
      adding.forEach(ClusteredArrayRig::finish);
      fresh.forEach(disk -> assertState(cluster, disk, MemberState.Spare.class));
      assertThat(ArrayRig.superblock(fresh.get(0)).devNumber())
          .isNotEqualTo(ArrayRig.superblock(fresh.get(1)).devNumber());
    }
  }

  private interface NodeAction {
    void runOn(TestNode node) throws Exception;
  }

  private static List<CompletableFuture<Void>> runConcurrently(
      List<TestNode> nodes, NodeAction action) {
    var barrier = new CyclicBarrier(nodes.size());
    List<CompletableFuture<Void>> begun =
        nodes.stream()
            .map(node ->
                start(() -> {
                  barrier.await();
                  action.runOn(node);
                }))
            .toList();
    begun.forEach(ClusteredArrayRig::awaitAnyOutcome);
    return begun;
  }

  /** The announcement that a dead node left on a disk does not count as existing data. */
  @Test
  void aDiskThatADeadNodeHadAnnouncedMayBeAdded() throws Exception {
    List<SimDisk> disks = clustered(2);
    SimDisk fresh;
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      fresh = cluster.makeDiscoverable(disk("fresh"));
      dieAt(cluster, one, "asked 1");
      ClusteredArrayRig.awaitAnyOutcome(start(() -> one.add(fresh)));
      cluster.recoverFrom(one);
      two.control().withdraw();
      assertThat(superblock(fresh))
          .isInstanceOfSatisfying(
              SuperblockReadResult.Valid.class,
              read -> assertThat(read.superblock().events()).isZero());
      two.add(fresh);
      assertState(cluster, fresh, MemberState.Spare.class);
    }
  }

  @Test
  void anAbandonedAnnouncementBlocksNothing() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      one.fail(1);
      one.array().members().remove("disk1");
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      three.cannotFindDisks = true;
      assertThatThrownBy(() ->
              one.array()
                  .members()
                  .add(
                      one.openPath(fresh),
                      false,
                      refusal -> {
                        // Node two does not receive the Abort.
                        var own = ArrayRig.superblock(fresh);
                        two.control()
                            .attach(own.devNumber(), own.deviceUuid(), two.openPath(fresh));
                        throw refusal;
                      }))
          .isInstanceOf(RefusedByPeerException.class);
      three.cannotFindDisks = false;
      three.add(fresh);
      awaitInSync(two);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertThat(two.isDead()).as(two.causeOfDeath()).isFalse();
      assertEqual(List.of(disks.get(0), fresh));
    }
  }

  @Test
  void aJoiningNodeDoesNotTreatAnAnnouncedDiskAsASpare() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.cannotFindDisks = true;
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      fresh.corrupt(SUPERBLOCK, filled(0x5a));
      assertThatThrownBy(() ->
              one.array()
                  .members()
                  .add(
                      one.openPath(fresh),
                      true,
                      refusal -> {
                        try {
                          TestNode late = cluster.join();
                          assertThat(late.state(fresh.name()))
                              .isInstanceOf(MemberState.Faulty.class);
                          late.write(0, 1, CHUNK);
                          late.fail(1);
                        } catch (Exception e) {
                          throw new AssertionError(e);
                        }
                        throw refusal;
                      }))
          .isInstanceOf(RefusedByPeerException.class);
      assertThat(fresh.peek(SUPERBLOCK, 4096)).isEqualTo(ArrayRig.bytes(0x5a, 4096));
      for (TestNode node : List.of(one, two)) {
        assertThat(node.array().status().degraded()).isTrue();
      }
    }
  }

  /**
   * The other members' superblocks assign the disk a role, but its own superblock does not record
   * it.
   */
  @Test
  void aDiskWhoseAdderDiedBeforeUpdatingItIsNotAMemberOnAnyNode() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      two.write(0, 4, CHUNK);
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      NodeDisk path = one.openPath(fresh);
      var written = new AtomicInteger();
      path.hook(operation -> {
        if (operation.kind() == SimOperation.Kind.WRITE
            && operation.offset() == SUPERBLOCK
            && written.incrementAndGet() == 2) {
          one.die("killed before the disk was told");
        }
      });
      ClusteredArrayRig.awaitAnyOutcome(
          start(() -> one.array().members().add(path, false, TestNode.FAIL_IMMEDIATELY)));
      assertThat(one.isDead()).isTrue();
      cluster.recoverFrom(one);
      for (TestNode node : List.of(two, three)) {
        assertThat(node.array().status().members())
            .as("on %s", node)
            .extracting(ArrayStatus.MemberStatus::disk)
            .containsExactly("disk0", "disk1");
      }
      three.add(fresh);
      assertState(cluster, fresh, MemberState.Spare.class);
    }
  }

  @Test
  void aMemberThatLeftWhileItsReplacementWasAnnouncedIsNotReplaced() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk spare = cluster.makeDiscoverable(disk("spare"));
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.add(spare);
      two.cannotFindDisks = true;
      assertThatThrownBy(() ->
              one.array()
                  .members()
                  .replace(
                      "disk0",
                      one.openPath(fresh),
                      false,
                      _ -> {
                        two.cannotFindDisks = false;
                        one.array().members().fail("disk0");
                        one.array().members().remove("disk0");
                        awaitInSync(one);
                      }))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("not in the array any more");
      assertState(cluster, spare, MemberState.InSync.class);
      assertNotAMember(cluster, fresh);
    }
  }

  @Test
  void aDiskThatDoesNotFitOnAnotherNodeIsRefused() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      SimDisk largeSectorDisk = new SimDisk("fresh", ArrayRig.DISK_BYTES, 4096);
      SimDisk smallSectorDisk = cluster.makeDiscoverable(disk("fresh"));
      one.add(smallSectorDisk);
      one.array().members().remove("fresh");
      largeSectorDisk.corrupt(0, smallSectorDisk.peek(0, 64 << 10));
      var own = ArrayRig.superblock(largeSectorDisk);
      assertThatThrownBy(() ->
              two.control()
                  .attach(own.devNumber(), own.deviceUuid(), two.openPath(largeSectorDisk)))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("sectors of 4096");
    }
  }

  @Test
  void aNodeThatJoinedDuringAnAnnouncementAlsoGetsTheDisk() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.cannotFindDisks = true;
      SimDisk fresh = cluster.makeDiscoverable(disk("fresh"));
      one.array()
          .members()
          .add(
              one.openPath(fresh),
              false,
              _ -> {
                try {
                  cluster.join();
                } catch (Exception e) {
                  throw new AssertionError(e);
                }
                two.cannotFindDisks = false;
              });
      assertState(cluster, fresh, MemberState.Spare.class);
      TestNode late = cluster.nodes().getLast();
      late.fail(0);
      awaitInSync(one);
      awaitInSync(late);
      assertState(cluster, fresh, MemberState.InSync.class);
      assertEqual(List.of(disks.get(1), fresh));
    }
  }
}
