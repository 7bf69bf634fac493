package io.mirrorctl.cli.command;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;

/** A test fixture with a cluster node in this process, against which commands can be run. */
public final class CommandRig implements AutoCloseable {
  private static final long DISK_BYTES = 8 << 20;

  /** A session timeout that survives a 5-second stall of the machine. */
  private static final Duration SESSION_TIMEOUT = Duration.ofSeconds(9);

  private final Path directory;
  private final NodeDaemon node;

  private CommandRig(Path directory, NodeDaemon node) {
    this.directory = directory;
    this.node = node;
  }

  public static CommandRig start(EmbeddedZooKeeper zookeeper, Path directory, String name)
      throws IOException, InterruptedException {
    return start(zookeeper, directory, name, name);
  }

  /**
   * Starts a node.
   *
   * @param directoryName the base name of the node's sockets
   */
  public static CommandRig start(
      EmbeddedZooKeeper zookeeper, Path directory, String name, String directoryName)
      throws IOException, InterruptedException {
    return start(cluster(zookeeper, name), directory, directoryName);
  }

  /** Returns the cluster configuration for a node with the given name. */
  public static ClusterConfig cluster(EmbeddedZooKeeper zookeeper, String name) {
    return ClusterConfig.of("c", name, zookeeper.connectString())
        .withSessionTimeout(SESSION_TIMEOUT)
        .withoutFencing();
  }

  public static CommandRig start(ClusterConfig cluster, Path directory, String directoryName)
      throws IOException, InterruptedException {
    Path nodeDirectory = directory.resolve(directoryName);
    return new CommandRig(
        nodeDirectory,
        NodeDaemon.start(
            NodeConfig.of(cluster)
                .withSocket(nodeDirectory.resolve("node.sock"))
                .withNbd(new Endpoint.Unix(nodeDirectory.resolve("nbd.sock")))
                .withHttp(HttpAddress.parse(":0")),
            Env.system()));
  }

  /** Creates the member files of a new array whose members are assumed to be identical. */
  public static List<Path> disks(Path directory, BitmapKind kind, String... names)
      throws IOException {
    List<Path> files = Arrays.stream(names).map(directory::resolve).toList();
    new NewFiles(files, DISK_BYTES, 64 << 10).make("host:m", kind, "c", 4, Env.system());
    return files;
  }

  /** Runs a command against this node. */
  public Cli.Run run(Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  /** Runs a command that must succeed. */
  public Cli.Run succeed(Object... arguments) {
    Cli.Run run = run(arguments);
    if (run.code() != 0) {
      throw new AssertionError(run.err());
    }
    return run;
  }

  /** Returns the NBD URI of an export. */
  public String uri(String export) {
    return "nbd+unix:///%s?socket=%s".formatted(export, directory.resolve("nbd.sock"));
  }

  public NodeDaemon node() {
    return node;
  }

  @Override
  public void close() throws IOException {
    node.close();
  }
}
