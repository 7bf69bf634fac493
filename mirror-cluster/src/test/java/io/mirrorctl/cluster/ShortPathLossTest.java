package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that no node abandons the array when paths to members are lost briefly. */
class ShortPathLossTest {
  private static final int SUPERBLOCK = 4096;

  @TempDir private Path directory;

  /** The disks are temporarily unreachable, but healthy. */
  @Test
  void aBriefLossOfAllPathsCausesARetryableError() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      for (int member = 0; member < 2; member++) {
        second.member(member).fail();
        first
            .member(member)
            .readHook((offset, _) -> {
              // The node reads the superblock when it is asked to probe.
              if (offset == SUPERBLOCK) {
                second.member(0).heal();
                second.member(1).heal();
              }
            });
      }
      assertThatThrownBy(() -> second.write(0, 1, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);
      assertThat(second.array().whenAbandoned()).isNotDone();
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("in-sync", "in-sync");
    }
  }

  /** The paths return before the other nodes are asked. */
  @Test
  void aPathLossShorterThanAProbeCausesARetryableError() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node _ = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      var probes = new AtomicInteger();
      for (int member = 0; member < 2; member++) {
        second
            .member(member)
            .hook((_, _) -> {
              if (probes.get() < 2) {
                throw new DeviceException(IoFailure.MEDIUM, "away");
              }
            });
        second
            .member(member)
            .readHook((offset, _) -> {
              if (offset == SUPERBLOCK && probes.getAndIncrement() < 2) {
                throw new DeviceException(IoFailure.MEDIUM, "away");
              }
            });
      }
      assertThatThrownBy(() -> second.write(0, 1, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("in-sync", "in-sync");
    }
  }

  @Tag("slow")
  @Test
  void theErrorIsRetryableIfOnlyOneDiskBecomesReachableAgain() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.member(0).fail();
      second.member(1).fail();
      first.member(0).fail();
      first
          .member(1)
          .readHook((offset, _) -> {
            if (offset == SUPERBLOCK) { // The node reads the superblock when it is asked to probe.
              second.member(1).heal();
            }
          });
      assertThatThrownBy(() -> second.write(0, 1, 4096))
          .isInstanceOf(RetryOnAnyNodeException.class);
      assertThat(second.array().whenAbandoned()).isNotDone();
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("faulty", "in-sync");
    }
  }

  /** A client that is asked to retry would retry forever. */
  @Test
  void aSectorThatNoMemberCanWriteIsAnErrorForTheClient() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node _ = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      for (int member = 0; member < 2; member++) {
        second
            .member(member)
            .hook((offset, _) -> {
              if (offset >= 1 << 20) {
                throw new DeviceException(IoFailure.MEDIUM, "bad sector");
              }
            });
      }
      assertThatThrownBy(() -> second.write(8 << 20, 2, 4096))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM));
    }
  }

  /**
   * For example, a server has restarted, and the other nodes can reach it again by the time they
   * are asked.
   */
  @Test
  void noNodeLeavesIfAnOutageEndsBeforeTheOtherNodesProbe() throws Exception {
    try (var rig = ClusterRig.start(directory, 4, 3)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.member(2).fail();
      var asked = new AtomicBoolean();
      first
          .member(2)
          .hook((_, _) -> {
            asked.set(true);
            second.member(2).heal();
          });
      second.array().array().members().fail(second.status().members().get(1).disk());
      assertThat(asked).isTrue();
      for (ClusterRig.Node node : List.of(first, second)) {
        assertThat(node.states()).containsExactly("in-sync", "faulty", "in-sync");
      }
      second.write(0, 2, 4096);
      assertThat(second.array().whenAbandoned()).isNotDone();
    }
  }
}
