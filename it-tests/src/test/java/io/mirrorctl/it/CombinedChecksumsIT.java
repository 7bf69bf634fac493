package io.mirrorctl.it;

import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.hash.Hashing;
import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests combined checksums with real ext4 blocks, and with the last release that lacks them. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class CombinedChecksumsIT {
  private static final int BLOCK = 4096;
  private static final int SIZE = 4 << 20;
  private static final VolumeLayout LAYOUT = new VolumeLayout(SIZE, 1);
  private static final NodeRequest.ConvertChecksums CONVERT = new NodeRequest.ConvertChecksums("m");

  private static final SnapshotChange.Schedule SCHEDULE =
      new SnapshotChange.Schedule("m", "daily=1");

  @TempDir Path directory;

  /** Two versions of an extent block of ext4. */
  @SuppressWarnings("ArrayRecordComponent") // Instances are never compared.
  private record ExtentBlock(byte[] stale, byte[] current) {}

  private ExtentBlock extentBlock() throws IOException {
    HostPrerequisites.requirePrograms("mkfs.ext4", "debugfs");
    Path tree = Files.createDirectory(directory.resolve("tree"));
    try (var file = new RandomAccessFile(tree.resolve("sparse").toFile(), "rw")) {
      for (long extent = 0; extent < 10; extent++) {
        file.seek(extent * 16 * BLOCK);
        file.write(1);
      }
    }
    Path image = directory.resolve("ext4");
    Tool.of("mkfs.ext4", "-q", "-b", BLOCK, "-O", "metadata_csum", "-d", tree, image, "8M").run();
    Matcher number =
        Pattern.compile("\\(ETB0\\):(\\d+)")
            .matcher(Tool.of("debugfs", "-R", "stat sparse", image).run().out());
    assertThat(number.find()).isTrue();
    long offset = Long.parseLong(number.group(1)) * BLOCK;
    byte[] stale = read(image, offset);
    Tool.of("debugfs", "-w", "-R", "punch sparse 32 32", image).run();
    byte[] current = read(image, offset);
    assertThat(current).isNotEqualTo(stale);
    assertThat(Hashing.crc32c().hashBytes(current)).isEqualTo(Hashing.crc32c().hashBytes(stale));
    return new ExtentBlock(stale, current);
  }

  private static byte[] read(Path file, long offset) throws IOException {
    try (FileChannel channel = FileChannel.open(file)) {
      ByteBuffer block = ByteBuffer.allocate(BLOCK);
      assertThat(channel.read(block, offset)).isEqualTo(BLOCK);
      return block.array();
    }
  }

  private static void overwrite(Path member, byte[] block) throws IOException {
    try (FileChannel channel = FileChannel.open(member, WRITE)) {
      channel.write(ByteBuffer.wrap(block), LAYOUT.dataOffsetBytes());
      channel.force(false);
    }
  }

  private static List<Path> members(String volume, Path pools) throws IOException {
    try (Stream<Path> files = Files.walk(pools)) {
      return files
          .filter(file ->
              MemberFileName.tryParse(file.getFileName().toString())
                  .filter(name -> name.volume().equals(volume))
                  .isPresent())
          .toList();
    }
  }

  private static int labelVersion(Path member) throws IOException {
    return read(member, LAYOUT.dataOffsetBytes() + SIZE)[16];
  }

  private NodeProcess start(List<String> program, String name, Object... options) {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory));
    command.addAll(program);
    command.addAll(
        List.of("node", "--name=" + name, "--socket=" + directory.resolve(name + ".sock")));
    Stream.of(options).map(Object::toString).forEach(command::add);
    return NodeProcess.ofCommand(directory.resolve(name + ".log"), command);
  }

  @Test
  void aVolumeAndASnapshotOfTheEarlierReleaseSurviveTheConversionAndADowngrade() throws Exception {
    HostPrerequisites.requireRoot();
    List<String> old = ReleasedProgram.of(ReleasedProgram.FIFTH).command();
    ExtentBlock block = extentBlock();
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512)) {
      var yaml = new StringBuilder("nbd: [\"unix:%s/nbd\"]\npools:\n".formatted(directory));
      for (String name : List.of("a", "b")) {
        PoolConfig pool =
            PoolConfig.ofDirectory(
                name, Files.createDirectory(xfs.directory().resolve(name)), Env.system());
        yaml.append(
            "- {name: %s, uuid: %s, path: %s}\n".formatted(name, pool.uuid(), pool.location()));
      }
      Path config = Files.writeString(directory.resolve("node.yaml"), yaml);
      Path image = directory.resolve("export");
      String socket = "--socket=" + directory.resolve("n1.sock");
      try (NodeProcess node = start(old, "n1", "--config", config)) {
        ClusterNodes.ask(node, VolumeChange.Create.of("m", SIZE).withPools("a", "b"));
        try (BlockDevice device = ClusterNodes.connect(node)) {
          device.write(0, ByteBuffer.wrap(block.current()), WriteOption.ONLY_DURABLE);
        }
        ChecksumArrays.awaitChecksums(node);
        ClusterNodes.ask(node, new SnapshotChange.Create("m", "old"));
        assertThat(node.terminate()).as(node.log()).isZero();
      }
      List<Path> members = members("m", xfs.directory());
      assertThat(labelVersion(members.getFirst())).isEqualTo(1);

      try (NodeProcess node = start(Jvm.mirrorctl(), "n1", "--config", config)) {
        ClusterNodes.awaitExport(node);
        ChecksumArrays.awaitConversion(node);
        assertThat(labelVersion(members.getFirst())).isEqualTo(2);
        for (Path member : members) {
          assertLostWriteIsRepaired(node, member, block);
        }
        MemberFiles.mirrorctl("check", "m", "--convert", socket).run();
        ClusterNodes.ask(node, new SnapshotChange.Create("m", "new"));
        MemberFiles.mirrorctl("export", "m@old", image, socket).run();
        assertThat(read(image, 0)).isEqualTo(block.current());
        assertThat(node.terminate()).as(node.log()).isZero();
      }

      try (NodeProcess node = start(old, "n1", "--config", config)) {
        ClusterNodes.awaitExport(node);
        assertThat(ClusterNodes.detail(node).checksums()).isEmpty();
        assertThat(ChecksumArrays.checkAndRepair(node).mismatches()).isEmpty();
        assertThat(
                MemberFiles.mirrorctl("export", "m@new", image + "2", socket)
                    .runUnchecked()
                    .status())
            .isEqualTo(1);
        assertThat(node.terminate()).as(node.log()).isZero();
      }
      for (Path member : members) {
        assertThat(read(member, LAYOUT.dataOffsetBytes())).isEqualTo(block.current());
      }
    }
  }

  private static void assertLostWriteIsRepaired(NodeProcess node, Path member, ExtentBlock block)
      throws Exception {
    overwrite(member, block.stale());
    try (BlockDevice device = ClusterNodes.connect(node)) {
      ByteBuffer found = ByteBuffer.allocate(BLOCK);
      device.read(0, found);
      assertThat(found.array()).isEqualTo(block.current());
    }
    ChecksumArrays.checkAndRepair(node);
    assertThat(read(member, LAYOUT.dataOffsetBytes())).isEqualTo(block.current());
  }

  @Test
  void anEarlierNodeOrPoolServerKeepsTheClusterAtTheOldKind() throws Exception {
    List<String> old = ReleasedProgram.of(ReleasedProgram.FIFTH).command();
    Path files = Files.createDirectory(directory.resolve("a"));
    UUID uuid =
        PoolMarker.adopt(files, Optional.of("c"), OptionalDouble.of(1000), Env.system()).uuid();
    var pool = new PoolConfig("a", uuid, "nbd+unix:///?socket=" + files + ".sock");
    Object[] serving = {"--name=a", "--nbd=unix:" + files + ".sock"};
    try (Closer open = Closer.create()) {
      EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
      open.register(zookeeper::close);
      DiskServerProcess server = DiskServerProcess.startWith(old, files, serving);
      open.register(server::kill);
      String ensemble = zookeeper.connectString();
      try (NodeDaemon node =
          NodeDaemon.start(
              NodeConfig.of(ClusterConfig.of("c", "n1", ensemble))
                  .withVolumes(VolumeConfig.of(pool)),
              Env.system())) {
        try (NodeProcess earlier =
            start(
                old,
                "n2",
                "--cluster=c",
                "--zookeeper",
                ensemble,
                "--zookeeper-user",
                zookeeper.userFile())) {
          var _ = node.execute(VolumeChange.Create.of("m", SIZE).withPools("a"));
          assertThat(labelVersion(members("m", files).getFirst())).isEqualTo(1);
          assertThatThrownBy(() -> node.execute(CONVERT)).hasMessageContainingAll("n2", "n1:a");
          assertThatThrownBy(() -> node.execute(SCHEDULE))
              .hasMessageContainingAll("node n2", "server of pool n1:a");
          assertThatThrownBy(
                  () -> node.execute(new VolumeRollback.Run(new SnapshotName("m", "x"), true)))
              .hasMessageContainingAll("node n2", "server of pool n1:a");
          var _ = node.execute(new SnapshotChange.Schedule("m", "off"));
          assertThat(earlier.terminate()).as(earlier.log()).isZero();
        }
        assertThatThrownBy(() -> node.execute(CONVERT)).hasMessageContaining("n2");
        assertThatThrownBy(() -> node.execute(SCHEDULE)).hasMessageContaining("node n2");

        MirrorNode.join(ClusterConfig.of("c", "n2", ensemble)).close();
        assertThatThrownBy(() -> node.execute(CONVERT))
            .hasMessageContaining("n1:a")
            .hasMessageNotContaining("n2");
        var _ = node.execute(VolumeChange.Create.of("second", SIZE).withPools("a"));
        assertThat(labelVersion(members("second", files).getFirst())).isEqualTo(1);

        server.kill();
        open.register(DiskServerProcess.start(files, serving)::kill);
        ClusterNodes.eventually(
            "the conversion succeeds", () -> node.execute(CONVERT).found().complete());
        assertThat(labelVersion(members("m", files).getFirst())).isEqualTo(2);
        ClusterNodes.eventually(
            "the other volume is converted without a command",
            () -> labelVersion(members("second", files).getFirst()) == 2);
        var _ = node.execute(VolumeChange.Create.of("third", SIZE).withPools("a"));
        assertThat(labelVersion(members("third", files).getFirst())).isEqualTo(2);
      }
    }
  }
}
