package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests volumes with the kernel, with mdadm, and with nodes of the release before them. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class VolumesIT {
  private static final VolumeChange.Create DB =
      VolumeChange.Create.of("db", 16 << 20).withPools("a", "b");

  @TempDir Path directory;

  private NodeConfig standalone() throws IOException {
    List<PoolConfig> pools = new ArrayList<>();
    for (String name : List.of("a", "b")) {
      pools.add(
          PoolConfig.ofDirectory(
              name, Files.createDirectory(directory.resolve(name)), Env.system()));
    }
    return NodeConfig.of("n1")
        .withSocket(directory.resolve("n1.sock"))
        .withScan(ScanConfig.NONE.withLast(directory.resolve("state/mirrorctl/nodes/n1.json")))
        .withVolumes(VolumeConfig.of(pools.toArray(PoolConfig[]::new)));
  }

  private Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command)
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"))
        .environment("MIRRORCTL_SOCKET", directory.resolve("n1.sock"));
  }

  private NodeProcess startReleased(ReleasedProgram old, String name, Object... more)
      throws IOException {
    Path state = Files.createDirectories(directory.resolve("state"));
    List<Object> arguments = new ArrayList<>(List.of("node", "--name", name));
    arguments.addAll(List.of("--socket", directory.resolve(name + ".sock")));
    arguments.addAll(List.of(more));
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + state));
    command.addAll(old.command(arguments.toArray()));
    return NodeProcess.ofCommand(directory.resolve(name + ".log"), command);
  }

  private static void write(MirrorNode node, int value) throws IOException {
    try (BlockDevice device = node.openVolume("db")) {
      device.write(0, ByteBuffer.allocate(512).put(0, (byte) value), WriteOption.ONLY_DURABLE);
    }
  }

  private static int read(MirrorNode node) throws IOException {
    try (BlockDevice device = node.openVolume("db")) {
      ByteBuffer sector = ByteBuffer.allocate(512);
      device.read(0, sector);
      return sector.get(0);
    }
  }

  @Test
  void anAttachedVolumeHoldsAFileSystemThatIsReadableFromAMember() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "debugfs", "mdadm");
    Path mountPoint = Files.createDirectory(directory.resolve("mnt"));
    try (MirrorNode node = MirrorNode.start(standalone())) {
      VolumeChange.Created volume = node.createVolume(DB);
      try {
        mirrorctl("attach", "db", "--mkfs", "ext4", "--at", mountPoint).run();
        Files.writeString(mountPoint.resolve("file"), "kept");
        node.growVolume("db", 32 << 20);
        assertThatThrownBy(() -> node.deleteVolume("db")).isInstanceOf(ArrayException.class);
      } finally {
        mirrorctl("detach", "db").runUnchecked();
      }
      node.stop("db");

      String member = volume.members().getFirst().disk();
      String superblock = Tool.of("mdadm", "--examine", member).run().out();
      assertThat(superblock).contains(MdUuid.format(volume.uuid()), "raid1", "- correct", "AA");
      Matcher offset = Pattern.compile("Data Offset : (\\d+) sectors").matcher(superblock);
      assertThat(offset.find()).isTrue();
      String data = member + "?offset=" + 512 * Long.parseLong(offset.group(1));
      assertThat(Tool.of("debugfs", "-R", "cat file", data).run().out()).isEqualTo("kept");
      assertThat(node.deleteVolume("db").pendingFiles()).isEmpty();
    }
  }

  @Test
  void aDowngradeAndAnUpgradeLoseNoVolume() throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.FOURTH);
    NodeConfig config = standalone();
    try (MirrorNode node = MirrorNode.start(config)) {
      node.createVolume(DB);
      write(node, 7);
    }
    Path disk = Files.write(directory.resolve("disk"), new byte[8 << 20]);
    try (NodeProcess node = startReleased(old, "n1")) {
      assertThat(ClusterNodes.ask(node, new NodeRequest.Status())).isEmpty();
      Tool.Output namesake =
          Tool.of(old.command("create", "db", disk, "--start", "--socket", node.ready().socket()))
              .runUnchecked();
      assertThat(namesake.status()).as("the record is not overwritten").isEqualTo(1);
      assertThat(node.terminate()).as(node.log()).isZero();
    }
    try (MirrorNode node = MirrorNode.start(config)) {
      assertThat(read(node)).isEqualTo(7);
    }
  }

  @Test
  void anEarlierNodeRunsBesideVolumesAndPreventsNewOnes() throws Exception {
    besideAPool(
        Files.createDirectory(directory.resolve("a")),
        (node, earlier) -> {
          node.createVolume(DB.withPools("a"));
          write(node, 7);
          try (NodeProcess released = earlier.call()) {
            assertThat(ClusterNodes.ask(released, new NodeRequest.Status())).isEmpty();
            assertThatThrownBy(
                    () -> node.createVolume(VolumeChange.Create.of("web", 4 << 20).withMembers(1)))
                .hasMessageContaining("n2");
            node.growVolume("db", 32 << 20);
            assertThat(read(node)).isEqualTo(7);
            assertThat(node.deleteVolume("db").pendingFiles()).isEmpty();
            assertThat(released.terminate()).as(released.log()).isZero();
          }
        });
  }

  @Test
  void anEarlierNodeRunsBesideSnapshotsAndPreventsThoseOfAVolumeThatItUses() throws Exception {
    HostPrerequisites.requireRoot();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512)) {
      besideAPool(
          xfs.directory(),
          (node, earlier) -> {
            String member = node.createVolume(DB.withPools("a")).members().getFirst().disk();
            SnapshotDetail before = node.createSnapshot("db@before");
            try (NodeProcess released = earlier.call()) {
              SnapshotDetail beside = node.createSnapshot("db@beside");

              ClusterNodes.ask(released, NodeRequest.Assemble.of("old", List.of(member)));
              assertThatThrownBy(() -> node.createSnapshot("db@refused"))
                  .isInstanceOf(ArrayException.class)
                  .hasMessageContaining("upgrade");
              assertThat(node.snapshots())
                  .extracting(SnapshotDetail::uuid)
                  .containsExactly(before.uuid(), beside.uuid());
              write(node, 7);
              assertThat(read(node)).isEqualTo(7);
              assertThat(ClusterNodes.detail(released, "old").slots()).hasSize(2);

              ClusterNodes.ask(released, new NodeRequest.Stop("old"));
              var _ = node.createSnapshot("db@refused");
              assertThat(released.terminate()).as(released.log()).isZero();
            }
          });
    }
  }

  private interface MixedCluster {
    /** Runs a test with a current node, and a way to start a node of the fourth release. */
    void run(MirrorNode node, Callable<NodeProcess> earlier) throws Exception;
  }

  private void besideAPool(Path files, MixedCluster test) throws Exception {
    ReleasedProgram old = ReleasedProgram.of(ReleasedProgram.FOURTH);
    UUID pool =
        PoolMarker.adopt(files, Optional.of("c"), OptionalDouble.empty(), Env.system()).uuid();
    Path socket = directory.resolve("pool.sock");
    // With this server, volumes get checksums that the earlier node can use.
    List<String> server = ReleasedProgram.of(ReleasedProgram.FIFTH).command();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        var _ = DiskServerProcess.startWith(server, files, "--name=a", "--nbd=unix:" + socket);
        MirrorNode node =
            MirrorNode.start(
                NodeConfig.of(ClusterConfig.of("c", "n1", zookeeper.connectString()))
                    .withVolumes(
                        VolumeConfig.of(
                            new PoolConfig("a", pool, "nbd+unix:///?socket=" + socket))))) {
      test.run(
          node,
          () ->
              startReleased(
                  old,
                  "n2",
                  "--cluster=c",
                  "--zookeeper",
                  zookeeper.connectString(),
                  "--zookeeper-user",
                  zookeeper.userFile()));
    }
  }
}
