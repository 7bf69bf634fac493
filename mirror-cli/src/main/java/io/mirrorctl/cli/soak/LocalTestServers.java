package io.mirrorctl.cli.soak;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.process.ChildServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A set of nodes and disk servers that run as separate processes on this host, for a test or
 * demonstration. ZooKeeper runs in this process, so that it survives the death of any node.
 *
 * <p>Threading: any thread. No process can be started after this object is closed.
 */
public final class LocalTestServers implements AutoCloseable {
  public static final Duration SESSION_TIMEOUT = Duration.ofSeconds(5);
  private static final Duration TICK = Duration.ofSeconds(1);

  private final Path directory;
  private final List<String> javaOptions;
  private final List<ChildServerProcess> processes = new ArrayList<>();

  /** The ZooKeeper server, or null while it is stopped. */
  private @Nullable EmbeddedZooKeeper zookeeper;

  private int port;
  private String connectString = "";
  private String userFile = "";
  private boolean closed;

  /**
   * Creates an empty set.
   *
   * @param directory the directory for sockets and the servers' state; its path must be short
   *     enough for a socket
   */
  public LocalTestServers(Path directory, List<String> javaOptions) {
    this.directory = directory;
    this.javaOptions = javaOptions;
  }

  /** Starts ZooKeeper and returns its connect string. A restart keeps the data and the port. */
  @CanIgnoreReturnValue
  public synchronized String startZooKeeper() throws IOException {
    checkOpen();
    try {
      zookeeper =
          EmbeddedZooKeeper.start(
              EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper"))
                  .withTick(TICK)
                  .withPort(port),
              EmbeddedZooKeeper.Access.PROCESS);
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
    port = zookeeper.port();
    connectString = zookeeper.connectString();
    userFile = zookeeper.userFile().toString();
    return connectString;
  }

  synchronized void stopZooKeeper() {
    if (zookeeper != null) {
      zookeeper.close();
      zookeeper = null;
    }
  }

  /** Returns the options with which a node joins a cluster. ZooKeeper must have been started. */
  public synchronized List<String> joinOptions(String cluster) {
    return List.of(
        "--cluster",
        cluster,
        "--zookeeper",
        connectString,
        "--zookeeper-user",
        userFile,
        "--fence",
        "none",
        "--session-timeout",
        SESSION_TIMEOUT.toSeconds() + "s");
  }

  /** Returns the control socket of a node. */
  public Path controlSocket(String node) {
    return directory.resolve(node + ".sock");
  }

  /** Returns the Unix domain socket at which a node serves its arrays. */
  public Path nbdSocket(String node) {
    return directory.resolve(node + ".nbd");
  }

  /** Starts a node, without waiting until it is serving. */
  public ChildServerProcess startNode(String name, Iterable<String> options, Path log)
      throws IOException {
    return start(
        ImmutableList.<String>builder()
            .add("node", "--name", name)
            .add("--socket", controlSocket(name).toString())
            .add("--nbd", "unix:" + nbdSocket(name))
            .addAll(options)
            .build(),
        log);
  }

  /** Starts any server command. */
  synchronized ChildServerProcess start(List<String> command, Path log) throws IOException {
    checkOpen();
    processes.add(new ChildServerProcess(javaOptions, command, log, directory.resolve("state")));
    return processes.getLast();
  }

  /** Restarts a process that has exited. */
  synchronized void restart(ChildServerProcess process) throws IOException {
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

  /** Kills all running processes, in the reverse order of their start. */
  @Override
  public synchronized void close() {
    closed = true;
    processes.reversed().forEach(ChildServerProcess::kill);
    stopZooKeeper();
  }
}
