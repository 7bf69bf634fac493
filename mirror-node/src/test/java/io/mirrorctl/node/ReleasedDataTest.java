package io.mirrorctl.node;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Collections.singletonList;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.tukaani.xz.XZInputStream;

/**
 * Tests that this release opens the data stored by the first release (commit ad562be). Its nodes n1
 * and n2 shared the array vol on disks a and b, and n1 also had the array own on disks c and d.
 * Each node wrote 256 blocks, and rewrote 20 of them just before all nodes were killed. {@code
 * znodes.txt} holds the content of ZooKeeper at that time.
 */
class ReleasedDataTest {
  private static final Path RELEASED = Path.of("src/test/resources/released");
  private static final ACL ANYONE = new ACL(ZooDefs.Perms.ALL, new Id("world", "anyone"));
  private static final int BLOCK = 4096;
  private static final int DATA = 1 << 20;

  @TempDir private Path directory;

  private String disk(String name) throws IOException {
    Path disk = directory.resolve(name);
    try (InputStream image =
        new XZInputStream(Files.newInputStream(RELEASED.resolve(name + ".img.xz")))) {
      Files.copy(image, disk);
    }
    return disk.toString();
  }

  /** Simulates a power cut after a write that had reached only the other disk. */
  private static void writeHalf(String disk, int block) throws IOException {
    try (var file = FileChannel.open(Path.of(disk), StandardOpenOption.WRITE)) {
      file.write(ByteBuffer.allocate(BLOCK / 2), DATA + (long) block * BLOCK);
    }
  }

  private static byte[] data(String disk) throws IOException {
    byte[] all = Files.readAllBytes(Path.of(disk));
    return Arrays.copyOfRange(all, DATA, all.length);
  }

  /** Checks that 256 blocks hold the written data, and that 20 of them hold the rewritten data. */
  private static void check(BlockDevice array, String writer, int first) throws IOException {
    for (int block = first; block < first + 256; block++) {
      boolean again = block >= first + 64 && block < first + 84;
      String text = "%s%s wrote block %d ".formatted(writer, again ? " again" : "", block);
      ByteBuffer found = ByteBuffer.allocate(BLOCK);
      array.read((long) block * BLOCK, found);
      assertThat(UTF_8.decode(found.flip()).toString())
          .isEqualTo(text.repeat(BLOCK / text.length() + 1).substring(0, BLOCK));
    }
  }

  private static void fill(String zookeeper) throws Exception {
    var client = new ZooKeeper(zookeeper, 10_000, _ -> {});
    try {
      for (String line : Files.readAllLines(RELEASED.resolve("znodes.txt"))) {
        List<String> words = Splitter.on(' ').splitToList(line);
        byte[] content = Base64.getDecoder().decode(words.size() == 1 ? "" : words.get(1));
        client.create(words.getFirst(), content, singletonList(ANYONE), CreateMode.PERSISTENT);
      }
    } finally {
      client.close();
    }
  }

  @Tag("slow")
  @Test
  void deadNodesOfAnEarlierReleaseAreTakenOver() throws Exception {
    String a = disk("a");
    String b = disk("b");
    writeHalf(b, 70);
    writeHalf(b, 330);
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      fill(zookeeper.connectString());
      try (MirrorNode node =
          MirrorNode.join(
              ClusterConfig.of("lab", "n2", zookeeper.connectString()).withoutFencing())) {
        BlockDevice vol = node.assemble("vol", a, b);
        node.awaitInSync("vol", Duration.ofMinutes(2));
        check(vol, "n1", 0);
        check(vol, "n2", 256);
        assertThat(node.cluster().nodes())
            .singleElement()
            .satisfies(self -> assertThat(self.number()).isEqualTo(2));
      }
    }
    assertThat(data(a)).isEqualTo(data(b));
  }

  @Test
  void aStandaloneArrayIsResyncedFromItsBitmap() throws Exception {
    String c = disk("c");
    String d = disk("d");
    writeHalf(d, 70);
    writeHalf(d, 200); // This block is not marked in the bitmap, so no resync touches it.
    try (MirrorNode node = MirrorNode.local("n1")) {
      BlockDevice own = node.assemble("own", c, d);
      node.awaitInSync("own", Duration.ofMinutes(2));
      check(own, "own", 0);
    }
    assertThat(Arrays.mismatch(data(c), data(d))).isEqualTo(200 * BLOCK);
  }
}
