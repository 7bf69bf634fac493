package io.mirrorctl.core.array.internal.membership;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertState;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitAnyOutcome;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.dieAt;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests failing members in the period before all nodes have applied the change. A further failure
 * in that period must not cause a split brain.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class PendingMemberFailureTest {
  private static final int SUPERBLOCK = 4096;

  /** The disk's superblock records that the other member was leaving, but that member stayed. */
  @Test
  void aDiskThatFailedWhileTheOtherOneWasBeingFailedCanBeReAdded() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      SimDisk second = disks.get(1);
      one.disk(1)
          .hook(operation -> {
            if (operation.kind() == SimOperation.Kind.WRITE && operation.offset() == SUPERBLOCK) {
              // The disk has stored the data that it was sent.
              second.inject(SimFault.flushes(IoFailure.OTHER));
            }
          });
      assertThatThrownBy(() -> one.fail(0)).isInstanceOf(ArrayException.class);
      assertState(cluster, second, MemberState.Faulty.class);
      assertThat(ArrayRig.superblock(second).isLeaving(0)).isTrue();
      one.disk(1).hook(_ -> {});
      second.heal();
      one.write(0, 1, CHUNK);
      one.reAdd(1);
      awaitInSync(one);
      assertEqual(disks);
    }
  }

  /**
   * The first disk is failed. Before any node applies that change, the second disk is lost together
   * with the node.
   */
  @Test
  void aChangeThatNoNodeAppliedCausesNoSplitBrain() throws Exception {
    List<SimDisk> disks = clustered(2);
    SimDisk second = disks.get(1);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      cluster.steps((sender, at) -> {
        if (sender == one && at.equals("committed")) {
          second.inject(SimFault.everything(IoFailure.OTHER));
          one.die("killed");
        }
      });
      awaitAnyOutcome(start(() -> one.fail(0)));
      cluster.steps((_, _) -> {});
      cluster.recoverFrom(one);
      two.write(0, 1, CHUNK);
      assertState(cluster, second, MemberState.Faulty.class);
      assertThat(ArrayRig.superblock(disks.get(0)).roleOf(1)).isEqualTo(Superblock.ROLE_FAULTY);

      second.heal();
      TestNode three = cluster.join(); // This node finds both disks.
      three.reAdd(1);
      awaitInSync(three);
      assertEqual(disks);
    }
  }

  /**
   * The node that completes the change also dies, together with the same disk, before the third
   * node applies the change.
   */
  @Test
  void aChangeThatOnlyDeadNodesAppliedCausesNoSplitBrain() throws Exception {
    List<SimDisk> disks = clustered(2);
    SimDisk second = disks.get(1);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      dieAt(cluster, one, "committed");
      awaitAnyOutcome(start(() -> one.fail(0)));
      cluster.steps((_, _) -> {});
      var _ = two.control().agree(Set.of());
      second.inject(SimFault.everything(IoFailure.OTHER));
      two.die("killed");
      cluster.recoverFrom(one);
      cluster.recoverFrom(two);
      three.write(0, 1, CHUNK);
      assertState(cluster, second, MemberState.Faulty.class);

      second.heal();
      TestNode four = cluster.join(); // This node finds both disks.
      four.reAdd(1);
      awaitInSync(four);
      assertEqual(disks);
    }
  }

  /** That node's outstanding writes to the member could overwrite newer data. */
  @Test
  void aMemberThatHasFailedOnALiveNodeIsNotKeptAfterANodeDies() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      dieAt(cluster, one, "held itself");
      awaitAnyOutcome(start(() -> one.fail(0)));
      cluster.steps((_, _) -> {});
      var _ = two.control().hold(Set.of(), false);
      var _ = two.control().agree(Set.of(1));
      two.control().resume();
      assertThat(two.state(1)).isInstanceOf(MemberState.Faulty.class);
      assertThat(two.state(0)).isInstanceOf(MemberState.InSync.class);
      cluster.recoverFrom(one);
    }
  }

  /** The disk has the highest event count, because the change took two attempts. */
  @Test
  void aDiskWithAnUnappliedChangeIsNotMistakenForACurrentOne() throws Exception {
    List<SimDisk> disks = clustered(3);
    SimDisk second = disks.get(1);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      cluster.steps((_, at) -> {
        if (at.equals("held itself")) {
          second.inject(SimFault.everything(IoFailure.OTHER));
        } else if (at.equals("committed")) {
          one.die("killed");
        }
      });
      awaitAnyOutcome(start(() -> one.fail(0)));
    }
    second.heal();
    List<SimDisk> others = disks.subList(0, 2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(others)) {
      TestNode two = cluster.join(); // An operator wants the array to run without the third disk.
      two.write(0, 1, CHUNK);
      two.die("killed");
    }
    assertThat(ArrayRig.superblock(second).events())
        .isLessThan(ArrayRig.superblock(disks.get(2)).events());
    assertThatThrownBy(() -> ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), disks))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("were used separately");
  }

  /**
   * The disk's event count increased with each attempt, and the node that makes the effective
   * change cannot read the disk.
   */
  @Test
  void noNodeTrustsADiskThatRecordsFailedAttempts() throws Exception {
    List<SimDisk> disks = clustered(2);
    SimDisk first = disks.getFirst();
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      TestNode three = cluster.join();
      TestNode four = cluster.join();
      dieAt(cluster, one, "committed");
      awaitAnyOutcome(start(() -> one.fail(1)));
      cluster.steps((_, _) -> {});
      for (int attempt = 0; attempt < 5; attempt++) { // Each attempt stands for a node that died.
        var _ = two.control().agree(Set.of());
      }
      two.die("killed");
      first.inject(SimFault.everything(IoFailure.OTHER));
      four.disk(0).hook(_ -> first.heal());
      cluster.recoverFrom(one);
      cluster.recoverFrom(two);
      assertThat(four.state(0)).isInstanceOf(MemberState.Faulty.class);
      three.write(0, 1, CHUNK);
      assertThat(four.read(0, CHUNK)).containsOnly(1);
    }
  }

  /** The disk may hang, and all I/O is held during the change. */
  @Test
  void noNodeReadsADiskThatAnotherOneIsFailing() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      List<SimOperation> requests = new CopyOnWriteArrayList<>();
      cluster.steps((_, at) -> {
        if (at.equals("committed")) {
          two.disk(0).hook(requests::add);
        }
      });
      one.fail(0);
      assertThat(two.state(0)).isInstanceOf(MemberState.Faulty.class);
      assertThat(requests).isEmpty();
    }
  }

  /** An array without a bitmap cannot record which members are leaving. */
  @Test
  void aMemberThatFailsWhenTheBitmapIsRemovedIsExcludedImmediately() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      one.array().changeBitmapAtStop(NextBitmap.NONE);
      cluster.steps((_, at) -> {
        if (at.equals("held itself")) {
          disks.get(1).inject(SimFault.everything(IoFailure.OTHER));
        }
      });
      cluster.leave(one);
    }
    Superblock left = ArrayRig.superblock(disks.getFirst());
    assertThat(left.has(SuperblockFeature.CLUSTERED)).isFalse();
    assertThat(left.roleOf(1)).isEqualTo(Superblock.ROLE_FAULTY);
  }

  /** Until then, the nodes could continue with the disk that missed a write. */
  @Test
  void aFailureCountsAsRecordedWhenAllNodesHaveAppliedIt() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.joinIdle();
      TestNode two = cluster.joinIdle();
      List<CompletableFuture<Void>> waiting = new ArrayList<>();
      List<Boolean> early = new ArrayList<>();
      cluster.steps((_, at) -> {
        if (at.equals("committed")) {
          waiting.add(
              start(() -> {
                var _ = one.array().sync().begin();
              }));
        } else if (at.equals("concluded")) {
          Uninterruptibles.sleepUninterruptibly(Duration.ofMillis(200));
          early.add(waiting.getFirst().isDone());
        }
      });
      disks.getFirst().inject(SimFault.everything(IoFailure.OTHER));
      one.write(0, 1, CHUNK);
      finish(waiting.getFirst());
      assertThat(early).containsExactly(false);
      assertThat(two.read(0, CHUNK)).containsOnly(1);
    }
  }

  /**
   * Until all nodes have applied a change, the array does not start without the members that the
   * change removes.
   */
  @Test
  void aLeavingMemberIsStillRequiredIfAllNodesDieBeforeApplyingTheChange() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      dieAt(cluster, one, "committed");
      awaitAnyOutcome(start(() -> one.fail(0)));
    }
    Superblock left = ArrayRig.superblock(disks.get(1));
    assertThat(left.isLeaving(0)).isTrue();
    assertThat(left.roleOf(0)).isZero();
    assertThat(left.settled().roleOf(0)).isEqualTo(Superblock.ROLE_FAULTY);
    assertThatThrownBy(() -> ArrayRig.assemble(List.of(disks.get(1))))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("1 of 2 members are missing");
    try (var both =
        ArrayRig.assemble(
            ArrayOptions.DEFAULT.withForce(true), List.of(disks.get(0), disks.get(1).reopen()))) {
      assertThat(both.array().status().members())
          .allMatch(member -> member.state() instanceof MemberState.InSync);
    }
  }
}
