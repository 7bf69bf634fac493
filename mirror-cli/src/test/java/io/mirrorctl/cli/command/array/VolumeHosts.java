package io.mirrorctl.cli.command.array;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.ReportedState;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.daemon.process.PoolServer;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;
import org.awaitility.core.ThrowingRunnable;

/** A test fixture with hosts in this process. Each has a node and, in a cluster, a pool server. */
final class VolumeHosts implements AutoCloseable {
  static final int MIB = 1 << 20;

  private final Path directory;
  private final Optional<EmbeddedZooKeeper> zookeeper;
  private final List<Host> hosts = new ArrayList<>();
  private Optional<MountedImage> xfs = Optional.empty();

  private VolumeHosts(Path directory, Optional<EmbeddedZooKeeper> zookeeper) {
    this.directory = directory;
    this.zookeeper = zookeeper;
  }

  static VolumeHosts standalone(Path directory) {
    return new VolumeHosts(directory, Optional.empty());
  }

  static VolumeHosts cluster(Path directory) throws Exception {
    return new VolumeHosts(
        directory,
        Optional.of(
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))));
  }

  /**
   * Puts the pools of the hosts that are added from now on into one XFS file system of 300 MiB,
   * which has reflinks. This requires root.
   */
  VolumeHosts withReflinks() throws IOException {
    HostPrerequisites.requireRoot();
    xfs =
        Optional.of(
            MountedImage.create(Files.createDirectories(directory.resolve("xfs")), "xfs", 512));
    return this;
  }

  /** Returns the file system that {@link #withReflinks} has created. */
  MountedImage xfs() {
    return xfs.orElseThrow();
  }

  EmbeddedZooKeeper zookeeper() {
    return zookeeper.orElseThrow();
  }

  /** Starts a host with new pools of the given names. */
  Host start(String name, String... pools) throws Exception {
    return add(name, pools).start();
  }

  /** Prepares a host with new pools of the given names. */
  Host add(String name, String... pools) throws IOException {
    var host = new Host(name);
    hosts.add(host);
    Files.createDirectories(host.home);
    Files.createDirectories(host.storage);
    for (String pool : pools) {
      Path files = Files.createDirectories(host.pool(pool));
      UUID uuid =
          PoolMarker.adopt(files, zookeeper.map(_ -> "c"), OptionalDouble.of(1000), Env.system())
              .uuid();
      host.pools.add(
          new PoolConfig(
              pool,
              uuid,
              zookeeper.isPresent()
                  ? "nbd+unix:///?socket=" + host.home.resolve(pool + ".sock")
                  : files.toString()));
    }
    return host;
  }

  /** Returns the files in the hosts' pools and state directories. */
  List<String> files() throws IOException {
    List<String> all = new ArrayList<>();
    for (Host host : hosts) {
      for (Path root : Stream.of(host.home, host.storage).distinct().toList()) {
        addTree(root, all);
      }
    }
    return all;
  }

  /** Unlike {@link Files#walk}, this tolerates files that a node removes in the meantime. */
  private void addTree(Path path, List<String> all) throws IOException {
    all.add(directory.relativize(path).toString());
    if (Files.isDirectory(path, LinkOption.NOFOLLOW_LINKS)) {
      try (Stream<Path> entries = Files.list(path)) {
        for (Path entry : entries.toList()) {
          addTree(entry, all);
        }
      } catch (NoSuchFileException e) {
        // The directory is gone.
      }
    }
  }

  /** Opens a ZooKeeper session that may change the cluster's entries. The caller closes it. */
  ZooKeeper client() throws IOException {
    var client = new ZooKeeper(zookeeper().connectString(), 30_000, _ -> {});
    client.addAuthInfo("digest", Files.readString(zookeeper().userFile()).strip().getBytes(UTF_8));
    return client;
  }

  /** Returns the paths of all ZooKeeper entries. */
  List<String> entries() throws Exception {
    var client = client();
    try {
      // Unlike listSubTreeBFS, this tolerates entries that a running node deletes meanwhile.
      List<String> paths = new ArrayList<>();
      ZKUtil.visitSubTreeDFS(client, "/", false, (_, path, _, _) -> paths.add(path));
      return paths;
    } finally {
      client.close();
    }
  }

  static void eventually(ThrowingRunnable check) {
    await()
        .atMost(TestTimeout.AFTER)
        .pollDelay(Duration.ZERO)
        .pollInterval(Duration.ofMillis(50))
        .ignoreExceptions()
        .untilAsserted(check);
  }

  /** Returns the arguments of each stop and assemble command in a message about the volume db. */
  static List<Object[]> advisedCommands(Cli.Run run) {
    return Pattern.compile("mirrorctl ((stop|assemble) (db|NAME)( --[a-z]+)*)")
        .matcher(run.err())
        .results()
        .<Object[]>map(command -> command.group(1).replace("NAME", "db").split(" "))
        .toList();
  }

  static byte[] filled(int bytes, int value) {
    byte[] data = new byte[bytes];
    Arrays.fill(data, (byte) value);
    return data;
  }

  /** Checks the image of each copy as {@link Host#assertContents} checks a volume. */
  static void assertImages(SnapshotDetail snapshot, int value) throws IOException {
    byte[] expected = Arrays.copyOf(filled(MIB, value), Math.toIntExact(snapshot.sizeBytes()));
    assertThat(snapshot.copies()).isNotEmpty();
    for (SnapshotDetail.Copy copy : snapshot.copies()) {
      byte[] image = Files.readAllBytes(Path.of(copy.path().orElseThrow()));
      assertThat(Arrays.mismatch(image, expected)).as("first wrong byte in %s", copy).isNegative();
    }
  }

  @Override
  public void close() throws IOException {
    try (Closer closer = Closer.create()) {
      xfs.ifPresent(closer::register);
      zookeeper.ifPresent(server -> closer.register(server::close));
      hosts.forEach(host -> closer.register(host::stopServers));
      hosts.forEach(host -> closer.register(host::stopNode));
    }
  }

  /** One host, whose state outlasts its processes. */
  final class Host {
    private final String name;
    private final Path home;
    private final Path storage;
    private final List<PoolConfig> pools = new ArrayList<>();
    private final List<PoolServer> servers = new ArrayList<>();
    private Optional<Duration> replaceAfter = Optional.empty();
    private Env env = Env.system();
    private UnaryOperator<ClusterConfig> cluster = config -> config;
    private NodeDaemon node;

    private Host(String name) {
      this.name = name;
      this.home = directory.resolve(name);
      this.storage = xfs.map(image -> image.directory().resolve(name)).orElse(home);
    }

    Host replacingAfter(Duration time) {
      replaceAfter = Optional.of(time);
      return this;
    }

    Host with(Env nodeEnv) {
      env = nodeEnv;
      return this;
    }

    /** Makes the node reach ZooKeeper through a proxy, with a session that outlasts its faults. */
    Host through(TcpProxy proxy) {
      cluster =
          _ ->
              ClusterConfig.of("c", name, proxy.connectString())
                  .withSessionTimeout(Duration.ofSeconds(40));
      return this;
    }

    Host start() throws Exception {
      startServers();
      return startNode();
    }

    void startServers() throws IOException {
      for (PoolConfig pool : zookeeper.isPresent() ? pools : List.<PoolConfig>of()) {
        servers.add(
            PoolServer.start(
                new PoolServer.Config(
                    pool(pool.name()),
                    pool.uuid(),
                    pool.name(),
                    NbdServerConfig.on(new Endpoint.Unix(home.resolve(pool.name() + ".sock"))),
                    Optional.empty(),
                    Optional.empty()),
                Env.system()));
      }
    }

    Host startNode() throws Exception {
      Files.createDirectories(state());
      NodeConfig config =
          zookeeper
              .map(server -> NodeConfig.of(cluster.apply(CommandRig.cluster(server, name))))
              .orElseGet(() -> NodeConfig.of(name));
      node =
          NodeDaemon.start(
              config
                  .withSocket(home.resolve("node.sock"))
                  .withHttp(HttpAddress.parse("127.0.0.1:0"))
                  .withNbd(new Endpoint.Unix(home.resolve("nbd.sock")))
                  .withScan(ScanConfig.NONE.withLast(state().resolve("node.json")))
                  .withTargets(
                      TargetConfig.at(home.resolve("targets"), new Endpoint.Tcp("127.0.0.1", 0)))
                  .withVolumes(new VolumeConfig(pools, replaceAfter)),
              env);
      return this;
    }

    void stopNode() throws IOException {
      if (node != null) {
        node.close();
      }
    }

    void stopServers() throws IOException {
      for (PoolServer server : servers) {
        server.close();
      }
      servers.clear();
    }

    void stop() throws IOException {
      stopNode();
      stopServers();
    }

    NodeDaemon node() {
      return node;
    }

    Path state() {
      return home.resolve("state");
    }

    Path pool(String pool) {
      return storage.resolve(pool);
    }

    /** Returns the member files in a pool's directory. */
    List<Path> files(String pool) throws IOException {
      try (Stream<Path> files = Files.list(pool(pool))) {
        return files
            .filter(file -> MemberFileName.tryParse(file.getFileName().toString()).isPresent())
            .sorted()
            .toList();
      }
    }

    /** Runs a command, which must exit with the given status. */
    Cli.Run run(int status, Object... arguments) {
      Cli.Run run = Cli.at(home.resolve("node.sock"), arguments);
      assertThat(run.code())
          .as("%s: %s%s", List.of(arguments), run.out(), run.err())
          .isEqualTo(status);
      return run;
    }

    NbdUri uri(String array) {
      return NbdUri.parse("nbd+unix:///%s?socket=%s".formatted(array, home.resolve("nbd.sock")));
    }

    ArrayDetail detail(String array) throws IOException {
      return node.execute(new NodeRequest.Detail(array));
    }

    PoolOverview overview() throws IOException {
      return node.execute(new NodeRequest.Pools());
    }

    /** Returns the current state of a snapshot. */
    SnapshotDetail snapshot(String volume, String name) throws IOException {
      return node.execute(new NodeRequest.Snapshot(volume, name));
    }

    List<Problem> problems() throws IOException {
      return node.execute(new NodeRequest.Problems()).problems();
    }

    /** Returns the names of the arrays that the node runs or tries to start. */
    List<String> arrays() throws IOException {
      return node.execute(new NodeRequest.Status()).stream().map(ArraySummary::name).toList();
    }

    /** Waits until a volume has exactly one in-sync member in each of these pools. */
    void awaitCopiesIn(String volume, String... labels) {
      eventually(() -> {
        PoolOverview.Volume recorded = overview().volume(volume).orElseThrow();
        assertThat(recorded.pools()).containsExactlyInAnyOrder(labels);
        assertThat(detail(volume).members())
            .allMatch(member -> ReportedState.OfMember.IN_SYNC.matches(member.state()))
            .extracting(ArrayDetail.Member::path)
            .containsExactlyInAnyOrderElementsOf(
                recorded.members().stream().map(PoolOverview.Member::disk).toList());
      });
    }

    /** Durably fills the first MiB of a volume. */
    void write(String volume, int value) throws IOException {
      try (BlockDevice device = node.device(volume)) {
        device.write(0, ByteBuffer.wrap(filled(MIB, value)), WriteOption.ONLY_DURABLE);
      }
    }

    /** Checks that the first MiB of a volume has the given value, and that the rest is zero. */
    void assertContents(String volume, int value) throws IOException {
      try (BlockDevice device = node.device(volume)) {
        ByteBuffer read = ByteBuffer.allocate(Math.toIntExact(device.sizeBytes()));
        device.read(0, read);
        byte[] expected = Arrays.copyOf(filled(MIB, value), read.capacity());
        assertThat(Arrays.mismatch(read.array(), expected)).as("first wrong byte").isNegative();
      }
    }
  }
}
