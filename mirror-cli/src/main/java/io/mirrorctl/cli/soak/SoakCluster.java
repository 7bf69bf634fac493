package io.mirrorctl.cli.soak;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.process.ServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/**
 * Three nodes that share an array of two disks, each a process; so is the server of each disk.
 * ZooKeeper runs in this process.
 *
 * <p>Threading: one thread starts and ends things; questions may come from any. {@link #close} may
 * come from any thread, and ends all for good.
 */
final class SoakCluster extends ArrayNodes {
  static final String ARRAY = "soak";
  static final Duration SESSION = Duration.ofSeconds(5);
  private static final Duration TICK = Duration.ofSeconds(1);
  private static final int NODES = 3;
  private static final List<String> JAVA_OPTIONS =
      List.of("-XX:+ExitOnOutOfMemoryError", "-Xmx512m");

  private final Path directory;
  private final TwoDisks disks;
  private final List<ServerProcess> diskServers = new ArrayList<>();
  private final List<ServerProcess> nodes = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper; // null while it is away
  private int port;
  private boolean closed;

  /**
   * @param directory for all files and sockets; its path must be short enough for a socket
   */
  SoakCluster(Path directory, Env env) {
    super(ARRAY, env);
    this.directory = directory;
    this.disks = new TwoDisks(directory, NODES);
  }

  /** Makes the array, of at least so many bytes, and starts all. */
  void start(long bytes) throws IOException, InterruptedException {
    disks.create(ARRAY, ARRAY, bytes, env());
    startZooKeeper();
    for (Path disk : disks.files()) {
      List<String> serve = List.of("serve-disk", disk.toString(), "--nbd", "unix:" + socket(disk));
      spawn(diskServers, serve, disk + ".log");
    }
    for (int node = 0; node < NODES; node++) {
      spawn(nodes, command(node), directory.resolve(name(node) + ".log").toString());
    }
    awaitAll();
  }

  private void spawn(List<ServerProcess> to, List<String> command, String log)
      throws IOException, InterruptedException {
    ServerProcess process;
    synchronized (this) {
      checkOpen();
      process = new ServerProcess(JAVA_OPTIONS, command, Path.of(log), directory.resolve("state"));
      to.add(process);
    }
    process.awaitReady(env());
  }

  private List<String> command(int node) {
    return List.of(
        "node",
        "--cluster",
        ARRAY,
        "--name",
        name(node),
        "--zookeeper",
        "127.0.0.1:" + port,
        "--session-timeout",
        SESSION.toSeconds() + "s",
        "--socket",
        control(node).toString(),
        "--nbd",
        "unix:" + nbd(node),
        "--assemble",
        ARRAY + "=" + String.join(",", disks()));
  }

  private static String socket(Path disk) {
    return disk + ".sock";
  }

  /** The disks as the nodes name them. */
  List<String> disks() {
    return disks.files().stream()
        .map(disk -> "nbd+unix:///%s?socket=%s".formatted(disk.getFileName(), socket(disk)))
        .toList();
  }

  /** The disks themselves, for when no node uses them. */
  TwoDisks files() {
    return disks;
  }

  @Override
  public int count() {
    return NODES;
  }

  @Override
  protected Path control(int node) {
    return directory.resolve(name(node) + ".sock");
  }

  @Override
  protected Path nbd(int node) {
    return directory.resolve(name(node) + ".nbd");
  }

  ServerProcess node(int node) {
    return nodes.get(node);
  }

  ServerProcess diskServer(int disk) {
    return diskServers.get(disk);
  }

  /**
   * Starts a process again that has ended, and waits until it serves.
   *
   * @throws Violation if it does not come to that
   */
  void restart(ServerProcess process) throws IOException, InterruptedException {
    synchronized (this) {
      checkOpen();
      process.restart();
    }
    try {
      process.awaitReady(env());
    } catch (IOException e) {
      synchronized (this) {
        checkOpen();
      }
      throw new Violation("it does not start again: %s", e.getMessage());
    }
  }

  /** Starts ZooKeeper with what it knew, where it was. */
  synchronized void startZooKeeper() throws IOException {
    checkOpen();
    try {
      zookeeper =
          EmbeddedZooKeeper.start(
              EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper"))
                  .withTick(TICK)
                  .withPort(port));
      port = zookeeper.port();
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  synchronized void stopZooKeeper() {
    if (zookeeper != null) {
      zookeeper.close();
      zookeeper = null;
    }
  }

  private void checkOpen() throws IOException {
    if (closed) {
      throw new IOException("the cluster is being ended");
    }
  }

  /** Has all processes write into their logs where their threads are. */
  void dumpThreads() throws IOException, InterruptedException {
    for (ServerProcess process : Iterables.concat(nodes, diskServers)) {
      process.dumpThreads();
    }
    env().sleep(Duration.ofSeconds(1));
  }

  /** Ends all processes as they should end: they hand over what they have. */
  void endCleanly() throws InterruptedException {
    for (List<ServerProcess> some : List.of(nodes, diskServers)) {
      for (ServerProcess process : some) {
        int status = process.terminate(PATIENCE).orElse(-1);
        if (status != 0) {
          throw new Violation("a process ended with status %d, not 0: %d", status, process.pid());
        }
      }
    }
  }

  /** Kills what runs. */
  @Override
  public synchronized void close() {
    closed = true;
    nodes.forEach(ServerProcess::kill);
    diskServers.forEach(ServerProcess::kill);
    stopZooKeeper();
  }
}
