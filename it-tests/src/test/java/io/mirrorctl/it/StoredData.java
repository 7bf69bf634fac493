package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.function.IntFunction;
import java.util.stream.Stream;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;

/**
 * Unpacks the data that a release has stored, and defines the contents of its arrays. {@code
 * src/test/resources/stored/README.txt} describes the archives.
 */
final class StoredData {
  static final int BLOCK = 4096;

  /** The size of every array and volume that is filled with text. */
  static final int BLOCKS = 2048;

  /** The number of blocks that a node overwrites at a time. */
  static final int REWRITTEN = 20;

  /** The block of the standalone array m of which no disk has a correct copy. */
  static final int DAMAGED = BLOCKS - 1;

  static final ExclusiveClientAttachLock.Client HOLDER =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "holder");

  /** The directory in which the releases ran. Their records contain absolute paths. */
  static final Path ORIGIN = Path.of("/tmp/mirrorctl-stored");

  private static final long MAX_RECORD_BYTES = 256 << 10;

  private StoredData() {}

  static Path archive(int release) {
    return Path.of("src/test/resources/stored/0.%d.tar.xz".formatted(release)).toAbsolutePath();
  }

  /**
   * Unpacks one part of an archive, and makes the paths in its files refer to the new place.
   *
   * @param release the release's minor version
   */
  static void unpack(int release, String part, Path directory) throws IOException {
    HostPrerequisites.requirePrograms("tar", "xz");
    Tool.of("tar", "-xJpof", archive(release), "-C", directory, "--strip-components=1", part).run();
    try (Stream<Path> all = Files.walk(directory)) {
      for (Path file : all.filter(Files::isRegularFile).toList()) {
        if (Files.size(file) <= MAX_RECORD_BYTES && !file.startsWith(directory.resolve("zk"))) {
          String text = Files.readString(file, ISO_8859_1);
          if (text.contains(ORIGIN.toString())) {
            Files.writeString(file, relocate(text, directory), ISO_8859_1);
          }
        }
      }
    }
  }

  /** Starts ZooKeeper on unpacked data, and makes the paths in it refer to the new place. */
  static EmbeddedZooKeeper zookeeper(Path directory) throws Exception {
    Files.delete(directory.resolve("zk/mirrorctl-zookeeper.port")); // Another test may have it.
    EmbeddedZooKeeper server = SharedArrayNodes.zookeeper(directory.resolve("zk"));
    var client = new ZooKeeper(server.connectString(), 20_000, _ -> {});
    try {
      for (String entry : ZKUtil.listSubTreeBFS(client, "/mirrorctl")) {
        byte[] data = client.getData(entry, false, null);
        String text = data == null ? "" : new String(data, ISO_8859_1);
        if (text.contains(ORIGIN.toString())) {
          client.setData(entry, relocate(text, directory).getBytes(ISO_8859_1), -1);
        }
      }
      return server;
    } catch (Exception e) {
      server.close();
      throw e;
    } finally {
      client.close();
    }
  }

  private static String relocate(String text, Path directory) {
    return text.replace(ORIGIN.toString(), directory.toString());
  }

  /** Returns the options with which the nodes of the archives ran. */
  static List<String> nodeOptions(Path directory, String name) {
    return List.of(
        "node",
        "--name=" + name,
        "--socket=" + directory.resolve(name + ".sock"),
        "--nbd=unix:" + directory.resolve(name + ".nbd"));
  }

  /** Returns the content of a block, which names its writer and its position. */
  static byte[] block(String writer, int number) {
    String text = "%s wrote block %d ".formatted(writer, number);
    return text.repeat(BLOCK / text.length() + 1).substring(0, BLOCK).getBytes(ISO_8859_1);
  }

  static IntFunction<String> writtenBy(String writer) {
    return _ -> writer;
  }

  /**
   * Returns the writer of each block after {@code writer} has overwritten those from {@code at}.
   */
  static IntFunction<String> rewritten(IntFunction<String> before, String writer, int at) {
    return number -> number >= at && number < at + REWRITTEN ? writer : before.apply(number);
  }

  /** Asserts that the device has the stored size, and that its first blocks have their content. */
  static void assertContent(BlockDevice device, int blocks, IntFunction<String> writers)
      throws IOException {
    assertThat(device.sizeBytes()).isEqualTo((long) BLOCKS * BLOCK);
    ByteBuffer found = ByteBuffer.allocate(blocks * BLOCK);
    device.read(0, found);
    assertContent(found.array(), blocks, writers);
  }

  static void assertContent(byte[] found, int blocks, IntFunction<String> writers) {
    ByteBuffer expected = ByteBuffer.allocate(blocks * BLOCK);
    for (int number = 0; number < blocks; number++) {
      expected.put(block(writers.apply(number), number));
    }
    assertThat(expected.flip().mismatch(ByteBuffer.wrap(found)))
        .as("first wrong byte")
        .isEqualTo(-1);
  }

  static NbdDevice attach(
      NodeProcess node, String array, ExclusiveClientAttachLock.Client client, boolean reconnecting)
      throws IOException {
    return NbdDevice.attach(
        NbdUri.parse(node.ready().uri(array)),
        NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
        client,
        reconnecting,
        Env.system());
  }
}
