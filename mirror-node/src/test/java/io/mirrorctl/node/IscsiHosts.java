package io.mirrorctl.node;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * A fixture of cluster nodes that serve iSCSI, each with its own ZooKeeper connection and its own
 * clock.
 */
final class IscsiHosts implements Closeable {
  /**
   * Long enough that a head keeps its role if the machine stalls for 5 s. When the lease is due for
   * renewal, at least half a session timeout of it remains.
   */
  private static final Duration SESSION_TIMEOUT = Duration.ofSeconds(12);

  static final String TARGET = PlainInitiator.TARGET;
  static final TargetConfig PORTAL =
      new TargetConfig(List.of(new Endpoint.Tcp("127.0.0.1", 0)), Optional.empty(), List.of());

  private final EmbeddedZooKeeper.Options options;
  private EmbeddedZooKeeper zookeeper;
  private final List<Path> disks;
  private final boolean coherent;
  private final List<Host> hosts = new ArrayList<>();
  private boolean writeCache;
  private Duration sessionTimeout = SESSION_TIMEOUT;
  private Optional<String> fence = Optional.empty();
  private Optional<String> arbiter = Optional.empty();

  /** The certificates for nodes with an interlink, or null if they have none. */
  private @Nullable Certificates certificates;

  /**
   * The second disk, for nodes that reach it through a test path, or null if they open it directly.
   */
  private @Nullable BlockDevice disk;

  /**
   * Creates the fixture with an array {@code vol} and no nodes yet.
   *
   * @param coherent whether the nodes use the array coherently
   */
  IscsiHosts(Path directory, boolean coherent) throws Exception {
    this.coherent = coherent;
    options =
        EmbeddedZooKeeper.Options.in(directory.resolve("zk"))
            .withPort(FreePorts.next())
            .withTick(SESSION_TIMEOUT.dividedBy(5));
    zookeeper = EmbeddedZooKeeper.start(options);
    disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 16 << 20, 64 << 10)
        .make("vol", BitmapKind.CLUSTERED, "test", 4, Env.system());
  }

  String zookeeper() {
    return zookeeper.connectString();
  }

  /** Stops ZooKeeper, preserving its data. */
  void stopZooKeeper() {
    zookeeper.close();
  }

  void restartZooKeeper() throws StoreException {
    zookeeper = EmbeddedZooKeeper.start(options);
  }

  /** A node, its paths to ZooKeeper and to the second disk, and its clock. */
  static final class Host {
    final TcpProxy link;

    /** The path to the second disk, or empty if the node opens that disk directly. */
    final Optional<FaultyDiskPath> disk;

    final PausableClock clock = new PausableClock();
    final NodeDaemon node;

    private Host(String name, IscsiHosts all, TargetConfig targets) throws Exception {
      link = new TcpProxy(all.zookeeper.connectString());
      disk = all.disk == null ? Optional.empty() : Optional.of(new FaultyDiskPath(all.disk));
      ClusterConfig cluster =
          ClusterConfig.of("test", name, link.connectString())
              .withoutFencing()
              .withSessionTimeout(all.sessionTimeout);
      node =
          NodeDaemon.start(
              NodeConfig.of(all.withFenceAndArbiter(cluster))
                  .withArrays(all.assemble(disk))
                  .withTargets(targets)
                  .withWriteCache(all.writeCache),
              clock.env());
    }

    String change(TargetChangeRequest change) throws IOException {
      return node.execute(new NodeRequest.ChangeTarget(change)).text();
    }

    Endpoint awaitPortal() {
      await().atMost(TestTimeout.AFTER).until(() -> !node.iscsiAddresses().isEmpty());
      return node.iscsiAddresses().getFirst();
    }

    void kill() throws IOException {
      link.cut();
      clock.resume();
      node.kill();
      link.close();
      if (disk.isPresent()) {
        disk.get().close();
      }
    }
  }

  /** Gives nodes started from now on an interlink. Certificates exist for a, b and c. */
  IscsiHosts withInterlink(Path directory) throws Exception {
    var made = new Certificates(directory, "a");
    made.sign("a", "ec", "DNS:a");
    made.sign("b", "ec", "DNS:b");
    made.sign("c", "ec", "DNS:c");
    certificates = made;
    return this;
  }

  /**
   * Sets the time between the end of the lease and the end of the session, for nodes started from
   * now on.
   */
  IscsiHosts withLeaseMargin(Duration time) {
    sessionTimeout = time.multipliedBy(3);
    return this;
  }

  /** Sets the fence command for nodes started from now on. */
  IscsiHosts withFence(String command) {
    fence = Optional.of(command);
    return this;
  }

  /** Sets the arbiter command for nodes started from now on. */
  IscsiHosts withArbiter(String command) {
    arbiter = Optional.of(command);
    return this;
  }

  private ClusterConfig withFenceAndArbiter(ClusterConfig cluster) {
    ClusterConfig fenced = fence.map(cluster::withFence).orElse(cluster);
    return arbiter.map(fenced::withArbiter).orElse(fenced);
  }

  /** Makes nodes started from now on reach the second disk through paths that can fail. */
  IscsiHosts withDiskPaths() throws IOException {
    return withDiskPaths(UnaryOperator.identity());
  }

  /**
   * Works like {@link #withDiskPaths()}, and passes the requests of all paths through a wrapper.
   */
  IscsiHosts withDiskPaths(UnaryOperator<BlockDevice> wrapper) throws IOException {
    disk = wrapper.apply(FileDevice.open(disks.get(1), new DeviceAccess.Exclusive()));
    return this;
  }

  /** Turns the write cache on for nodes started from now on. */
  IscsiHosts withWriteCache() {
    writeCache = true;
    return this;
  }

  private TargetConfig targets(String node) {
    return certificates == null
        ? PORTAL
        : PORTAL.withInterlink(
            new LinkConfig(
                new Endpoint.Tcp("127.0.0.1", 0),
                certificates.file(node + "-cert.pem"),
                certificates.file(node + "-key.pem"),
                certificates.file("ca-cert.pem")));
  }

  private NodeRequest.Assemble assemble(Optional<FaultyDiskPath> diskPath) {
    String second = diskPath.map(FaultyDiskPath::uri).orElse(disks.get(1).toString());
    return assemble(List.of(disks.get(0).toString(), second), coherent);
  }

  /** Returns the request that assembles the array on a node that opens both disks directly. */
  NodeRequest.Assemble assemble(boolean ordered) {
    return assemble(disks.stream().map(Path::toString).toList(), ordered);
  }

  private static NodeRequest.Assemble assemble(List<String> disks, boolean coherent) {
    return NodeRequest.Assemble.of("vol", disks).withCoherent(coherent);
  }

  Host start(String name) throws Exception {
    return start(name, targets(name));
  }

  Host start(String name, TargetConfig targets) throws Exception {
    var host = new Host(name, this, targets);
    hosts.add(host);
    return host;
  }

  /** Starts the first node, with a target that all initiators may use. */
  Host startWithTarget(Optional<IscsiTargetMultipathMode> mode) throws Exception {
    Host head = start("a");
    head.change(new TargetChangeRequest.Create(TARGET, mode));
    head.change(map());
    head.change(TestInitiators.allowAny(TARGET));
    return head;
  }

  static TargetChangeRequest.Map map() {
    return new TargetChangeRequest.Map(TARGET, "vol");
  }

  @Override
  public void close() throws IOException {
    for (Host host : hosts) {
      host.kill();
    }
    if (disk != null) {
      disk.close();
    }
    zookeeper.close();
  }
}
