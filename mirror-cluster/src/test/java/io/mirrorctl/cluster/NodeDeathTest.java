package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.Membership.Vouch;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests nodes that die, alone or together, while idle or in the middle of an operation. */
class NodeDeathTest {
  /** The offset of slot 1's bitmap on a member, after the superblock and slot 0. */
  private static final long SLOT_1 = 3 * 4096;

  @TempDir private Path directory;

  /** R17: a slot is reused before it was taken over. */
  @Test
  void aSurvivorResyncsOnlyTheDeadNodesChunks() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(5 * CHUNK, 5, 4096);
      rig.corrupt(0, 6 * CHUNK, bytes(9, 512)); // This chunk is not dirty, so it is not resynced.
      // Act as if the node died in the middle of a write.
      rig.corrupt(1, 5 * CHUNK + 4096, bytes(8, 512));
      second.die();
      first.awaitFree(1);
      first.awaitRecovered();
      byte[] chunk = rig.onMembers(5 * CHUNK, CHUNK);
      assertThat(first.read(5 * CHUNK, CHUNK)).isEqualTo(chunk);
      assertThat(chunk).startsWith(bytes(5, 4096));
      assertThat(rig.onMember(0, 6 * CHUNK, 512)).isEqualTo(bytes(9, 512));
      assertThat(rig.onMember(1, 6 * CHUNK, 512)).isEqualTo(bytes(0, 512));
    }
  }

  @Tag("slow")
  @Test
  void twoNodesThatDieTogetherAreTakenOver() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      second.write(0, 2, 4096);
      third.write(3 * CHUNK, 3, 4096);
      rig.corrupt(0, 512, bytes(9, 512));
      rig.corrupt(1, 3 * CHUNK + 512, bytes(9, 512));
      second.die();
      third.die();
      first.awaitFree(1);
      first.awaitFree(2);
      first.awaitRecovered();
      var _ = rig.onMembers(0, CHUNK);
      var _ = rig.onMembers(3 * CHUNK, CHUNK);
    }
  }

  /** T1. */
  @Tag("slow")
  @Test
  void nothingIsLostIfTheAdopterAlsoDies() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      third.write(7 * CHUNK, 3, 4096);
      rig.corrupt(1, 7 * CHUNK + 512, bytes(9, 512));
      third.die();
      // The first node to adopt the slot dies, either while it makes its own slot durable or while
      // it clears the other slot.
      var dead = new AtomicBoolean();
      first.member(0).hook((offset, length) -> dieOnce(first, dead));
      await().atMost(AWAIT_TIMEOUT).until(() -> second.slots().get(2).equals(new SlotState.Free()));
      first.member(0).hook((_, _) -> {});
      if (dead.get()) {
        second.awaitFree(0);
        second.awaitRecovered();
      } else {
        first.awaitRecovered();
        second.awaitRecovered();
      }
      var _ = rig.onMembers(7 * CHUNK, CHUNK);
    }
  }

  private static void dieOnce(ClusterRig.Node node, AtomicBoolean dead) throws IOException {
    boolean adopts =
        node.slots().get(2) instanceof SlotState.NeedsTakeover && dead.compareAndSet(false, true);
    if (adopts) {
      node.die();
    }
    if (dead.get()) {
      throw new DeviceException(IoFailure.OTHER, "the node is dead");
    }
  }

  /** R13. */
  @Tag("slow")
  @Test
  void anotherNodeCompletesADeadNodesChange() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      second.write(0, 2, 4096);
      var died = new CountDownLatch(1);
      // Its first superblock write occurs when all nodes are holding their I/O.
      second
          .member(0)
          .hook((offset, _) -> {
            if (offset == 4096) {
              second.die();
              died.countDown();
              throw new DeviceException(IoFailure.OTHER, "the node is dead");
            }
          });
      var failing =
          CompletableFuture.runAsync(() -> {
            try {
              second.array().array().members().fail(second.member(1).name());
            } catch (IOException e) {
              // The node is dead.
            }
          });
      assertThat(died.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      // The write waits until the dead node's change is settled.
      first.write(CHUNK, 1, 4096);
      third.write(2 * CHUNK, 3, 4096);
      assertThat(third.read(CHUNK, 4096)).isEqualTo(bytes(1, 4096));
      assertThat(first.read(2 * CHUNK, 4096)).isEqualTo(bytes(3, 4096));
      assertThat(first.states()).isEqualTo(third.states());
      first.awaitFree(1);
      first.awaitRecovered();
      failing.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(third.states()).containsExactly("in-sync", "faulty");
      String disk = first.member(1).name();
      first.array().array().members().reAdd(disk);
      first.awaitRecovered();
      assertThat(third.states()).containsExactly("in-sync", "in-sync");
      assertThat(first.status().neededChunks()).isZero();
    }
  }

  @Tag("slow")
  @Test
  void aDeadNodesResyncWindowBlocksWritesUntilTheTakeover() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second
          .array()
          .port()
          .beginResync()
          .announce(List.of(Window.of(new SectorRange(0, CHUNK / 512))));
      ClusterRig.Node third = rig.node(3);
      var here = first.writing(0, 1);
      var there = third.writing(0, 3);
      assertThat(here).isNotDone();
      assertThat(there).isNotDone();
      second.die();
      here.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(first.slots().get(1)).isEqualTo(new SlotState.Free());
      there.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    }
  }

  /** T8, R17. */
  @Tag("slow")
  @Test
  void theNextNodeRecoversEverythingAfterAllNodesDie() throws Exception {
    try (var rig = ClusterRig.start(directory, 2)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.write(0, 1, 4096);
      second.write(9 * CHUNK, 2, 4096);
      first.die();
      second.die();
      rig.corrupt(0, 512, bytes(9, 512));
      rig.corrupt(1, 9 * CHUNK + 512, bytes(9, 512));
      // Both slots are waiting for a takeover, and no node is there to perform it.
      ClusterRig.Node third = rig.node(3);
      third.awaitRecovered();
      var _ = rig.onMembers(0, CHUNK);
      var _ = rig.onMembers(9 * CHUNK, CHUNK);
      assertThat(third.slots()).contains(new SlotState.Free());
      ClusterRig.Node fourth = rig.node(4);
      assertThat(fourth.read(9 * CHUNK, 4096)).isEqualTo(third.read(9 * CHUNK, 4096));
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatJoinsWhileAnotherIsDeadWaitsForTheTakeover() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(CHUNK, 2, 4096);
      ClusterRig.Node third = rig.member(3);
      second.die();
      third.assemble();
      third.write(CHUNK, 3, 4096);
      assertThat(first.read(CHUNK, 4096)).isEqualTo(bytes(3, 4096));
      first.awaitFree(1);
      first.awaitRecovered();
      third.awaitRecovered();
      assertThat(rig.onMembers(CHUNK, 4096)).isEqualTo(bytes(3, 4096));
    }
  }

  /** R15. */
  @Tag("slow")
  @Test
  void writesOfAJoiningNodeWaitForAPendingTakeover() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      rig.paths(PathPolicy.FAIL);
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second
          .array()
          .port()
          .beginResync()
          .announce(List.of(Window.of(new SectorRange(0, CHUNK / 512))));
      MemberFile.Hook unreadable =
          (offset, _) -> {
            if (offset >= SLOT_1 && offset < SLOT_1 + 4096) {
              throw new DeviceException(IoFailure.MEDIUM, "slot 1 cannot be read");
            }
          };
      first.hookReads(unreadable);
      second.die();
      await()
          .atMost(AWAIT_TIMEOUT)
          .until(() -> first.slots().get(1) instanceof SlotState.NeedsTakeover);
      ClusterRig.Node third = rig.member(3);
      third.hookReads((offset, length) -> {
        if (!third.node().arrays().isEmpty()) { // The node has assembled the array.
          unreadable.at(offset, length);
        }
      });
      third.assemble();
      var write = third.writing(0, 3);
      assertThatThrownBy(() -> write.get(300, TimeUnit.MILLISECONDS))
          .isInstanceOf(TimeoutException.class);
      third.hookReads((_, _) -> {});
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(third.slots().get(1)).isEqualTo(new SlotState.Free());
      assertThat(first.read(0, 4096)).isEqualTo(bytes(3, 4096));
    }
  }

  @Test
  void aLostSessionStopsTheArrayAndTheNodeCanRejoin() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 2, 4096);
      var ejected = first.node().membership().eject(2, Vouch.NO, "test");
      await().atMost(AWAIT_TIMEOUT).until(() -> !second.halts().isEmpty());
      var _ = ejected.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(second.array().haltReason()).isPresent();
      assertThatThrownBy(() -> second.write(0, 3, 4096)).isInstanceOf(DeviceException.class);
      assertThatThrownBy(() -> second.read(0, 4096)).isInstanceOf(DeviceException.class);
      first.awaitFree(1);
      first.awaitRecovered();
      second.die();
      ClusterRig.Node again = rig.node(2);
      assertThat(again.read(0, 4096)).isEqualTo(bytes(2, 4096));
      again.write(0, 4, 4096);
      assertThat(first.read(0, 4096)).isEqualTo(bytes(4, 4096));
    }
  }
}
