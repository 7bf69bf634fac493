package io.mirrorctl.core.array.internal.peer;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertClean;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitAnyOutcome;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.begin;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.copyAll;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NodeLock;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests a node that dies while it changes the members of an array that other nodes use. */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedSenderDeathTest {
  /** The change that the sender makes. */
  private enum Change {
    FAIL,
    RE_ADD,
    ACTIVATE,
    LOSS,
    LOSS_FOR_ALL,
    SPARE
  }

  /**
   * R13: a sender dies halfway through a change, and superblocks with equal event counts list
   * different members. The test tries each step between the first HOLD and the last RESUME. It also
   * covers R3, I5 and I11.
   */
  @Tag("slow")
  @Test
  void whenASenderDiesAtAnyStepTheOthersAgree() throws Exception {
    for (Change change : Change.values()) {
      List<String> reached = new ArrayList<>();
      for (String step :
          List.of(
              "nothing",
              "held itself",
              "held 1",
              "held 2",
              "superblock 0",
              "superblock 1",
              "superblock 2",
              "only disk 0",
              "only disk 1",
              "only disk 2",
              "committed",
              "settled 1",
              "settled 2",
              "resumed 1",
              "resumed 2")) {
        if (runWithSenderDeath(change, step)) {
          reached.add(step);
        }
      }
      assertThat(reached)
          .as("%s died at", change)
          .contains("held itself", "held 1", "held 2", "superblock 0", "superblock 1")
          .contains("committed", "settled 1", "settled 2", "resumed 1", "resumed 2");
    }
  }

  private static boolean runWithSenderDeath(Change change, String step) throws Exception {
    List<SimDisk> disks = change == Change.SPARE ? ArrayRig.disks(3) : clustered(3);
    if (change == Change.SPARE) {
      ArrayRig.createArray(BitmapKind.CLUSTERED, disks.subList(0, 2), disks.get(2));
    }
    InProcessTestCluster cluster = InProcessTestCluster.withAsyncDisks(disks);
    TestNode one = cluster.joinIdle();
    TestNode two = cluster.joinIdle();
    TestNode three = cluster.joinIdle();
    three.write(20L * CHUNK, 20, CHUNK);
    if (change == Change.RE_ADD || change == Change.ACTIVATE) {
      two.fail(2);
      two.write(8L * CHUNK, 8, CHUNK);
      for (int other = 0; other < 3; other++) { // Its event count falls further behind.
        ArrayInternals.of(three.array()).members().change(set -> set);
      }
    }
    if (change == Change.ACTIVATE) {
      one.reAdd(2);
    }
    ClusteredArrayRig.Work work =
        switch (change) {
          case FAIL -> () -> one.fail(2);
          case SPARE -> () -> one.fail(1);
          case RE_ADD -> () -> one.reAdd(2);
          case ACTIVATE ->
              () -> {
                SyncCopyPass pass = begin(one).orElseThrow();
                copyAll(one, pass);
                pass.finish();
              };
          case LOSS, LOSS_FOR_ALL -> () -> one.write(70L * CHUNK, 7, CHUNK);
        };
    if (change == Change.LOSS) {
      one.disk(2).failWith(IoFailure.GONE);
    }
    if (change == Change.LOSS_FOR_ALL) {
      disks.get(2).inject(SimFault.everything(IoFailure.GONE));
    }
    long before = cluster.superblock(0).events();
    cluster.steps((sender, at) -> {
      if (sender == one && at.equals(step)) {
        one.die("killed when it had " + at);
      }
    });
    if (step.startsWith("superblock")) {
      dieAtSuperblock(one, disks.size(), step.charAt(step.length() - 1) - '0');
    }
    if (step.startsWith("only disk")) {
      dieAfterUpdatingOnly(cluster, one, step.charAt(step.length() - 1) - '0', before);
    }
    AtomicInteger acknowledged = new AtomicInteger();
    CompletableFuture<Void> begun = new CompletableFuture<>();
    var writer =
        start(() -> {
          begun.join();
          for (int value = 1; value <= 40; value++) {
            two.write(50L * CHUNK, value, 4096);
            acknowledged.set(value);
            byte[] found = three.read(50L * CHUNK, 4096);
            assertThat(found).isEqualTo(ArrayRig.bytes(value, 4096));
          }
        });
    if (change != Change.LOSS_FOR_ALL) { // Otherwise the writing node would be the sender.
      begun.complete(null);
    }
    awaitAnyOutcome(start(work));
    AtomicBoolean finished = new AtomicBoolean();
    var deathHandler = start(() -> handleDeathIfItOccurs(cluster, one, finished));
    begun.complete(null);
    finish(writer);
    assertThat(two.isDead()).as("%s at %s: %s", change, step, two).isFalse();
    assertThat(three.isDead()).as("%s at %s: %s", change, step, three).isFalse();
    assertThat(acknowledged).hasValue(40);
    awaitSpareAssignment(change + " at " + step, two, three);
    cluster.steps((_, _) -> {});
    finished.set(true);
    finish(deathHandler);
    boolean died = one.isDead();
    // The survivors may have learned of the failure only from the recovery.
    awaitSpareAssignment(change + " at " + step, two, three);
    NodeLock.Ticket noChange = cluster.token().acquire(two);
    assertAgreement(change + " at " + step, cluster, two, three);
    cluster.token().release(noChange);
    if (died && !step.equals("nothing")) {
      assertThat(cluster.superblock(0).events()).isGreaterThan(before);
    }
    boolean _ = one.disk(2).heal();
    disks.get(2).heal();
    two.startSync();
    three.startSync();
    for (int disk = 0; disk < 3; disk++) {
      if (two.state(disk) instanceof MemberState.Faulty && change != Change.SPARE) {
        two.reAdd(disk);
      }
    }
    awaitInSync(two);
    awaitInSync(three);
    assertThat(three.read(50L * CHUNK, 4096)).isEqualTo(ArrayRig.bytes(40, 4096));
    assertThat(two.read(20L * CHUNK, CHUNK)).isEqualTo(filled(20));
    if (change == Change.RE_ADD || change == Change.ACTIVATE) {
      assertThat(three.read(8L * CHUNK, CHUNK)).isEqualTo(filled(8));
    }
    if (!died) {
      cluster.kill(one);
      awaitInSync(two);
      awaitInSync(three);
    }
    if (change == Change.SPARE) {
      assertEqual(
          two.state(1) instanceof MemberState.Faulty
              ? List.of(disks.get(0), disks.get(2))
              : disks.subList(0, 2));
    } else {
      assertEqual(disks);
      assertClean(cluster, disks);
    }
    cluster.close();
    return died;
  }

  /**
   * Handles the node's death if it occurs. The node may reach the fatal step only when it
   * automatically assigns a vacant role to the spare.
   */
  private static void handleDeathIfItOccurs(
      InProcessTestCluster cluster, TestNode node, AtomicBoolean finished)
      throws IOException, InterruptedException {
    while (!node.isDead() && !finished.get()) {
      Thread.sleep(1);
    }
    if (node.isDead()) {
      cluster.recoverFrom(node);
    }
  }

  private static void awaitSpareAssignment(String when, TestNode one, TestNode other) {
    awaitThat(
        when + ": spares have taken the roles that are vacant",
        () ->
            hasNoAssignableSpare(one)
                && hasNoAssignableSpare(other)
                && one.array().status().events() == other.array().status().events());
  }

  private static boolean hasNoAssignableSpare(TestNode node) {
    ArrayStatus status = node.array().status();
    long receiving = status.members().stream().filter(m -> m.state().receives()).count();
    return receiving >= status.raidDisks()
        || status.members().stream().noneMatch(m -> m.state() instanceof MemberState.Spare);
  }

  /**
   * Makes the node die before the next superblock write, once the given number of superblocks have
   * been written in any order.
   */
  private static void dieAtSuperblock(TestNode node, int disks, int count) {
    AtomicInteger left = new AtomicInteger(count);
    for (int disk = 0; disk < disks; disk++) {
      node.disk(disk)
          .hook(operation -> {
            synchronized (left) {
              boolean superblock =
                  operation.kind() == SimOperation.Kind.WRITE && operation.offset() == 4096;
              if (superblock && left.decrementAndGet() < 0 && !node.isDead()) {
                node.die("killed after superblock " + count);
              }
            }
          });
    }
  }

  /** Makes the node die so that only the given disk receives its superblock. */
  private static void dieAfterUpdatingOnly(
      InProcessTestCluster cluster, TestNode node, int only, long before) throws IOException {
    for (int disk = 0; disk < 3; disk++) {
      if (disk != only) {
        node.disk(disk)
            .hook(operation -> {
              if (operation.kind() == SimOperation.Kind.WRITE && operation.offset() == 4096) {
                for (int i = 0; i < 100 && cluster.superblock(only).events() <= before; i++) {
                  LockSupport.parkNanos(1_000_000);
                }
                if (!node.isDead()) {
                  node.die("killed when only disk " + only + " knew");
                }
              }
            });
      }
    }
  }

  private static void assertAgreement(
      String when, InProcessTestCluster cluster, TestNode one, TestNode other) throws IOException {
    MemberSet set = ArrayInternals.of(one.array()).members().current();
    MemberSet same = ArrayInternals.of(other.array()).members().current();
    assertThat(same.events()).as(when).isEqualTo(set.events());
    for (int disk = 0; disk < 3; disk++) {
      assertThat(one.state(disk).getClass())
          .as("%s: disk %d", when, disk)
          .isEqualTo(other.state(disk).getClass());
      if (!(one.state(disk) instanceof MemberState.Faulty)) {
        Superblock superblock = cluster.superblock(disk);
        assertThat(superblock.events()).as("%s: disk %d", when, disk).isEqualTo(set.events());
        for (int number = 0; number < 3; number++) {
          boolean faulty = one.state(number) instanceof MemberState.Faulty;
          assertThat(superblock.roleOf(number) == Superblock.ROLE_FAULTY)
              .as("%s: role of %d on disk %d", when, number, disk)
              .isEqualTo(faulty);
        }
      }
    }
  }
}
