package io.mirrorctl.cli.soak;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.process.ServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * Nodes and disk servers as processes of their own, for a trial on this host. Their ZooKeeper runs
 * in this process, so that no node takes it along when it dies.
 *
 * <p>Threading: any thread; once closed, nothing starts any more.
 */
public final class TrialServers implements AutoCloseable {
  public static final Duration SESSION = Duration.ofSeconds(5);
  private static final Duration TICK = Duration.ofSeconds(1);

  private final Path directory;
  private final List<String> javaOptions;
  private final List<ServerProcess> processes = new ArrayList<>();

  /** Null while it is away. */
  private @Nullable EmbeddedZooKeeper zookeeper;

  private int port;
  private String connectString = "";
  private boolean closed;

  /**
   * @param directory for sockets and for what the servers keep; its path must be short enough for a
   *     socket
   */
  public TrialServers(Path directory, List<String> javaOptions) {
    this.directory = directory;
    this.javaOptions = javaOptions;
  }

  /** Starts ZooKeeper, also again with what it knew and where it was; returns where it listens. */
  @CanIgnoreReturnValue
  public synchronized String startZooKeeper() throws IOException {
    checkOpen();
    try {
      zookeeper =
          EmbeddedZooKeeper.start(
              EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper"))
                  .withTick(TICK)
                  .withPort(port));
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
    port = zookeeper.port();
    connectString = zookeeper.connectString();
    return connectString;
  }

  synchronized void stopZooKeeper() {
    if (zookeeper != null) {
      zookeeper.close();
      zookeeper = null;
    }
  }

  /** The options that make a node one of a cluster, once ZooKeeper was started. */
  public synchronized List<String> joining(String cluster) {
    return List.of(
        "--cluster",
        cluster,
        "--zookeeper",
        connectString,
        "--session-timeout",
        SESSION.toSeconds() + "s");
  }

  /** The control socket of a node. */
  public Path control(String node) {
    return directory.resolve(node + ".sock");
  }

  /** The Unix socket at which a node offers its arrays. */
  public Path nbd(String node) {
    return directory.resolve(node + ".nbd");
  }

  /** Starts a node, which may not serve yet when this returns. */
  public ServerProcess startNode(String name, Iterable<String> options, Path log)
      throws IOException {
    return start(
        ImmutableList.<String>builder()
            .add("node", "--name", name)
            .add("--socket", control(name).toString())
            .add("--nbd", "unix:" + nbd(name))
            .addAll(options)
            .build(),
        log);
  }

  /** Starts any command that serves. */
  synchronized ServerProcess start(List<String> command, Path log) throws IOException {
    checkOpen();
    processes.add(new ServerProcess(javaOptions, command, log, directory.resolve("state")));
    return processes.getLast();
  }

  /** Starts a process again that has ended. */
  synchronized void restart(ServerProcess process) throws IOException {
    checkOpen();
    process.restart();
  }

  public synchronized boolean isClosed() {
    return closed;
  }

  private void checkOpen() throws IOException {
    if (closed) {
      throw new IOException("the servers are shutting down");
    }
  }

  /** Kills what runs, the last one first. */
  @Override
  public synchronized void close() {
    closed = true;
    processes.reversed().forEach(ServerProcess::kill);
    stopZooKeeper();
  }
}
