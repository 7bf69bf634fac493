package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.dlm.lock.SlotState;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests nodes that lose the path to a member that other nodes can reach (schedule R11). */
class PathLossTest {
  @TempDir private Path directory;

  private static DiskPathLossReason awaitLost(ClusterRig.Node node) throws Exception {
    return node.array().whenAbandoned().get(AWAIT_TIMEOUT.toSeconds(), TimeUnit.SECONDS);
  }

  /** A18: one node loses its path to a disk, and the disk is failed for all. */
  @Test
  void theOnlyNodeThatCannotReachAMemberLeavesWithoutFailingIt() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 1, 4096);
      long events = first.status().events();
      second.member(1).fail();

      assertThatThrownBy(() -> second.write(CHUNK, 2, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);

      DiskPathLossReason reason = awaitLost(second);
      assertThat(reason.disk()).contains(second.status().members().get(1).disk());
      assertThat(reason.reachedBy()).isEqualTo(OptionalInt.of(1));
      assertThatThrownBy(() -> second.read(0, 4096)).hasMessageContaining("abandoned");
      first.awaitFree(1);
      first.awaitRecovered();
      assertThat(first.states()).containsExactly("in-sync", "in-sync");
      assertThat(first.status().events()).isEqualTo(events);
      var _ = rig.onMembers(0, 2 * CHUNK);
      assertThat(second.halts()).isEmpty();
      await().atMost(AWAIT_TIMEOUT).until(() -> second.node().arrays().isEmpty());

      second.assemble();
      second.write(CHUNK, 3, 4096);
      assertThat(first.read(CHUNK, 4096)).isEqualTo(bytes(3, 4096));
      assertThat(second.states()).containsExactly("in-sync", "in-sync");
    }
  }

  @Test
  void aMemberThatNoNodeReachesIsFailedOnAllNodes() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      List<ClusterRig.Node> nodes = List.of(rig.node(1), rig.node(2), rig.node(3));
      nodes.forEach(node -> node.member(1).fail());
      List<CompletableFuture<Boolean>> writes = new ArrayList<>();
      for (int i = 0; i < nodes.size(); i++) {
        writes.add(nodes.get(i).tryWriting((long) i * CHUNK, i + 1));
      }
      for (CompletableFuture<Boolean> write : writes) {
        assertThat(write.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      }
      for (ClusterRig.Node node : nodes) {
        assertThat(node.states()).containsExactly("in-sync", "faulty");
        assertThat(node.array().whenAbandoned()).isNotDone();
        assertThat(node.halts()).isEmpty();
      }
    }
  }

  @Test
  void aMediumErrorFailsTheMemberAndIsNotAPathLoss() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second
          .member(1)
          .hook((offset, _) -> {
            if (offset >= 1 << 20) {
              throw new DeviceException(IoFailure.MEDIUM, "bad sector");
            }
          });
      second.write(8 << 20, 2, 4096);
      assertThat(second.array().whenAbandoned()).isNotDone();
      for (ClusterRig.Node node : List.of(first, second)) {
        assertThat(node.states()).containsExactly("in-sync", "faulty");
      }
    }
  }

  @Test
  void theFailPolicyFailsTheMemberOnAllNodesImmediately() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      rig.paths(PathPolicy.FAIL);
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.member(1).fail();
      second.write(0, 2, 4096);
      assertThat(first.states()).containsExactly("in-sync", "faulty");
      assertThat(second.array().whenAbandoned()).isNotDone();
    }
  }

  @Test
  void whenTwoNodesLoseDifferentMembersOneLeavesAndTheOtherContinues() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.member(0).fail();
      second.member(1).fail();
      var here = first.tryWriting(0, 1);
      var there = second.tryWriting(CHUNK, 2);
      boolean firstSucceeded = here.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      boolean secondSucceeded = there.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(firstSucceeded ^ secondSucceeded)
          .as("first %s, second %s", firstSucceeded, secondSucceeded)
          .isTrue();
      ClusterRig.Node survivor = firstSucceeded ? first : second;
      ClusterRig.Node leaves = firstSucceeded ? second : first;
      var _ = awaitLost(leaves);
      assertThat(survivor.array().whenAbandoned()).isNotDone();
      survivor.write(2 * CHUNK, 3, 4096);
      assertThat(survivor.read(2 * CHUNK, 4096)).isEqualTo(bytes(3, 4096));
      assertThat(survivor.states()).containsOnlyOnce("in-sync");
      assertThat(first.halts()).isEmpty();
      assertThat(second.halts()).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatReachesNoMemberLeaves() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.member(0).fail();
      second.member(1).fail();
      assertThatThrownBy(() -> second.write(0, 1, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);
      var _ = awaitLost(second);
      assertThat(second.array().stoppedWithoutLoss())
          .as("other nodes keep using the disks")
          .isTrue();
      assertThatThrownBy(() -> second.read(0, 4096)).hasMessageContaining("abandoned");
      first.awaitFree(1);
      first.write(0, 3, 4096);
      assertThat(first.states()).containsExactly("in-sync", "in-sync");
      assertThat(second.halts()).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatLosesItsOnlyInSyncMemberLeavesToo() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.array().array().members().fail(first.status().members().get(1).disk());
      second.member(0).fail();
      assertThat(second.tryWriting(0, 1).get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isFalse();
      var _ = awaitLost(second);
      first.awaitFree(1);
      first.write(0, 3, 4096);
      assertThat(first.states()).containsExactly("in-sync", "faulty");
    }
  }

  /** The other nodes report the loss only to their own clients. */
  @Tag("slow")
  @Test
  void aLeavingNodeRemembersAWriteLossThatNoFlushHasReported() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.array().array().members().fail(first.status().members().get(1).disk());
      second.write(0, 1, 4096);
      var restarted = new AtomicBoolean();
      second
          .member(0)
          .hook((_, _) -> {
            if (restarted.compareAndSet(false, true)) {
              throw new DeviceException(IoFailure.VOLATILE_LOSS, "the server was restarted");
            }
          });
      second.write(0, 2, 4096);
      second.member(0).fail();
      assertThatThrownBy(() -> second.write(0, 3, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);
      var _ = awaitLost(second);
      assertThat(second.array().stoppedWithoutLoss()).isFalse();
    }
  }

  @Tag("slow")
  @Test
  void theOnlyNodeNeverLeavesTheArray() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node only = rig.node(1);
      only.member(0).fail();
      only.write(0, 1, 4096);
      assertThat(only.states()).containsExactly("faulty", "in-sync");
      only.member(1).fail();
      assertThatThrownBy(() -> only.write(0, 1, 4096))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.GONE));
      only.member(1).heal();
      only.write(0, 2, 4096);
      assertThat(only.array().whenAbandoned()).isNotDone();
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatCannotApplyAChangeLeavesTheArrayButNotTheCluster() throws Exception {
    try (var rig = ClusterRig.start(directory, 4, 3)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 2, 4096);
      second.member(2).fail(); // The node has not noticed yet.
      first.array().array().members().fail(first.status().members().get(1).disk());
      DiskPathLossReason reason = awaitLost(second);
      assertThat(reason.text(Integer::toString)).contains("member2");
      first.awaitFree(1);
      first.write(CHUNK, 1, 4096);
      assertThat(first.states()).containsExactly("in-sync", "faulty", "in-sync");
      assertThat(second.halts()).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void aNodeProbesTheOtherMembersBeforeAMemberChange() throws Exception {
    try (var rig = ClusterRig.start(directory, 4, 3)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      long events = first.status().events();
      second.member(2).fail(); // The node has not noticed yet.
      String disk = second.status().members().get(1).disk();
      assertThatThrownBy(() -> second.array().array().members().fail(disk))
          .hasMessageContaining("member 2 is reachable from another node");
      var _ = awaitLost(second);
      first.awaitFree(1);
      assertThat(first.states()).containsExactly("in-sync", "in-sync", "in-sync");
      assertThat(first.status().events()).isEqualTo(events);
    }
  }

  @Tag("slow")
  @Test
  void aHungPathOnTheQueriedNodeCountsAsLostAndEjectsNoNode() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      var end = new CountDownLatch(1);
      var hungThread = new AtomicReference<Thread>();
      first
          .member(1)
          .hook((_, _) -> {
            hungThread.set(Thread.currentThread());
            wait(end);
          });
      second.member(1).fail();
      second.write(0, 2, 4096);
      for (ClusterRig.Node node : List.of(first, second)) {
        assertThat(node.states()).containsExactly("in-sync", "faulty");
        assertThat(node.halts()).isEmpty();
      }
      first.write(CHUNK, 1, 4096);
      assertThat(hungThread.get()).isNotNull();

      second.member(1).heal();
      String disk = second.status().members().get(1).disk();
      assertThatThrownBy(() -> second.array().array().members().reAdd(disk))
          .hasMessageContaining("refused"); // The hanging request may still reach the disk.
      end.countDown();
      await()
          .atMost(AWAIT_TIMEOUT)
          .ignoreExceptions()
          .until(() -> {
            second.array().array().members().reAdd(disk);
            return true;
          });
      first.awaitRecovered();
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.states()).containsExactly("in-sync", "in-sync"));
      var _ = rig.onMembers(0, 2 * CHUNK);
    }
  }

  /**
   * Makes a node write to the array, and stop it after the second disk has been failed for all
   * nodes without responding.
   *
   * @param answer releases the disk's response
   * @return a future that completes when the node has stopped the array; it has already closed it
   */
  private static CompletableFuture<Void> stopWithWriteInFlight(
      ClusterRig rig, ClusterRig.Node node, ClusterRig.Node other, CountDownLatch answer)
      throws Exception {
    long data = rig.dataOffset(1);
    var begun = new CountDownLatch(1);
    node.member(1)
        .hook((offset, _) -> {
          if (offset >= data) {
            begun.countDown();
            wait(answer);
          }
        });
    CompletableFuture<Boolean> write = node.tryWriting(0, 2);
    wait(begun);
    other.array().array().members().fail(other.status().members().get(1).disk());
    assertThat(write.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    CompletableFuture<Void> stopped =
        CompletableFuture.runAsync(() -> {
          try {
            node.array().stop();
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
        });
    await().atMost(AWAIT_TIMEOUT).until(node.member(0)::isClosed);
    return stopped;
  }

  /** Decision 18: the node's abandoned writes to that disk could overwrite newer data. */
  @Test
  void aDiskIsNotReAddedWhileAStoppingNodeHasWritesInFlightToIt() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      String disk = first.status().members().get(1).disk();
      var answer = new CountDownLatch(1);
      CompletableFuture<Void> stopped = stopWithWriteInFlight(rig, second, first, answer);

      for (int change = 0; change < 2; change++) {
        assertThatThrownBy(() -> first.array().array().members().reAdd(disk))
            .hasMessageContaining("old writes to it have not returned");
      }
      first.write(0, 1, 4096);
      assertThat(stopped).isNotDone();

      answer.countDown();
      stopped.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      first.array().array().members().reAdd(disk);
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.states()).containsExactly("in-sync", "in-sync"));
      assertThat(rig.onMembers(0, 4096)).isEqualTo(bytes(1, 4096));
    }
  }

  @Test
  void aHaltingNodeDoesNotWaitForAFailedDisk() throws Exception {
    var answer = new CountDownLatch(1);
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      CompletableFuture<Void> stopped = stopWithWriteInFlight(rig, second, first, answer);
      await()
          .atMost(AWAIT_TIMEOUT)
          .until(() -> second.array().diskWithOutstandingWrites().isPresent());

      second.die();

      assertThatThrownBy(() -> stopped.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
          .hasMessageContaining("was not released");
    } finally {
      answer.countDown();
    }
  }

  private static void wait(CountDownLatch end) throws IOException {
    try {
      end.await();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new DeviceException(IoFailure.OTHER, "interrupted");
    }
  }

  /** Makes a node rebuild the second member, and pauses it at the start of the data. */
  private static void startPausedRebuild(
      ClusterRig rig, ClusterRig.Node node, CountDownLatch resume) throws IOException {
    String disk = node.status().members().get(1).disk();
    node.array().array().members().fail(disk);
    node.write(0, 1, 4096);
    var copies = new CountDownLatch(1);
    long data = rig.dataOffset(1);
    node.member(1)
        .hook((offset, _) -> {
          if (offset >= data) {
            copies.countDown();
            wait(resume);
          }
        });
    node.array().array().members().reAdd(disk);
    wait(copies);
  }

  /** I10: the node's last write is only on the other member, and has been read there. */
  @Tag("slow")
  @Test
  void aRebuiltMemberHasTheLastWriteOfANodeThatLostItsPathToIt() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      second.array().sync().pause();
      third.array().sync().pause();
      var left = new CountDownLatch(1);
      startPausedRebuild(rig, first, left);

      byte[] written = bytes(2, 8 << 20);
      long data = rig.dataOffset(1);
      second
          .member(1)
          .hook((offset, _) -> {
            if (offset >= data) {
              second.member(1).fail();
              throw new DeviceException(IoFailure.MEDIUM, "the path is lost");
            }
          });
      var _ = second.array().whenAbandoned().thenRun(left::countDown);
      var write =
          CompletableFuture.runAsync(() ->
              assertThatThrownBy(() -> second.write(4 << 20, 2, written.length))
                  .isInstanceOf(IOException.class));
      await()
          .atMost(AWAIT_TIMEOUT)
          .until(() -> Arrays.equals(third.read(4 << 20, written.length), written));
      boolean rebuilt = false;
      while (!rebuilt) {
        rebuilt = third.states().equals(List.of("in-sync", "in-sync"));
        assertThat(Arrays.equals(third.read(4 << 20, written.length), written))
            .as("the data that was read is preserved; member rebuilt: %s", rebuilt)
            .isTrue();
      }
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    }
  }

  /**
   * Otherwise the member would lack the write, and a read would return older data than an earlier
   * read.
   */
  @Tag("slow")
  @Test
  void aMemberThatMissedALeavingNodesWriteIsNotInSyncUntilThatNodeHasLeft() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.array().sync().pause();
      var left = new CountDownLatch(1);
      startPausedRebuild(rig, first, left);
      var leaves =
          second.delay(commit -> {
            // Otherwise it also removes lock records.
            boolean isLast =
                commit.size() == 2 && commit.getLast().path().matches(".*/md-[^/]*/view");
            if (isLast) {
              left.countDown();
            }
            return isLast;
          });

      second.member(1).fail();
      assertThat(second.tryWriting(4 << 20, 2).get(TestTimeout.SECONDS, TimeUnit.SECONDS))
          .isFalse();
      wait(left);
      long events = first.status().events();
      await()
          .atMost(AWAIT_TIMEOUT)
          .until(() ->
              first.status().events() > events + 1 || first.states().get(1).equals("in-sync"));
      assertThat(first.states().get(1)).isNotEqualTo("in-sync");

      leaves.complete(null);
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.states()).containsExactly("in-sync", "in-sync"));
      assertThat(rig.onMembers(4 << 20, 4096)).isEqualTo(bytes(2, 4096));
    }
  }

  @Tag("slow")
  @Test
  void aResyncThatLosesAPathIsDoneByAnotherNode() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      // The third node's chunks are copied by a node that loses its path as soon as it writes
      // there.
      var lost = new AtomicBoolean();
      AtomicReference<ClusterRig.Node> copies = new AtomicReference<>();
      for (ClusterRig.Node node : List.of(first, second)) {
        for (int member = 0; member < 2; member++) {
          MemberFile file = node.member(member);
          file.hook((offset, _) -> {
            if (offset >= 4 << 20 && lost.compareAndSet(false, true)) {
              copies.set(node);
              file.fail();
              throw new DeviceException(IoFailure.GONE, "the path is lost");
            }
          });
        }
      }
      third.write(8 << 20, 3, 4096);
      third.die();
      rig.corrupt(1, (8 << 20) + 4096, bytes(9, 512));
      await().atMost(AWAIT_TIMEOUT).until(() -> copies.get() != null);
      ClusterRig.Node survivor = copies.get() == first ? second : first;
      var _ = awaitLost(copies.get());
      await()
          .atMost(AWAIT_TIMEOUT)
          .until(() ->
              survivor.slots().stream().filter(SlotState.Free.class::isInstance).count() == 3);
      survivor.awaitRecovered();
      var _ = rig.onMembers(8 << 20, CHUNK);
      assertThat(survivor.states()).containsExactly("in-sync", "in-sync");
      survivor.write(8 << 20, 4, 4096);
      assertThat(copies.get().halts()).isEmpty();
    }
  }
}
