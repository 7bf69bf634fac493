package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.awaitility.Awaitility;

/**
 * A fixture of two node processes, initially without arrays. One of the nodes can be taken down and
 * brought back, and its connection to ZooKeeper can be cut. ZooKeeper outlives both nodes.
 */
final class NodePair implements AutoCloseable {
  private static final Duration SESSION = Duration.ofSeconds(15);

  private final EmbeddedZooKeeper zookeeper;
  private final TcpProxy proxy;
  private final NodeProcess victim;
  private final NodeProcess survivor;

  /** The way in which a node is taken down. */
  enum Loss {
    /** The node stays up. */
    NONE,
    /** The node is asked to stop, and shuts down cleanly. */
    STOP,
    /** SIGKILL. */
    KILL,
    /** SIGSTOP, until the node's session has expired. */
    PAUSE,
    /** The node cannot reach ZooKeeper until its session has expired. */
    CUT;

    /** Returns whether the process exits, so that the node comes back without its arrays. */
    boolean endsTheProcess() {
      return this == STOP || this == KILL;
    }
  }

  private NodePair(
      EmbeddedZooKeeper zookeeper, TcpProxy proxy, NodeProcess weak, NodeProcess survivor) {
    this.zookeeper = zookeeper;
    this.proxy = proxy;
    this.victim = weak;
    this.survivor = survivor;
  }

  /**
   * Starts both nodes.
   *
   * @param directory the directory for sockets, logs and ZooKeeper's data
   */
  static NodePair start(Path directory) throws IOException {
    Files.createDirectories(directory);
    EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
    var proxy = new TcpProxy(zookeeper.connectString());
    NodeProcess survivor = start(directory, "strong", zookeeper.connectString());
    NodeProcess weak = start(directory, "weak", proxy.connectString());
    return new NodePair(zookeeper, proxy, weak, survivor);
  }

  private static NodeProcess start(Path directory, String name, String zookeeper) {
    return NodeProcess.start(
        directory.resolve(name + ".log"),
        "--cluster",
        "c",
        "--name",
        name,
        "--zookeeper",
        zookeeper,
        "--session-timeout",
        SESSION.toSeconds() + "s",
        "--socket",
        directory.resolve(name + ".sock"),
        "--nbd",
        "unix:" + directory.resolve(name + ".nbd"));
  }

  /** Returns the node that can be taken down. */
  NodeProcess victim() {
    return victim;
  }

  NodeProcess survivor() {
    return survivor;
  }

  /**
   * Takes the node down and waits until the other node has noticed. Returns immediately if the node
   * is to stay up.
   */
  void lose(Loss loss) {
    switch (loss) {
      case NONE -> {
        return;
      }
      case STOP -> assertThat(victim.terminate()).as(victim.log()).isZero();
      case KILL -> victim.kill();
      case PAUSE -> victim.pause();
      case CUT -> proxy.cut();
    }
    awaitNodes(1);
  }

  /** Brings the node back, and waits until both nodes are in the cluster again. */
  void bringBack(Loss loss) {
    switch (loss) {
      case NONE -> {}
      case STOP, KILL -> victim.restart();
      case PAUSE -> victim.resume();
      case CUT -> proxy.restore();
    }
    awaitNodes(2);
  }

  private void awaitNodes(int count) {
    Awaitility.await("%d in the cluster".formatted(count))
        .ignoreExceptions()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            ClusterNodes.members(survivor).stream().filter(m -> m.state().equals("up")).count()
                == count);
  }

  /** Returns the logs and thread dumps of both nodes. */
  String logs() {
    victim.resume();
    victim.dumpThreads();
    survivor.dumpThreads();
    return "--- weak%n%s--- strong%n%s".formatted(victim.log(), survivor.log());
  }

  @Override
  public void close() {
    proxy.restore();
    try {
      victim.close();
      survivor.close();
    } finally {
      proxy.close();
      zookeeper.close();
    }
  }
}
