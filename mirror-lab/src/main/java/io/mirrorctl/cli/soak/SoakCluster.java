package io.mirrorctl.cli.soak;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.env.Env;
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

  private static final int NODES = 3;
  private static final List<String> JAVA_OPTIONS =
      List.of("-XX:+ExitOnOutOfMemoryError", "-Xmx512m");

  private final Path directory;
  private final TwoDisks disks;
  private final List<ServerProcess> diskServers = new ArrayList<>();
  private final List<ServerProcess> nodes = new ArrayList<>();
  private final TrialServers servers;

  /**
   * @param directory for all files and sockets; its path must be short enough for a socket
   */
  SoakCluster(Path directory, Env env) {
    super(ARRAY, env);
    this.directory = directory;
    this.disks = new TwoDisks(directory, NODES);
    this.servers = new TrialServers(directory, JAVA_OPTIONS);
  }

  /** Makes the array, of at least so many bytes, and starts all. */
  void start(long bytes) throws IOException, InterruptedException {
    disks.create(ARRAY, ARRAY, bytes, env());
    servers.startZooKeeper();
    for (Path disk : disks.files()) {
      List<String> serve = List.of("serve-disk", disk.toString(), "--nbd", "unix:" + socket(disk));
      diskServers.add(servers.start(serve, Path.of(disk + ".log")));
      diskServers.getLast().awaitReady(env());
    }
    List<String> options = new ArrayList<>(servers.joining(ARRAY));
    options.add("--assemble=" + ARRAY + "=" + String.join(",", disks()));
    for (int node = 0; node < NODES; node++) {
      nodes.add(servers.startNode(name(node), options, directory.resolve(name(node) + ".log")));
      nodes.getLast().awaitReady(env());
    }
    awaitAll();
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
    return servers.control(name(node));
  }

  @Override
  protected Path nbd(int node) {
    return servers.nbd(name(node));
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
    servers.restart(process);
    try {
      process.awaitReady(env());
    } catch (IOException e) {
      if (servers.isClosed()) {
        throw e;
      }
      throw new Violation("the restart failed: %s", e.getMessage());
    }
  }

  /** ZooKeeper is away for so long, and then back with what it knew. */
  void interruptZooKeeper(Duration time) throws IOException, InterruptedException {
    servers.stopZooKeeper();
    env().sleep(time);
    servers.startZooKeeper();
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
          throw new Violation(
              "a process exited with status %d instead of 0 (PID %d)", status, process.pid());
        }
      }
    }
  }

  /** Kills what runs. */
  @Override
  public void close() {
    servers.close();
  }
}
