package io.mirrorctl.node.daemon.pools;

import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import com.google.common.base.Ticker;
import com.google.common.io.Closer;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.EnsembleConnector;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.process.PoolServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.function.Predicate;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests how nodes find pools, with real pool servers and ZooKeeper. */
@ExtendWith(SuppressLogging.class)
class PoolCatalogTest {
  private static final MemberFileName FILE = new MemberFileName("db", new UUID(1, 2), 3, false);
  private static final MemberFileSize SIZE = MemberFileSize.sparse(4096);

  @TempDir Path root;
  private final Env env = Env.system();
  private final Closer closer = Closer.create();

  @AfterEach
  void close() throws IOException {
    closer.close();
  }

  private PoolCatalog catalog(NodeConfig node, Optional<ClusterMembership> in, PoolConfig... own) {
    var catalog =
        new PoolCatalog(
            node.withVolumes(VolumeConfig.of(own)), in, PoolConnector.of(node.diskTls(), env), env);
    closer.register(catalog::close);
    catalog.start();
    return catalog;
  }

  private PoolCatalog catalog(ClusterConfig node, ClusterMembership in, PoolConfig... own) {
    return catalog(NodeConfig.of(node), Optional.of(in), own);
  }

  private static void await(PoolCatalog catalog, Predicate<List<PoolView>> condition) {
    Awaitility.await().atMost(TestTimeout.AFTER).until(catalog::refresh, condition);
  }

  private static boolean available(List<PoolView> pools, int count) {
    return pools.stream().filter(PoolView::isAvailable).count() == count;
  }

  @Test
  void nothingChangesWhileACopyShowsTheSameUuid() throws IOException {
    PoolConfig first = PoolConfig.ofDirectory("a", Files.createDirectory(root.resolve("a")), env);
    Path copy = Files.createDirectory(root.resolve("b"));
    var second = new PoolConfig("b", first.uuid(), copy.toString());
    PoolCatalog catalog = catalog(NodeConfig.of("h1"), Optional.empty(), second, first);
    await(catalog, pools -> available(pools, 1));
    assertThat(catalog.find(first.uuid()).map(PoolView::label)).contains("h1:a");
    Pool pool = catalog.find("h1:a").orElseThrow().pool();
    pool.create(FILE, SIZE);
    assertThat(catalog.locate(pool.location(FILE)).map(found -> found.pool().label()))
        .contains("h1:a");
    assertThat(catalog.locate(root.resolve(FILE.toString()).toString())).isEmpty();

    PoolMarker.read(root.resolve("a")).orElseThrow().write(copy);
    await(catalog, pools -> pools.stream().allMatch(PoolView::duplicate));
    assertRefused(Reason.DUPLICATE, () -> pool.remove(FILE));
    assertRefused(Reason.DUPLICATE, () -> pool.create(FILE.asTemporary(), SIZE));

    PoolMarker.retire(copy);
    await(catalog, pools -> pools.stream().noneMatch(PoolView::duplicate));
    pool.remove(FILE);
  }

  @Test
  void aNodeHasOnlyTheKindOfPoolThatItCanUse() {
    var directory = VolumeConfig.of(new PoolConfig("a", new UUID(1, 1), "/srv/a"));
    var served = VolumeConfig.of(new PoolConfig("a", new UUID(1, 1), "nbd://127.0.0.1:1"));

    assertThatIllegalArgumentException().isThrownBy(() -> NodeConfig.of("h1").withVolumes(served));
    assertThatIllegalArgumentException()
        .isThrownBy(
            () -> NodeConfig.of(ClusterConfig.of("c", "h1", "127.0.0.1:1")).withVolumes(directory));
  }

  private PoolConfig serve(String name) throws IOException {
    return serve(name, new Endpoint.Unix(root.resolve(name + ".sock")));
  }

  private PoolConfig serve(String name, Endpoint address) throws IOException {
    Path directory = Files.createDirectory(root.resolve(name));
    UUID uuid = PoolMarker.adopt(directory, Optional.of("c"), OptionalDouble.empty(), env).uuid();
    NbdServerConfig nbd = NbdServerConfig.on(address);
    PoolServer server =
        closer.register(
            PoolServer.start(
                new PoolServer.Config(
                    directory, uuid, name, nbd, Optional.empty(), Optional.empty()),
                env));
    return new PoolConfig(
        name,
        uuid,
        new NbdUri(false, server.addresses().getFirst(), "", Optional.empty()).toString());
  }

