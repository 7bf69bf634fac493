package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.store.StoreCounts;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that the announcement of a resync window ends with the copy, and that none is made if
 * nothing is copied.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StaleResyncWindowsTest {
  private static final List<Window> FIRST_CHUNK =
      List.of(Window.of(new SectorRange(0, CHUNK / 512)));

  @TempDir private Path directory;

  /**
   * T4: a dead node's value block is mistaken for the window of the next node in its slot. Four
   * guards prevent that: the block of a dead node is invalid, the takeover empties it, and the
   * slot's next node does so twice. This test passes without the second and third.
   */
  @Tag("slow")
  @Test
  void theNextNodeInASlotDoesNotInheritTheDeadNodesWindow() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.array().port().beginResync().announce(FIRST_CHUNK);
      second.die();
      first.awaitFree(1);
      first.awaitRecovered();
      ClusterRig.Node next = rig.node(3);
      assertThat(next.array().slot()).isEqualTo(1);
      ClusterRig.Node last = rig.node(4);

      last.write(0, 4, 4096);

      assertThat(next.read(0, 4096)).isEqualTo(bytes(4, 4096));
    }
  }

  /**
   * Trap T2: the window of the copying node stays suspended, whichever other node dies or finishes.
   */
  @Tag("slow")
  @Test
  void theDeathOfOneNodeDoesNotClearAnotherNodesWindow() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      try (ClusterPort.Permit copying = second.array().port().beginResync()) {
        copying.announce(FIRST_CHUNK);
        third.die(); // This node had no window.
        first.awaitFree(2);
        var write = first.writing(0, 1);
        await().during(300, TimeUnit.MILLISECONDS).until(() -> !write.isDone());
        copying.announce(List.of());
        write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
      assertThat(second.read(0, 4096)).isEqualTo(bytes(1, 4096));
    }
  }

  /** A16: otherwise each node that finds nothing to copy would make all other nodes check again. */
  @Test
  void aResyncThatCopiesNothingSendsNoBroadcast() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      await().atMost(AWAIT_TIMEOUT).until(() -> first.slots().equals(second.slots()));
      assertThat(first.slots()).filteredOn(SlotState.Member.class::isInstance).hasSize(2);
      second.awaitRecovered();
      int turns = 50;
      long before = System.nanoTime();
      long commitsBefore = commits(second);
      for (int turn = 0; turn < turns; turn++) {
        first.array().port().beginResync().close();
      }
      long renewals = 2 + TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - before) / 500;
      assertThat(commits(second) - commitsBefore)
          .as("commits by a node that need not respond, in %d turns", turns)
          .isLessThanOrEqualTo(renewals);
    }
  }

  private static long commits(ClusterRig.Node node) {
    StoreCounts counts = node.node().membership().store().counts();
    return counts.commits();
  }
}
