package io.mirrorctl.cli.soak;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.process.ChildServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/**
 * A test cluster of three nodes that share an array of two disks. Each node and each disk server is
 * a separate process, and ZooKeeper runs in this process.
 *
 * <p>Threading: one thread starts and stops the processes, and any thread may query the cluster.
 * Any thread may call {@link #close}, which stops everything permanently.
 */
final class SoakCluster extends SoakNodeConnections {
  static final String ARRAY = "soak";

  private static final int NODES = 3;
  private static final List<String> JAVA_OPTIONS =
      List.of("-XX:+ExitOnOutOfMemoryError", "-Xmx512m");

  private final Path directory;
  private final TestArrayMemberFiles disks;
  private final List<ChildServerProcess> diskServers = new ArrayList<>();
  private final List<ChildServerProcess> nodes = new ArrayList<>();
  private final LocalTestServers servers;

  /**
   * Creates the cluster without starting it.
   *
   * @param directory the directory for all files and sockets; its path must be short enough for a
   *     socket
   */
  SoakCluster(Path directory, Env env) {
    super(ARRAY, env);
    this.directory = directory;
    this.disks = new TestArrayMemberFiles(directory, NODES);
    this.servers = new LocalTestServers(directory, JAVA_OPTIONS);
  }

  /** Creates an array of at least the given size, and starts all servers. */
  void start(long bytes) throws IOException, InterruptedException {
    disks.create(ARRAY, ARRAY, bytes, env());
    servers.startZooKeeper();
    for (Path disk : disks.files()) {
      List<String> serve = List.of("serve-disk", disk.toString(), "--nbd", "unix:" + socket(disk));
      diskServers.add(servers.start(serve, Path.of(disk + ".log")));
      diskServers.getLast().awaitReady(env());
    }
    List<String> options = new ArrayList<>(servers.joinOptions(ARRAY));
    options.add("--assemble=" + ARRAY + "=" + String.join(",", disks()));
    for (int node = 0; node < NODES; node++) {
      nodes.add(servers.startNode(name(node), options, directory.resolve(name(node) + ".log")));
      nodes.getLast().awaitReady(env());
    }
    awaitAllServing();
  }

  private static String socket(Path disk) {
    return disk + ".sock";
  }

  /** Returns the URLs by which the nodes refer to the disks. */
  List<String> disks() {
    return disks.files().stream()
        .map(disk -> "nbd+unix:///%s?socket=%s".formatted(disk.getFileName(), socket(disk)))
        .toList();
  }

  /** Returns the disk files, for direct access while no node uses them. */
  TestArrayMemberFiles files() {
    return disks;
  }

  @Override
  public int count() {
    return NODES;
  }

  @Override
  protected Path controlSocket(int node) {
    return servers.controlSocket(name(node));
  }

  @Override
  protected Path nbdSocket(int node) {
    return servers.nbdSocket(name(node));
  }

  ChildServerProcess node(int node) {
    return nodes.get(node);
  }

  ChildServerProcess diskServer(int disk) {
    return diskServers.get(disk);
  }

  /**
   * Restarts a process that has exited, and waits until it is serving.
   *
   * @throws GuaranteeViolation if the process does not start serving
   */
  void restart(ChildServerProcess process) throws IOException, InterruptedException {
    servers.restart(process);
    try {
      process.awaitReady(env());
    } catch (IOException e) {
      if (servers.isClosed()) {
        throw e;
      }
      throw new GuaranteeViolation("the restart failed: %s", e.getMessage());
    }
  }

  /** Stops ZooKeeper for the given time, and then restarts it with its data. */
  void interruptZooKeeper(Duration time) throws IOException, InterruptedException {
    servers.stopZooKeeper();
    env().sleep(time);
    servers.startZooKeeper();
  }

  /** Makes all processes write a thread dump to their logs. */
  void dumpThreads() throws IOException, InterruptedException {
    for (ChildServerProcess process : Iterables.concat(nodes, diskServers)) {
      process.dumpThreads();
    }
    env().sleep(Duration.ofSeconds(1));
  }

  /** Shuts down all processes gracefully, so that they hand over their work. */
  void shutDownCleanly() throws InterruptedException {
    for (List<ChildServerProcess> group : List.of(nodes, diskServers)) {
      for (ChildServerProcess process : group) {
        int status = process.terminate(TIMEOUT).orElse(-1);
        if (status != 0) {
          throw new GuaranteeViolation(
              "a process exited with status %d instead of 0 (PID %d)", status, process.pid());
        }
      }
    }
  }

  /** Kills all running processes. */
  @Override
  public void close() {
    servers.close();
  }
}