  private String zooKeeper(String name) throws Exception {
    EmbeddedZooKeeper server =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(root.resolve(name)));
    closer.register(server::close);
    return server.connectString();
  }

  private ClusterMembership join(ClusterConfig config) throws IOException {
    ClusterMembership membership =
        ClusterMembership.join(
            config,
            ClusterMembership.newSelf(config),
            EnsembleConnector.NETWORK,
            env,
            _ -> {},
            () -> false);
    closer.register(membership::kill);
    return membership;
  }

  @Tag("slow")
  @Test
  void theLostPoolOfANodeIsListedUntilTheNodeIsEjected() throws Exception {
    PoolConfig sdb = serve("sdb");
    String zooKeeper = zooKeeper("data");
    var h1 = ClusterConfig.of("c", "h1", zooKeeper);
    var h2 = ClusterConfig.of("c", "h2", zooKeeper);
    ClusterMembership in1 = join(h1);
    ClusterMembership in2 = join(h2);
    catalog(h1, in1, sdb).close();
    in1.leave();
    Awaitility.await().atMost(TestTimeout.AFTER).until(() -> in2.offlineNodes().size() == 1);
    PoolMarker.retire(root.resolve("sdb"));
    PoolCatalog catalog = catalog(h2, in2);
    await(catalog, pools -> pools.size() == 1 && pools.getFirst().failure().isPresent());
    assertThat(catalog.refresh()).hasSize(1);

    var _ = in2.operations().eject("h1", false);
    await(catalog, List::isEmpty);
  }

  @Tag("slow")
  @Test
  void nodesShareTheirPoolsAndKeepThemAfterAReset() throws Exception {
    PoolConfig sdb = serve("sdb");
    String zooKeeper = zooKeeper("before");
    var h1 = ClusterConfig.of("c", "h1", zooKeeper);
    var h2 = ClusterConfig.of("c", "h2", zooKeeper);
    ClusterMembership in1 = join(h1);
    ClusterMembership in2 = join(h2);
    PoolCatalog second = catalog(h2, in2);

    PoolCatalog first = catalog(h1, in1, sdb);
    await(second, pools -> available(pools, 1));
    assertThat(second.isLoaded()).isTrue();
    Pool old = second.find("h1:sdb").orElseThrow().pool();
    old.create(FILE, SIZE);
    assertThat(first.locate(old.location(FILE)).map(PoolCatalog.Location::file)).contains(FILE);

    first.close();
    in1.leave();
    second.close();
    var reset = ClusterConfig.of("c", "h1", zooKeeper("after"));
    PoolCatalog third = catalog(reset, join(reset), sdb);
    await(third, pools -> available(pools, 1));
    third.find(sdb.uuid()).orElseThrow().pool().open(FILE, new DeviceAccess.Exclusive()).close();
    assertRefused(Reason.NOT_OWNER, () -> old.remove(FILE));
  }

  @Test
  void manyImagesDoNotDelayTheDetectionOfAFault() throws IOException {
    PoolConfig pool = PoolConfig.ofDirectory("a", root, env);
    for (int i = 0; i < 2000; i++) {
      Files.createFile(root.resolve(new SnapshotId("db", "s" + i, new UUID(1, i)).imageFileName()));
    }
    // The timer keeps running, but any additional pause between the queries would never end.
    var stopped =
        new Ticker() {
          @Override
          public long read() {
            return 0;
          }
        };
    NodeConfig node = NodeConfig.of("h1").withVolumes(VolumeConfig.of(pool));
    try (var catalog =
        new PoolCatalog(
            node,
            Optional.empty(),
            PoolConnector.of(node.diskTls(), env),
            new Env(stopped, env.wallClock(), env.random(), env.io(), env.timer()))) {
      catalog.start();
      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> available(catalog.pools(), 1));

      PoolMarker.retire(root);

      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> available(catalog.pools(), 0));
    }
  }

  @Test
  void aListingIsFreshButNeedsNoNewConnection() throws IOException {
    Path socket = root.resolve("socket");
    var context =
        new PoolProbe.Context(
            PoolConnector.of(NodeConfig.of("h1").diskTls(), env), Optional::empty, () -> {}, env);
    var probe = new PoolProbe(serve("sdb", new Endpoint.Unix(socket)), Optional.empty(), context);
    closer.register(probe::close);
    Pool pool = new UniquePool(probe.pool(Optional.empty()), probe, "h1:sdb", Optional::empty);
    probe.refresh().join();

    Files.delete(socket);
    Files.createFile(root.resolve("sdb").resolve(FILE.toString()));

    assertThat(pool.status().file(FILE)).isPresent();
    probe.close();
    assertRefused(Reason.UNAVAILABLE, pool::status);
  }
}
