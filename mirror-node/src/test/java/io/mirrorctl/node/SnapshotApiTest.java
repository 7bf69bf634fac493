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
import io.mirrorctl.node.daemon.SnapshotSchedule;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeRollback;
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
      rollBackAndUndo(node);
      assertThatThrownBy(() -> node.createSnapshot("db@x")).isInstanceOf(ArrayException.class);
      assertThatThrownBy(() -> node.createSnapshot("db"))
          .isInstanceOf(IllegalArgumentException.class);
      assertThatThrownBy(() -> node.scheduleSnapshots("db", "often"))
          .isInstanceOf(IllegalArgumentException.class);
      SnapshotSchedule off = node.scheduleSnapshots("db", "off").schedule();
      assertThat(off.state()).isEqualTo(SnapshotSchedule.OFF);
      assertThat(node.snapshotSchedules()).containsExactly(off);
      var _ = node.deleteVolume("db");

      assertThat(node.snapshots()).containsExactly(taken);
      Path image = Path.of(taken.copies().getFirst().path().orElseThrow());
      assertThat(Files.readAllBytes(image)).hasSize(2 << 20).startsWith(7);

      assertThat(node.deleteSnapshot("db@x").uuid()).isEqualTo(taken.uuid());
      assertThat(image).doesNotExist();
    }
  }

  private static void rollBackAndUndo(MirrorNode node) throws IOException {
    assertThat(node.planRollback("db@x", VolumeRollback.Undo.SNAPSHOT).takesUndo()).isTrue();
    VolumeRollback.Result result = node.rollback("db@x");
    assertThat(result.writtenBytes()).isEqualTo(4096);
    assertThat(firstByte(node)).isEqualTo(7);
    String undo = result.undo().orElseThrow();
    assertThat(node.rollback(undo, VolumeRollback.Undo.NONE).writtenBytes()).isEqualTo(4096);
    assertThat(firstByte(node)).isEqualTo(8);
    assertThatThrownBy(() -> node.acceptIncompleteRollback("db"))
        .isInstanceOf(ArrayException.class);
    var _ = node.deleteSnapshot(undo);
  }

  private static int firstByte(MirrorNode node) throws IOException {
    try (BlockDevice device = node.openVolume("db")) {
      ByteBuffer data = ByteBuffer.allocate(512);
      device.read(0, data);
      return data.get(0);
    }
  }
}
