package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests resizing an array that several nodes use, with real ZooKeeper servers. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ResizeOverZooKeeperTest {
  private static final int LARGER_BYTES = 32 << 20;

  @TempDir Path directory;

  private static void enlarge(ClusterRig rig) throws IOException {
    for (Path file : rig.files()) {
      try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
        disk.setLength(LARGER_BYTES);
      }
    }
  }

  private static long size(ClusterRig.Node node) {
    return node.status().sizeSectors();
  }

  private static void resize(ClusterRig.Node node, long sectors) throws IOException {
    node.array().array().members().growSize(sectors, true, false);
  }

  @Test
  void anArrayGrowsOnAllNodesWithItsDisksOrOnNone() throws Exception {
    try (ClusterRig rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node one = rig.node(1);
      ClusterRig.Node two = rig.node(2);
      long before = size(one);
      enlarge(rig);
      two.member(1).hideGrowth();
      long larger = one.array().array().members().largestSize();
      assertThat(larger).isGreaterThan(before);
      assertThatThrownBy(() -> resize(one, larger))
          .isInstanceOfSatisfying(
              RefusedByPeerException.class,
              e -> {
                assertThat(e.slot()).isEqualTo(two.array().slot());
                assertThat(e.reason()).contains("member1 is too small");
              });
      assertThat(size(one)).isEqualTo(size(two)).isEqualTo(before);

      resize(two, before / 2); // No node may write beyond the new end.
      assertThat(size(one)).isEqualTo(before / 2);
      resize(two, before);
      resize(two, before); // The size is unchanged.
      one.write((before - 128) * SectorRange.SECTOR_BYTES, 6, CHUNK);
      assertThat(two.read((before - 128) * SectorRange.SECTOR_BYTES, CHUNK))
          .isEqualTo(bytes(6, CHUNK));
      one.awaitRecovered();
      two.awaitRecovered();
      assertThat(size(rig.node(3))).isEqualTo(before);
    }
  }

  @Tag("slow")
  @Test
  void survivorsAgreeOnTheSizeIfANodeDiesDuringAResize() throws Exception {
    try (ClusterRig rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node one = rig.node(1);
      ClusterRig.Node two = rig.node(2);
      ClusterRig.Node three = rig.node(3);
      enlarge(rig);
      long before = size(one);
      long larger = one.array().array().members().largestSize();
      var died = new CountDownLatch(1);
      one.member(1)
          .hook((offset, _) -> {
            if (offset == 4096) { // The other disk may already have its superblock.
              one.die();
              died.countDown();
              throw new DeviceException(IoFailure.OTHER, "the node is dead");
            }
          });
      var growing =
          CompletableFuture.runAsync(() -> {
            try {
              resize(one, larger);
            } catch (IOException e) {
              // The node is dead.
            }
          });
      assertThat(died.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      two.write(0, 2, CHUNK); // The write waits until the change is settled.
      two.awaitFree(0);
      two.awaitRecovered();
      three.awaitRecovered();
      assertThat(size(two)).isEqualTo(size(three)).isIn(before, larger);
      await().atMost(AWAIT_TIMEOUT).until(growing::isDone);
      resize(three, larger);
      assertThat(size(two)).isEqualTo(larger);
      two.awaitRecovered();
      three.awaitRecovered();
      var _ = rig.onMembers((larger - 128) * SectorRange.SECTOR_BYTES, CHUNK);
    }
  }
}
