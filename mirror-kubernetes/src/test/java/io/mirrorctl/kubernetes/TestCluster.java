package io.mirrorctl.kubernetes;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.io.Closer;
import io.grpc.ManagedChannel;
import io.grpc.Server;
import io.grpc.inprocess.InProcessChannelBuilder;
import io.grpc.inprocess.InProcessServerBuilder;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.kubernetes.controller.ControllerService;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.ControllerGrpc;
import io.mirrorctl.kubernetes.proto.ControllerGrpc.ControllerBlockingStub;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.daemon.process.PoolServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;

/**
 * A cluster in this process. Each of its hosts, which are named h1, h2 and so on, has a node, a
 * pool named p, and a Controller service.
 */
public final class TestCluster implements AutoCloseable {
  public static final String NAME = "c";

  private static final double OVERCOMMIT = 100;

  private final Closer resources = Closer.create();
  private final List<Host> hosts = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;

  private TestCluster() {}

  /** Starts a cluster whose pools are ordinary directories, which may not support snapshots. */
  public static TestCluster start(Path directory, int hosts) throws Exception {
    return start(directory, hosts, false);
  }

  /**
   * Starts a cluster that supports snapshots, and therefore requires root. Its pools share an XFS
   * file system of 300 MiB, and each of them promises about 20 GiB.
   */
  public static TestCluster startWithSnapshots(Path directory, int hosts) throws Exception {
    HostPrerequisites.requireRoot();
    return start(directory, hosts, true);
  }

  private static TestCluster start(Path directory, int count, boolean reflinks) throws Exception {
    var cluster = new TestCluster();
    try {
      Path storage = Files.createDirectories(directory.resolve("pools"));
      if (reflinks) {
        storage = cluster.resources.register(MountedImage.create(storage, "xfs", 512)).directory();
      }
      cluster.zookeeper =
          EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
      cluster.resources.register(cluster.zookeeper::close);
      for (int i = 1; i <= count; i++) {
        String name = "h" + i;
        cluster.hosts.add(cluster.new Host(name, directory.resolve(name), storage.resolve(name)));
      }
      // The nodes stop before any pool does.
      for (Host host : cluster.hosts) {
        cluster.resources.register(host::stopNode);
        host.startNode();
      }
      for (Host host : cluster.hosts) {
        var _ = host.node.execute(new NodeRequest.CurrentPools());
      }
      return cluster;
    } catch (Exception e) {
      cluster.close();
      throw e;
    }
  }

  /** Returns a host, counting from 1. */
  public Host host(int number) {
    return hosts.get(number - 1);
  }

  /** Returns the driver of the first host. */
  public Driver driver() {
    return host(1).driver();
  }

  /** Returns the Controller service of the first host. */
  public ControllerBlockingStub controller() {
    return host(1).controller();
  }

  public EmbeddedZooKeeper zookeeper() {
    return zookeeper;
  }

  /** Returns the names of the volumes that the first host knows, even of incomplete ones. */
  public List<String> volumes() throws IOException {
    return host(1).overview().volumes().stream().map(PoolOverview.Volume::name).toList();
  }

  /** Returns the paths of all ZooKeeper entries. */
  public List<String> entries() throws Exception {
    var client = new ZooKeeper(zookeeper.connectString(), 30_000, _ -> {});
    try {
      client.addAuthInfo("digest", Files.readString(zookeeper.userFile()).strip().getBytes(UTF_8));
      List<String> paths = new ArrayList<>();
      ZKUtil.visitSubTreeDFS(client, "/", false, (_, path, _, _) -> paths.add(path));
      return paths;
    } finally {
      client.close();
    }
  }

  @Override
  public void close() throws IOException {
    resources.close();
  }

  /** One host, whose node can be restarted. */
  public final class Host {
    private final String name;
    private final Path home;
    private final Path pool;
    private final PoolConfig poolConfig;
    private final ControllerBlockingStub controller;
    private NodeDaemon node;

    private Host(String name, Path home, Path pool) throws IOException {
      this.name = name;
      this.home = Files.createDirectories(home);
      this.pool = Files.createDirectories(pool);
      UUID uuid =
          PoolMarker.adopt(pool, Optional.of(NAME), OptionalDouble.of(OVERCOMMIT), Env.system())
              .uuid();
      Path socket = home.resolve("pool.sock");
      poolConfig = new PoolConfig("p", uuid, "nbd+unix:///?socket=" + socket);
      PoolServer server =
          PoolServer.start(
              new PoolServer.Config(
                  pool,
                  uuid,
                  "p",
                  NbdServerConfig.on(new Endpoint.Unix(socket)),
                  Optional.empty(),
                  Optional.empty()),
              Env.system());
      resources.register(server);
      controller = serve(driver());
    }

    public void startNode() throws Exception {
      Path state = Files.createDirectories(home.resolve("state"));
      ClusterConfig cluster =
          ClusterConfig.of(NAME, name, zookeeper.connectString())
              .withSessionTimeout(Duration.ofSeconds(10))
              .withoutFencing();
      node =
          NodeDaemon.start(
              NodeConfig.of(cluster)
                  .withSocket(home.resolve("node.sock"))
                  .withNbd(new Endpoint.Unix(nbdSocket()))
                  .withScan(ScanConfig.NONE.withLast(state.resolve("node.json")))
                  .withVolumes(new VolumeConfig(List.of(poolConfig), Optional.empty())),
              Env.system());
    }

    public void stopNode() throws IOException {
      if (node != null) {
        node.close();
      }
    }

    public NodeDaemon node() {
      return node;
    }

    public Path nbdSocket() {
      return home.resolve("nbd.sock");
    }

    /** Returns the directory of the pool. */
    public Path pool() {
      return pool;
    }

    public Driver driver() {
      return new Driver(NAME, name, new NodeClient(home.resolve("node.sock")), Env.system());
    }

    public ControllerBlockingStub controller() {
      return controller;
    }

    public PoolOverview overview() throws IOException {
      return node.execute(new NodeRequest.CurrentPools());
    }
  }

  /** Starts a further Controller service, which stops with the cluster. */
  public ControllerBlockingStub serve(Driver driver) throws IOException {
    String address = InProcessServerBuilder.generateName();
    Server server =
        InProcessServerBuilder.forName(address)
            .addService(new ControllerService(driver))
            .build()
            .start();
    resources.register(server::shutdownNow);
    ManagedChannel channel = InProcessChannelBuilder.forName(address).build();
    resources.register(channel::shutdownNow);
    return ControllerGrpc.newBlockingStub(channel);
  }
}
