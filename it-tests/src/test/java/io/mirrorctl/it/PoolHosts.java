package io.mirrorctl.it;

import com.google.common.io.Closer;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;

/**
 * A cluster whose hosts each have a node process and a pool server process on XFS. ZooKeeper runs
 * in the test's own process. Requires root.
 */
final class PoolHosts implements AutoCloseable {
  private final Path directory;
  private final Closer resources = Closer.create();
  private final List<Host> hosts = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;

  /** One host. Its processes can be killed and restarted. */
  record Host(List<String> program, NodeProcess node, DiskServerProcess server) {
    /** Returns a command that is sent to this host's node. */
    Tool mirrorctl(Object... arguments) {
      List<Object> command = new ArrayList<>(program);
      command.addAll(List.of(arguments));
      return configure(Tool.of(command));
    }

    /** Makes the mirrorctl commands of a program use this host's node. */
    Tool configure(Tool program) {
      Path socket = node.ready().socket();
      return program
          .environment("MIRRORCTL_RUNTIME_DIRECTORY", socket.resolveSibling("run"))
          .environment("MIRRORCTL_SOCKET", socket);
    }

    Path pool() {
      return server.disk();
    }

    void kill() {
      node.kill();
      server.kill();
    }
  }

  /** Starts a cluster without hosts. */
  PoolHosts(Path directory) throws StoreException {
    this.directory = directory;
    zookeeper = EmbeddedZooKeeper.start(zookeeperOptions());
    resources.register(() -> zookeeper.close());
  }

  private EmbeddedZooKeeper.Options zookeeperOptions() {
    return EmbeddedZooKeeper.Options.in(directory.resolve("zk")).withTick(Duration.ofSeconds(1));
  }

  /** Starts a host with a new, overcommitted pool. */
  Host add(String name) throws IOException {
    return add(name, Jvm.mirrorctl());
  }

  /** Starts such a host with another program, such as an earlier release. */
  Host add(String name, List<String> program) throws IOException {
    Path home = Files.createDirectory(directory.resolve(name));
    Path pool = resources.register(MountedImage.create(home, "xfs", 512)).directory();
    UUID uuid =
        PoolMarker.adopt(pool, Optional.of("c"), OptionalDouble.of(100), Env.system()).uuid();
    Path socket = home.resolve("pool.sock");
    var server =
        DiskServerProcess.startWith(program, pool, "--name", "pool", "--nbd", "unix:" + socket);
    resources.register(server::kill);
    Path config =
        Files.writeString(
            home.resolve("node.yaml"),
            """
            cluster: c
            name: %1$s
            zookeeper: %2$s
            session-timeout: 8s
            socket: %3$s/node.sock
            nbd: ["unix:%3$s/nbd.sock"]
            pools: [{name: pool, uuid: %4$s, url: "nbd+unix:///?socket=%5$s"}]
            """
                .formatted(name, zookeeper.connectString(), home, uuid, socket));
    List<String> command = new ArrayList<>(program);
    command.addAll(List.of("node", "--config", config.toString()));
    NodeProcess node = NodeProcess.ofCommand(home.resolve("node.log"), command);
    resources.register(node::kill);
    hosts.add(new Host(program, node, server));
    ClusterNodes.eventually(
        "the first node knows the pool",
        () -> hosts.getFirst().mirrorctl("status").run().out().contains(name + ":pool"));
    return hosts.getLast();
  }

  /** Starts a node that has no pool and no NBD address. */
  NodeProcess addWithoutPool(String name, List<String> program) {
    List<String> command = new ArrayList<>(program);
    command.addAll(
        List.of(
            "node",
            "--cluster=c",
            "--name=" + name,
            "--zookeeper=" + zookeeper.connectString(),
            "--session-timeout=8s",
            "--socket=" + directory.resolve(name + ".sock")));
    NodeProcess node = NodeProcess.ofCommand(directory.resolve(name + ".log"), command);
    resources.register(node::kill);
    return node;
  }

  /** Kills all processes, and starts them and ZooKeeper again. */
  void restartEverything() throws StoreException {
    hosts.forEach(Host::kill);
    int port = zookeeper.port();
    zookeeper.close();
    zookeeper = EmbeddedZooKeeper.start(zookeeperOptions().withPort(port));
    hosts.forEach(host -> host.server().restart());
    hosts.forEach(host -> host.node().restart());
  }

  /** Returns the logs of all processes, for a failure message. */
  String logs() {
    var text = new StringBuilder();
    for (Host host : hosts) {
      text.append("--- node %s%n%s".formatted(host.node().ready().name(), host.node().log()));
      text.append("--- its pool server%n%s".formatted(host.server().log()));
    }
    return text.toString();
  }

  @Override
  public void close() throws IOException {
    resources.close();
  }
}
