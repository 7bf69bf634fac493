package io.mirrorctl.it;

import io.mirrorctl.cli.soak.SoakNodeConnections;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/**
 * Node processes on this host that share the array {@code m}, with a ZooKeeper server that outlives
 * them because it runs in the test's own process.
 *
 * <p>Threading: one thread starts and stops the nodes; any thread may query them.
 */
final class SharedArrayNodes extends SoakNodeConnections {
  static final String ARRAY = "m";
  private static final Duration TICK = Duration.ofSeconds(1);

  private final Path directory;
  private final List<Path> disks;
  private final Duration sessionTimeout;
  private final EmbeddedZooKeeper zookeeper;
  private final List<NodeProcess> nodes = new ArrayList<>();

  private SharedArrayNodes(
      Path directory, List<Path> disks, Duration sessionTimeout, EmbeddedZooKeeper zookeeper) {
    super(ARRAY, Env.system());
    this.directory = directory;
    this.disks = disks;
    this.sessionTimeout = sessionTimeout;
    this.zookeeper = zookeeper;
  }

  /**
   * Starts the nodes {@code n1}, {@code n2} and so on, which find the array on the given disks.
   *
   * @param directory the directory for sockets, logs and ZooKeeper's data; its path must be short
   *     enough for a socket
   */
  static SharedArrayNodes start(
      Path directory, List<Path> disks, Duration sessionTimeout, int count) {
    EmbeddedZooKeeper zookeeper = zookeeper(directory.resolve("zk"));
    var nodes = new SharedArrayNodes(directory, disks, sessionTimeout, zookeeper);
    try {
      for (int node = 0; node < count; node++) {
        nodes.nodes.add(nodes.process(node));
      }
      return nodes;
    } catch (AssertionError e) {
      nodes.close();
      throw e;
    }
  }

  /** Starts a ZooKeeper server in this process. */
  static EmbeddedZooKeeper zookeeper(Path data) {
    try {
      return EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(data).withTick(TICK));
    } catch (StoreException e) {
      throw new AssertionError("no ZooKeeper", e);
    }
  }

  private NodeProcess process(int node) {
    return NodeProcess.start(
        directory.resolve(name(node) + ".log"),
        "--cluster",
        "c",
        "--name",
        name(node),
        "--zookeeper",
        zookeeper.connectString(),
        "--session-timeout",
        sessionTimeout.toSeconds() + "s",
        "--socket",
        controlSocket(node),
        "--nbd",
        "unix:" + nbdSocket(node),
        "--http",
        ":0",
        "--assemble",
        MemberFiles.assemble(ARRAY, disks));
  }

  @Override
  protected Path controlSocket(int node) {
    return directory.resolve(name(node) + ".sock");
  }

  @Override
  protected Path nbdSocket(int node) {
    return directory.resolve(name(node) + ".nbd");
  }

  @Override
  public int count() {
    return nodes.size();
  }

  /** Opens a raw NBD connection to a node. */
  RawNbd connect(int node) throws IOException {
    return RawNbd.connect(nbdSocket(node), ARRAY);
  }

  /** Returns the process of a node, so that a test can control it. */
  NodeProcess node(int node) {
    return nodes.get(node);
  }

  /** Returns the logs and thread dumps of all nodes, for a failure message. */
  String logs() {
    var text = new StringBuilder();
    for (int node = 0; node < nodes.size(); node++) {
      nodes.get(node).dumpThreads();
      text.append("--- ").append(name(node)).append('\n').append(nodes.get(node).log());
    }
    return text.toString();
  }

  /** Stops all nodes that are still running. */
  @Override
  public void close() {
    try {
      nodes.reversed().forEach(NodeProcess::close);
    } finally {
      zookeeper.close();
    }
  }
}
