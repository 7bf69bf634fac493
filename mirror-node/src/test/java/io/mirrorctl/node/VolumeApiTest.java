package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the volumes of a standalone node through the Java API. */
class VolumeApiTest {
  private static final VolumeChange.Create DB =
      VolumeChange.Create.of("db", 2 << 20).withPools("a", "b");

  @TempDir Path directory;

  private NodeConfig withPools() throws IOException {
    return NodeConfig.of("n").withVolumes(VolumeConfig.of(pool("a"), pool("b")));
  }

  private PoolConfig pool(String name) throws IOException {
    return PoolConfig.ofDirectory(
        name, Files.createDirectory(directory.resolve(name)), Env.system());
  }

  @Tag("slow")
  @Test
  void aVolumeOutlastsItsNodeAndIsDeletedOnceItIsClosed() throws IOException {
    NodeConfig config = withPools().withScan(ScanConfig.NONE.withLast(directory.resolve("n.json")));
    try (MirrorNode node = MirrorNode.start(config)) {
      assertThat(node.createVolume(DB).existed()).isFalse();
      assertThat(node.createVolume(DB).existed()).isTrue();
      try (BlockDevice device = node.openVolume("db")) {
        device.write(0, ByteBuffer.allocate(512).put(0, (byte) 7), WriteOption.ONLY_DURABLE);
        assertThat(node.growVolume("db", 4 << 20).sizeBytes()).isEqualTo(4 << 20);
        assertThat(device.sizeBytes()).isEqualTo(4 << 20);
      }
    }
    try (MirrorNode node = MirrorNode.start(config)) {
      BlockDevice first = node.openVolume("db");
      try (BlockDevice second = node.device("db")) {
        first.close();
        first.close();
        assertThatThrownBy(() -> node.deleteVolume("db")).isInstanceOf(ArrayException.class);
        ByteBuffer read = ByteBuffer.allocate(512);
        second.read(0, read);
        assertThat(read.get(0)).isEqualTo((byte) 7);
      }
      assertThat(node.deleteVolume("db").pendingFiles()).isEmpty();
      assertThatThrownBy(() -> node.openVolume("db")).isInstanceOf(ArrayException.class);
      assertThat(node.pools().pools())
          .extracting(PoolOverview.Pool::name)
          .containsExactly("n:a", "n:b");
    }
  }

  @Test
  void aNodeThatCannotRecordAVolumeCreatesNoFile() throws IOException {
    try (MirrorNode node = MirrorNode.start(withPools())) {
      assertThatThrownBy(() -> node.createVolume(DB)).isInstanceOf(ArrayException.class);
    }
    assertThat(directory.resolve("a").toFile().list()).containsExactly(PoolMarker.FILE_NAME);
  }
}
