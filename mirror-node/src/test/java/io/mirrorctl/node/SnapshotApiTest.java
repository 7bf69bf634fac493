package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the snapshots of a standalone node through the Java API. */
class SnapshotApiTest {
  @TempDir Path directory;

  @Test
  void aSnapshotOfAnOpenVolumeIsTakenListedAndDeleted() throws IOException {
    HostPrerequisites.requireRoot();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512);
        MirrorNode node =
            MirrorNode.start(
                NodeConfig.of("n")
                    .withVolumes(
                        VolumeConfig.of(PoolConfig.ofDirectory("a", xfs.directory(), Env.system())))
                    .withScan(ScanConfig.NONE.withLast(directory.resolve("n.json"))))) {
      var _ = node.createVolume(VolumeChange.Create.of("db", 2 << 20).withPools("a"));
      SnapshotDetail taken;
      try (BlockDevice device = node.openVolume("db")) {
        device.write(0, ByteBuffer.allocate(512).put(0, (byte) 7), WriteOption.ONLY_DURABLE);
        taken = node.createSnapshot("db@x");
        device.write(0, ByteBuffer.allocate(512).put(0, (byte) 8), WriteOption.ONLY_DURABLE);
      }
      assertThatThrownBy(() -> node.createSnapshot("db@x")).isInstanceOf(ArrayException.class);
      assertThatThrownBy(() -> node.createSnapshot("db"))
          .isInstanceOf(IllegalArgumentException.class);
      var _ = node.deleteVolume("db");

      assertThat(node.snapshots()).containsExactly(taken);
      Path image = Path.of(taken.copies().getFirst().path().orElseThrow());
      assertThat(Files.readAllBytes(image)).hasSize(2 << 20).startsWith(7);

      assertThat(node.deleteSnapshot("db@x").uuid()).isEqualTo(taken.uuid());
      assertThat(image).doesNotExist();
    }
  }
}
