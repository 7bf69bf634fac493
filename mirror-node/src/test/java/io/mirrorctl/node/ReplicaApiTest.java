package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeReplication;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the Java API of replicas, with two standalone nodes. */
class ReplicaApiTest {

  @TempDir Path directory;

  private MirrorNode start(String name, MountedImage xfs) throws IOException {
    Path pool = Files.createDirectory(xfs.directory().resolve(name));
    return MirrorNode.start(
        NodeConfig.of(name)
            .withVolumes(VolumeConfig.of(PoolConfig.ofDirectory("a", pool, Env.system())))
            .withScan(ScanConfig.NONE.withLast(directory.resolve(name + ".json"))));
  }

  private static void write(MirrorNode node, int value) throws IOException {
    try (BlockDevice device = node.openVolume("db")) {
      device.write(0, ByteBuffer.allocate(512).put(0, (byte) value), WriteOption.ONLY_DURABLE);
    }
  }

  @Test
  void aReplicaFollowsItsSourceAndTakesOver() throws IOException {
    HostPrerequisites.requireRoot();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512);
        MirrorNode main = start("main", xfs);
        MirrorNode remote = start("dr", xfs)) {
      var _ = main.createVolume(VolumeChange.Create.of("db", 2 << 20).withPools("a"));
      write(main, 7);
      String grant =
          main.grantReplica("db", Optional.of("127.0.0.1:" + FreePorts.next()), List.of());
      var follow = VolumeReplication.Follow.of("db", grant).withInterval(Duration.ofHours(1));
      assertThat(follow.toString()).doesNotContain(grant);

      assertThat(remote.replicate(follow).replica().peer()).hasValue("db in main");
      assertThat(remote.awaitTransfer("db").state()).isEqualTo(ReplicaStatus.CURRENT);
      assertThat(main.replications())
          .extracting(ReplicaStatus::role)
          .containsExactly(ReplicaStatus.SOURCE);
      assertThatThrownBy(() -> remote.promote(VolumeReplication.Promote.of("db")))
          .hasMessageContaining("VolumeReplication.Promote.withForce");

      write(main, 8);
      main.demote(VolumeReplication.Demote.of("db"));
      assertThatThrownBy(() -> write(main, 9)).hasMessageContaining("demoted");
      assertThat(remote.promote(VolumeReplication.Promote.of("db")).snapshot()).isPresent();

      try (BlockDevice device = remote.openVolume("db")) {
        ByteBuffer data = ByteBuffer.allocate(512);
        device.read(0, data);
        assertThat(data.get(0)).isEqualTo((byte) 8);
      }
      remote.forgetReplication("db");
      assertThat(remote.replications()).isEmpty();
    }
  }
}
