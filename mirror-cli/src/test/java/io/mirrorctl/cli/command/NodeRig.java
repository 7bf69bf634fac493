package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import java.util.List;

/** A test fixture with a node in this process, whose member files are in a directory. */
public final class NodeRig implements AutoCloseable {
  public static final long DISK_BYTES = 8 << 20;
  public static final long CHUNK_BYTES = 64 << 10;

  private final Path directory;
  private final NodeDaemon node;

  private NodeRig(Path directory, NodeDaemon node) {
    this.directory = directory;
    this.node = node;
  }

  public static NodeRig start(Path directory) throws IOException, InterruptedException {
    Path socket = directory.resolve("node.sock");
    return new NodeRig(
        directory,
        NodeDaemon.start(
            NodeConfig.of("n1")
                .withSocket(socket)
                .withNbd(new Endpoint.Unix(directory.resolve("nbd.sock")))
                .withTargets(
                    TargetConfig.at(directory.resolve("targets"), new Endpoint.Tcp("127.0.0.1", 0)))
                .withHttp(HttpAddress.parse(":0")),
            Env.system()));
  }

  /** Creates an empty file of the given size. */
  public Path file(String name, long bytes) throws IOException {
    Path file = directory.resolve(name);
    try (var out = new RandomAccessFile(file.toFile(), "rw")) {
      out.setLength(bytes);
    }
    return file;
  }

  /** Creates the member files of a new array whose members are assumed to be identical. */
  public List<Path> members(BitmapKind kind, String... names) throws IOException {
    List<Path> files = Arrays.stream(names).map(directory::resolve).toList();
    new NewFiles(files, DISK_BYTES, CHUNK_BYTES).make("host:m", kind, "c", 4, Env.system());
    return files;
  }

  /** Creates and assembles an array m with two members. */
  public List<Path> mirror() throws IOException {
    List<Path> files = members(BitmapKind.INTERNAL, "a", "b");
    Cli.Run run = run("assemble", "m", files.get(0), files.get(1));
    if (run.code() != 0) {
      throw new AssertionError(run.err());
    }
    return files;
  }

  /** Overwrites part of a file directly, bypassing the node. */
  public static void overwrite(Path file, long offset, String text) throws IOException {
    try (FileChannel channel = FileChannel.open(file, StandardOpenOption.WRITE)) {
      channel.write(ByteBuffer.wrap(text.getBytes(UTF_8)), offset);
    }
  }

  public Path socket() {
    return node.socket().orElseThrow();
  }

  /** Returns the NBD URI of an export. */
  public String uri(String export) {
    return "nbd+unix:///%s?socket=%s".formatted(export, directory.resolve("nbd.sock"));
  }

  /** Runs a command against this node. */
  public Cli.Run run(Object... arguments) {
    return Cli.at(socket(), arguments);
  }

  public NodeDaemon node() {
    return node;
  }

  @Override
  public void close() throws IOException {
    node.close();
  }
}
