package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ElsewhereException;
import io.mirrorctl.core.block.IoFailure;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Paths to members that are lost for a moment: nobody gives up the array for that. */
class ShortPathLossTest {
  private static final int SUPERBLOCK = 4096;

  @TempDir private Path directory;

  /** They may not reach it just now, but nothing is wrong with the disks. */
  @Test
  void whoLosesAllPathsForAMomentTellsItsClientsToTryAgain() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      for (int member = 0; member < 2; member++) {
        second.member(member).fail();
        first
            .member(member)
            .readHook((offset, _) -> {
              if (offset == SUPERBLOCK) { // which it reads when it is asked
                second.member(0).heal();
                second.member(1).heal();
              }
            });
      }
      assertThatThrownBy(() -> second.write(0, 1, 4096)).isInstanceOf(ElsewhereException.class);
      assertThat(second.array().lost()).isNotDone();
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("in-sync", "in-sync");
    }
  }

  /** They are back before the others are asked. */
  @Test
  void whoLosesAllPathsForLessThanAProbeTellsItsClientsToTryAgain() throws Exception {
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
      assertThatThrownBy(() -> second.write(0, 1, 4096)).isInstanceOf(ElsewhereException.class);
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("in-sync", "in-sync");
    }
  }

  @Tag("slow")
  @Test
  void whereOneDiskStaysAwayAndAnotherIsBackClientsAreToldToTryAgain() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.member(0).fail();
      second.member(1).fail();
      first.member(0).fail();
      first
          .member(1)
          .readHook((offset, _) -> {
            if (offset == SUPERBLOCK) { // which it reads when it is asked
              second.member(1).heal();
            }
          });
      assertThatThrownBy(() -> second.write(0, 1, 4096)).isInstanceOf(ElsewhereException.class);
      assertThat(second.array().lost()).isNotDone();
      second.write(0, 2, 4096);
      assertThat(second.states()).containsExactly("faulty", "in-sync");
    }
  }

  /** Whoever is told to try again does so for ever. */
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

  /** A server that was started again, say: by the time the others are asked they reach it. */
  @Test
  void anOutageOfAllPathsThatIsOverByTheTimeTheOthersAreAskedCostsNobodyTheArray()
      throws Exception {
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
      assertThat(second.array().lost()).isNotDone();
    }
  }
}
