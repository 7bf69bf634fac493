package io.mirrorctl.it;

import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.Hashing;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests combined checksums with real ext4 blocks. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class CombinedChecksumsIT {
  private static final int BLOCK = 4096;
  private static final int SIZE = 4 << 20;
  private static final VolumeLayout LAYOUT = new VolumeLayout(SIZE, 1);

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

  @Test
  void aLostWriteOfAnExtentBlockIsRepaired() throws Exception {
    ExtentBlock block = extentBlock();
    var yaml = new StringBuilder("nbd: [\"unix:%s/nbd\"]\npools:\n".formatted(directory));
    Path pools = directory.resolve("pools");
    for (String name : List.of("a", "b")) {
      PoolConfig pool =
          PoolConfig.ofDirectory(name, Files.createDirectories(pools.resolve(name)), Env.system());
      yaml.append(
          "- {name: %s, uuid: %s, path: %s}\n".formatted(name, pool.uuid(), pool.location()));
    }
    Path config = Files.writeString(directory.resolve("node.yaml"), yaml);
    try (NodeProcess node =
        NodeProcess.startIn(
            directory,
            directory.resolve("log"),
            "--name=n1",
            "--socket=" + directory.resolve("n1.sock"),
            "--config=" + config)) {
      ClusterNodes.ask(node, VolumeChange.Create.of("m", SIZE).withPools("a", "b"));
      try (BlockDevice device = ClusterNodes.connect(node)) {
        device.write(0, ByteBuffer.wrap(block.current()), WriteOption.ONLY_DURABLE);
      }
      ChecksumArrays.awaitChecksums(node);
      List<Path> members = members("m", pools);
      assertThat(members).hasSize(2);
      for (Path member : members) {
        assertLostWriteIsRepaired(node, member, block);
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
}
