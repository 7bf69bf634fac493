package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests copying between members while other nodes use the array. */
class SharedResyncTest {
  @TempDir private Path directory;

  /**
   * A16: a sender gets its own message; a joining node is not ready for windows; nodes make each
   * other resync forever. R15: a joining node reads one of two windows, or mistakes an invalid
   * block for "none".
   */
  @Test
  void noNodeWritesIntoAnotherNodesResyncWindow() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      CompletableFuture<Void> write;
      try (ClusterPort.Permit permit = first.array().port().beginResync()) {
        permit.announce(List.of(Window.of(new SectorRange(0, CHUNK / 512))));
        write = second.writing(0, 2);
        ClusterRig.Node third = rig.node(3); // It learns of the window when it joins.
        var later = third.writing(4096, 3);
        assertThat(second.read(0, 4096)).isEqualTo(bytes(0, 4096));
        assertThat(third.read(0, 4096)).isEqualTo(bytes(0, 4096));
        assertThat(write).isNotDone();
        assertThat(later).isNotDone();
        permit.announce(List.of());
        write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
        later.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
      assertThat(first.read(0, 4096)).isEqualTo(bytes(2, 4096));
      assertThat(first.read(4096, 4096)).isEqualTo(bytes(3, 4096));
    }
  }

  @Test
  void oneNodeResyncsAtATimeAndRepairsHavePriority() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterPort.Permit copying = first.array().port().beginResync();
      var waiting = begin(second, false);
      assertThat(copying.isWanted()).isFalse();
      var repairing = begin(second, true);
      await().atMost(AWAIT_TIMEOUT).until(copying::isWanted);
      assertThat(waiting).isNotDone();
      copying.close();
      ClusterPort.Permit repair = repairing.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(waiting).isNotDone();
      assertThat(repair.isWanted()).isFalse();
      repair.close();
      waiting.get(TestTimeout.SECONDS, TimeUnit.SECONDS).close();
    }
  }

  @Test
  void allNodesSeeWhichOneCopiesOrChecks() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      await().atMost(AWAIT_TIMEOUT).until(() -> copier(first).isEmpty());
      try (ClusterPort.Permit _ = second.array().port().beginResync()) {
        assertThat(copier(first))
            .contains(new ResyncLockHolder(second.array().slot(), ResyncLockHolder.Work.COPY));
      }
      try (ClusterPort.Permit _ = second.array().port().beginCheck()) {
        assertThat(copier(first))
            .contains(new ResyncLockHolder(second.array().slot(), ResyncLockHolder.Work.CHECK));
      }
      try (ClusterPort.Permit _ = second.array().port().beginFill()) {
        assertThat(copier(first))
            .contains(new ResyncLockHolder(second.array().slot(), ResyncLockHolder.Work.FILL));
      }
      assertThat(copier(first)).isEmpty();
    }
  }

  private static Optional<ResyncLockHolder> copier(ClusterRig.Node node) throws Exception {
    return node.array().resyncLockHolder().get(TestTimeout.SECONDS, TimeUnit.SECONDS);
  }

  private static CompletableFuture<ClusterPort.Permit> begin(ClusterRig.Node node, boolean repair) {
    return CompletableFuture.supplyAsync(() -> {
      try {
        ClusterPort port = node.array().port();
        return repair ? port.beginRepair() : port.beginResync();
      } catch (IOException | InterruptedException e) {
        throw new IllegalStateException(e);
      }
    });
  }

  /** A14: a node that waits for its turn to resync cannot be stopped. */
  @Test
  void aStopCancelsTheWaitForAResyncPermit() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      try (ClusterPort.Permit _ = first.array().port().beginResync()) {
        var waiting = begin(second, false);
        assertThat(waiting).isNotDone();
        second.array().stop();
        assertThatThrownBy(() -> waiting.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
            .hasMessageContaining("stopped");
      }
    }
  }

  /** T9. */
  @Test
  void aReAddedMemberGetsTheMissedWritesOfAllNodes() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      String disk = first.member(1).name();
      first.array().array().members().fail(disk);
      first.write(0, 1, 4096);
      second.write(8 * CHUNK, 2, 4096);
      first.array().array().members().reAdd(disk);
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> {
            assertThat(first.states()).containsExactly("in-sync", "in-sync");
            assertThat(second.states()).containsExactly("in-sync", "in-sync");
          });
      assertThat(rig.onMembers(0, CHUNK)).startsWith(bytes(1, 4096));
      assertThat(rig.onMembers(8 * CHUNK, CHUNK)).startsWith(bytes(2, 4096));
    }
  }

  /** A16. */
  @Test
  void aNodeThatLeavesWithBitsSetIsTakenOver() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      String disk = first.member(1).name();
      first.array().array().members().fail(disk);
      second.write(2 * CHUNK, 2, 4096); // The chunk stays dirty, because a member is missing.
      second.leave();
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.status().dirtyChunks()).isEqualTo(1));
      first.awaitFree(1);
      first.array().array().members().reAdd(disk);
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.states()).containsExactly("in-sync", "in-sync"));
      assertThat(rig.onMembers(2 * CHUNK, CHUNK)).startsWith(bytes(2, 4096));
    }
  }
}
