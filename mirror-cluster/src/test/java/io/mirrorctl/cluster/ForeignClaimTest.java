package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.OwnershipRecord;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests disks that are used by two ZooKeeper ensembles, or by a node without an ensemble (schedule
 * R25).
 */
class ForeignClaimTest {
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);

  @TempDir private Path directory;

  private ClusterRig rig() throws Exception {
    return ClusterRig.start(directory("one"), 4);
  }

  private Path directory(String name) throws IOException {
    return Files.createDirectories(directory.resolve(name));
  }

  private static List<OwnershipRecord> claims(ClusterRig rig, int member) throws IOException {
    List<OwnershipRecord> blocks = new ArrayList<>();
    try (BlockDevice disk = FileDevice.open(rig.files().get(member), new DeviceAccess.ReadOnly())) {
      for (OwnershipClaimReadResult read :
          MemberMetadata.read(disk).claimArea().orElseThrow().read(disk)) {
        if (read instanceof OwnershipClaimReadResult.Valid(OwnershipRecord block)) {
          blocks.add(block);
        }
      }
    }
    return blocks;
  }

  private static void assertAllReleased(ClusterRig rig) throws IOException {
    for (int member = 0; member < rig.files().size(); member++) {
      assertThat(claims(rig, member)).isNotEmpty().noneMatch(OwnershipRecord::isHeld);
    }
  }

  private static void assertRefused(ClusterRig.Node node, ArrayOptions options, String why) {
    assertThatThrownBy(() -> node.assemble(options))
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
        .hasMessageContaining(why);
  }

  /** R25: two ZooKeeper ensembles, one set of disks. */
  @Test
  void anotherEnsembleIsRefusedEvenWithForceWhileTheOwnersAreAlive() throws Exception {
    try (var rig = rig();
        var other = rig.onOtherServers(directory("two"))) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 1, 4096);
      ClusterRig.Node foreignNode = other.member(1);
      foreignNode.hookMembers((_, _) -> {
        throw new IOException("it wrote");
      });
      assertRefused(
          foreignNode, ArrayOptions.DEFAULT, "of cluster c, through a different ZooKeeper");
      assertRefused(foreignNode, FORCE, "--force does not override");
      assertThat(claims(rig, 0)).filteredOn(OwnershipRecord::isHeld).hasSize(2);
      first.write(0, 2, 4096);
      assertThat(second.read(0, 4096)).isEqualTo(bytes(2, 4096));
      assertThat(first.halts()).isEmpty();
      first.leave();
      second.leave();
      assertAllReleased(rig);
      foreignNode.hookMembers((_, _) -> {});
      foreignNode.assemble();
      assertThat(foreignNode.read(0, 4096)).isEqualTo(bytes(2, 4096));
    }
  }

  /**
   * For example, each host has a clone of a virtual machine's disks instead of the disks
   * themselves.
   */
  @Tag("slow")
  @Test
  void aCopyOfAMemberIsNotMistakenForTheDiskThatOthersUse() throws Exception {
    try (var rig = rig()) {
      Path member = rig.files().get(1);
      Path copy = Files.copy(member, directory.resolve("copy"));
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.member(2);
      rig.files().set(1, copy);
      second.hookMembers((_, _) -> {
        throw new IOException("it wrote");
      });
      assertRefused(second, ArrayOptions.DEFAULT, "it may be a copy");
      rig.files().set(1, member);
      second.hookMembers((_, _) -> {});
      second.assemble();
      first.write(0, 1, 4096);
      assertThat(second.read(0, 4096)).isEqualTo(bytes(1, 4096));
    }
  }

  /** A copy has the claims of the nodes that were running when it was made. */
  @Tag("slow")
  @Test
  void aCopyMadeWhileTheArrayWasInUseIsRefused() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      first.write(0, 1, 4096);
      Path member = rig.files().get(1);
      Path copy = Files.copy(member, directory.resolve("copy"));
      first.write(0, 2, 4096);
      ClusterRig.Node second = rig.member(2);
      rig.files().set(1, copy);
      second.hookMembers((_, _) -> {
        throw new IOException("it wrote");
      });
      assertRefused(second, ArrayOptions.DEFAULT, "it may be a copy");
      rig.files().set(1, member);
      second.hookMembers((_, _) -> {});
      second.assemble();
      assertThat(second.read(0, 4096)).isEqualTo(bytes(2, 4096));
    }
  }

  /** The dead node's claims stop changing, both on a copy and on the real disk. */
  @Test
  void aDeadNodesClaimDoesNotBlockOtherNodes() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      first.write(0, 1, 4096);
      ClusterRig.Node second = rig.member(2);
      first.die();
      second.assemble();
      assertThat(second.read(0, 4096)).isEqualTo(bytes(1, 4096));
    }
  }

  @Tag("slow")
  @Test
  void claimsOfKilledNodesBlockAnotherEnsembleUnlessForced() throws Exception {
    try (var rig = rig();
        var other = rig.onOtherServers(directory("two"))) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 1, 4096);
      first.die();
      second.die();
      ClusterRig.Node foreignNode = other.member(1);
      assertRefused(foreignNode, ArrayOptions.DEFAULT, "--force takes the array");
      foreignNode.assemble(FORCE);
      foreignNode.awaitRecovered();
      assertThat(foreignNode.read(0, 4096)).isEqualTo(bytes(1, 4096));
      assertThat(claims(rig, 1)).filteredOn(OwnershipRecord::isHeld).hasSize(1);
      foreignNode.leave();
      assertAllReleased(rig);
    }
  }

  @Tag("slow")
  @Test
  void nodesThatWereAllKilledComeBackThroughTheirEnsembleWithoutForce() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 1, 4096);
      first.die();
      second.die();
      ClusterRig.Node again = rig.node(1);
      assertThat(again.array().array().notices()).isEmpty();
      assertThat(again.read(0, 4096)).isEqualTo(bytes(1, 4096));
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(
              () -> assertThat(claims(rig, 0)).filteredOn(OwnershipRecord::isHeld).hasSize(1));
    }
  }

  @Tag("slow")
  @Test
  void noDeadNodesClaimRemainsAfterTheLastNodeLeaves() throws Exception {
    try (var rig = rig();
        var other = rig.onOtherServers(directory("two"))) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      second.write(0, 1, 4096);
      second.die();
      first.awaitFree(1);
      first.awaitRecovered();
      first.leave();
      assertAllReleased(rig);
      ClusterRig.Node wiped = other.node(1);
      assertThat(wiped.array().array().notices()).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void aStandaloneNodeAndALiveClusterExcludeEachOther() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      assertThatThrownBy(() -> assembleStandalone(rig))
          .hasMessageContaining("in use by node node1 of cluster c");
      first.write(0, 1, 4096);
      assertThat(first.halts()).isEmpty();
      first.array().stop();
      try (LocalMirror local = assembleStandalone(rig)) {
        assertThat(local.array().status().degraded()).isFalse();
        assertRefused(first, FORCE, "in use by node h, which uses it outside any cluster");
      }
      first.assemble();
      assertThat(first.read(0, 4096)).isEqualTo(bytes(1, 4096));
    }
  }

  private static LocalMirror assembleStandalone(ClusterRig rig) throws IOException {
    List<BlockDevice> devices = new ArrayList<>();
    // Open it as another host would, without using this host's kernel locks.
    for (Path file : rig.files()) {
      devices.add(FileDevice.open(file, new DeviceAccess.SharedBy("c/shared")));
    }
    return LocalMirror.assemble("local", devices, FORCE.claimedBy("h"), Env.system());
  }

  /**
   * Rejects writes to the claims. The data begins at 1 MiB, and the claims are the four blocks
   * before it.
   */
  private static void rejectClaimWrites(long offset, int length) throws IOException {
    if (offset >= (1 << 20) - 4 * 4096 && offset < 1 << 20) {
      throw new IOException("paused");
    }
  }

  @Tag("slow")
  @Test
  void aClusterThatResumesAfterItsArrayWasTakenOverHalts() throws Exception {
    try (var rig = rig();
        var other = rig.onOtherServers(directory("two"))) {
      ClusterRig.Node first = rig.node(1);
      for (int i = 0; i < rig.files().size(); i++) {
        // The node has written nothing, so it has no bits to clear while another owner has the
        // array.
        first.member(i).hook(ForeignClaimTest::rejectClaimWrites);
      }
      ClusterRig.Node foreignNode = other.member(2);
      foreignNode.assemble(FORCE);
      for (int i = 0; i < rig.files().size(); i++) {
        first.member(i).hook((_, _) -> {});
      }
      await().atMost(AWAIT_TIMEOUT).until(() -> !first.halts().isEmpty());
      assertThat(first.halts().getFirst()).contains("taken by node node2 of cluster c");
      assertThatThrownBy(() -> first.write(8 * CHUNK, 3, 4096)).isInstanceOf(IOException.class);
      foreignNode.write(0, 4, 4096);
      assertThat(rig.onMembers(0, 4096)).isEqualTo(bytes(4, 4096));
      assertThat(foreignNode.halts()).isEmpty();
    }
  }
}
