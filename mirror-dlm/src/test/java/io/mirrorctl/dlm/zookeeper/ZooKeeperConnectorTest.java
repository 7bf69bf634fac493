package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.Quotas;
import org.apache.zookeeper.StatsTrack;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

class ZooKeeperConnectorTest {
  private static final AtomicInteger ROOTS = new AtomicInteger();
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(2);
  private static EmbeddedZooKeeper server;

  @TempDir Path files;
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private final String root = "/connecting-" + ROOTS.incrementAndGet();

  @BeforeAll
  static void start(@TempDir Path directory) throws Exception {
    server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  private ZooKeeperOptions options() {
    return ZooKeeperOptions.of(server.connectString(), root).withConnectTimeout(TestTimeout.AFTER);
  }

  private String refusal(Kind kind, ZooKeeperOptions options) {
    CompletableFuture<Throwable> failure =
        ZooKeeperStore.connect(options, sessions.loop("refused")).handle((_, e) -> e);
    Throwable cause = failure.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
    assertThat(cause).isInstanceOf(StoreException.class);
    assertThat(((StoreException) cause).kind()).isEqualTo(kind);
    return cause.getMessage();
  }

  private void create(ZooKeeper foreign, String znode, String data) throws Exception {
    foreign.create(
        znode,
        data.getBytes(StandardCharsets.UTF_8),
        ZooDefs.Ids.OPEN_ACL_UNSAFE,
        CreateMode.PERSISTENT);
  }

  private ZooKeeper foreign() {
    return sessions.connect(ZooKeeperOptions.of(server.connectString(), "/foreign")).session();
  }

  private Path user(String line) throws Exception {
    return Files.writeString(Files.createTempFile(files, "user", null), line);
  }

  private static CommitResult commit(ZooKeeperStore store, StoreOp... ops) {
    return store.commit(List.of(ops)).orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
  }

  private static StoreOp.Create entry(String path) {
    return new StoreOp.Create(path, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT);
  }

  @Test
  void allAddressesOfANameAreTried() throws Exception {
    var config = ZooKeeperConnector.config(ZooKeeperOptions.of("ensemble:2181", "/root"));
    assertThat(config.isShuffleDnsResponseEnabled()).isTrue();
  }

  @Test
  void serversThatCannotBeReachedAreNamedWithTheirReason() {
    assertThat(
            refusal(
                Kind.UNREACHABLE,
                ZooKeeperOptions.of("127.0.0.1:1,no-such-host.invalid:2181", root)
                    .withConnectTimeout(CONNECT_TIMEOUT)))
        .contains("cannot be reached after 2000 ms")
        .contains("127.0.0.1:1: Connection refused")
        .contains("no-such-host.invalid:2181: unknown host");
  }

  @Tag("slow")
  @Test
  void aServerThatAcceptsConnectionsButNeverRespondsIsNamed() throws Exception {
    try (var silent = new ServerSocket(0)) {
      String address = "127.0.0.1:" + silent.getLocalPort();
      assertThat(
              refusal(
                  Kind.UNREACHABLE,
                  ZooKeeperOptions.of(address, root).withConnectTimeout(CONNECT_TIMEOUT)))
          .contains(address + ": no answer");
    }
  }

  @Test
  void theRootIsCreatedWithItsAncestors() {
    ZooKeeperStore store =
        sessions.connect(ZooKeeperOptions.of(server.connectString(), root + "/deep/down"));
    assertThat(commit(store, entry("/n"))).isInstanceOf(CommitResult.Committed.class);
  }

  @Test
  void theAncestorsOfAPreparedZnodeMayBeInaccessible() throws Exception {
    ZooKeeper administrator = foreign();
    create(administrator, root, "");
    create(administrator, root + "/ours", "");
    administrator.setACL(root, ZooDefs.Ids.READ_ACL_UNSAFE, -1);

    sessions.connect(ZooKeeperOptions.of(server.connectString(), root + "/ours/cluster"));
    assertThat(
            refusal(
                Kind.USER_REFUSED,
                ZooKeeperOptions.of(server.connectString(), root + "/mine/cluster")))
        .contains("znode " + root + "/mine is missing")
        .contains("not allowed to create it");
  }

  @Test
  void manyClientsMayCreateTheRootConcurrently() {
    List<CompletableFuture<ZooKeeperStore>> stores = new ArrayList<>();
    for (int i = 0; i < 8; i++) {
      var deep = ZooKeeperOptions.of(server.connectString(), root + "/of/all");
      stores.add(ZooKeeperStore.connect(deep, sessions.loop("one of many")));
    }
    for (var store : stores) {
      sessions.closeLater(store.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join());
    }
  }

  @Tag("slow")
  @Test
  void twoRootsOfOneEnsembleAreIndependent() {
    ZooKeeperStore one = sessions.connect(options());
    ZooKeeperStore two =
        sessions.connect(ZooKeeperOptions.of(server.connectString(), root + "-two"));
    commit(one, entry("/n"));
    assertThat(two.children("/").join()).isEmpty();
  }

  @Test
  void aForeignRootIsLeftUnchanged() throws Exception {
    ZooKeeper foreign = foreign();
    create(foreign, root, "somebody's settings");
    assertThat(refusal(Kind.FOREIGN_ROOT, options()))
        .contains(root)
        .contains("not a mirrorctl store")
        .contains("somebody's settings");
    create(foreign, root + "-full", "");
    create(foreign, root + "-full/child", "");
    assertThat(
            refusal(Kind.FOREIGN_ROOT, ZooKeeperOptions.of(server.connectString(), root + "-full")))
        .contains("not a mirrorctl store");
    assertThat(foreign.getData(root + "-full", false, null)).isEmpty();
  }

  @Test
  void aRootWithNullDataAndChildrenIsLeftAlone() throws Exception {
    ZooKeeper foreign = foreign();
    foreign.create(root, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    create(foreign, root + "/child", "");

    assertThat(refusal(Kind.FOREIGN_ROOT, options())).contains("not a mirrorctl store");
  }

  @Test
  void aRootOfAnotherFormatIsLeftAlone() throws Exception {
    create(foreign(), root, "mirrorctl store 2\n");
    assertThat(refusal(Kind.OTHER_FORMAT, options()))
        .contains("\"mirrorctl store 2\"")
        .contains("supports only \"mirrorctl store 1\"");
  }

  @Test
  void anEmptyZnodeThatWasPreparedBecomesTheRoot() throws Exception {
    create(foreign(), root, "");
    ZooKeeperStore store = sessions.connect(options());
    assertThat(commit(store, entry("/n"))).isInstanceOf(CommitResult.Committed.class);
    sessions.connect(options());
  }

  @Test
  void invalidOptionsAreRejectedImmediately() {
    for (String servers : List.of("", "host", "host:1/path", "host:1,", "a b:1")) {
      assertThatThrownBy(() -> ZooKeeperOptions.of(servers, root))
          .isInstanceOf(IllegalArgumentException.class)
          .hasMessageContaining("host:port");
    }
    for (String path : List.of("/", "", "root", "/root/", "/zookeeper/mine", "/a//b")) {
      assertThatThrownBy(() -> ZooKeeperOptions.of("host:1", path))
          .isInstanceOf(IllegalArgumentException.class);
    }
    assertThatThrownBy(() -> options().withSessionTimeout(Duration.ZERO))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("session timeout of 0 ms");
  }

  @Test
  void aUserOwnsAllZnodesAndOtherClientsAreDenied() throws Exception {
    Path alice = user("alice:one secret\n");
    ZooKeeperStore store = sessions.connect(options().withUser(alice));
    commit(
        store, entry("/n"), new StoreOp.Create("/mine", Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    for (String znode : List.of(root, root + "/n", root + "/mine")) {
      List<ACL> owners = store.session().getACL(znode, null);
      assertThat(owners)
          .singleElement()
          .matches(acl -> acl.getId().getScheme().equals("digest"))
          .matches(acl -> acl.getId().getId().startsWith("alice:"))
          .matches(acl -> acl.getPerms() == ZooDefs.Perms.ALL);
    }
    sessions.connect(options().withUser(alice));
    Path mallory = user("mallory:other");
    assertThat(refusal(Kind.USER_REFUSED, options().withUser(mallory)))
        .contains("denies access to znode " + root)
        .contains(mallory.toString());
    assertThat(refusal(Kind.USER_REFUSED, options().withUser(user("alice:wrong"))))
        .contains("denies access to znode");
    assertThat(refusal(Kind.USER_REFUSED, options()))
        .contains("denies access to znode")
        .contains("without a user");
  }

  @Test
  void aUserReconnectsAfterALostConnection() throws Exception {
    TcpProxy proxy = sessions.closeLater(new TcpProxy(server.connectString()));
    ZooKeeperStore store =
        sessions.connect(
            ZooKeeperOptions.of(proxy.connectString(), root).withUser(user("alice:secret")));
    commit(store, entry("/n"));
    proxy.dropNextResponse();
    assertThat(store.read("/n").orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join())
        .isPresent();
    assertThat(commit(store, new StoreOp.Delete("/n", 0)))
        .isInstanceOf(CommitResult.Committed.class);
  }

  @Test
  void aUserFileThatCannotBeUsedIsNamed() throws Exception {
    Path absent = files.resolve("absent");
    assertThat(refusal(Kind.FILE_UNUSABLE, options().withUser(absent))).contains(absent.toString());
    for (String line : List.of("", "alice", ":secret", "alice:", "alice:a\nbob")) {
      Path file = user(line);
      assertThat(refusal(Kind.FILE_UNUSABLE, options().withUser(file)))
          .contains(file.toString())
          .contains("name:password");
    }
  }

  @Tag("slow")
  @Test
  void aServerThatRequiresAuthenticationIsReported(@TempDir Path data) throws Exception {
    try (var strict =
        StandaloneServer.open(
            data, List.of("enforce.auth.enabled=true", "enforce.auth.schemes=digest"))) {
      var options =
          ZooKeeperOptions.of(strict.connectString(), root).withConnectTimeout(TestTimeout.AFTER);
      sessions.connect(options.withUser(user("alice:secret"))).close();
      assertThat(refusal(Kind.USER_REFUSED, options))
          .contains("refused to open a session for a client without a user");
    }
  }

  @Tag("slow")
  @Test
  void aRejectionIsReportedWithTheServersMessage(@TempDir Path data) throws Exception {
    try (var strict = StandaloneServer.open(data, List.of("enforceQuota=true"))) {
      ZooKeeperStore store =
          sessions.connect(ZooKeeperOptions.of(strict.connectString(), "/tenant/cluster"));
      var quota = new StatsTrack();
      quota.setCountHardLimit(3);
      create(store.session(), Quotas.quotaPath("/tenant"), "");
      create(store.session(), Quotas.limitPath("/tenant"), quota.toString());
      create(store.session(), Quotas.statPath("/tenant"), new StatsTrack().toString());
      commit(store, entry("/n"));

      assertThatThrownBy(() -> commit(store, entry("/more")))
          .hasMessageContaining(
              "commit on /more below /tenant/cluster failed: ZooKeeper says \"Quota has exceeded\"");
      store.close();
      store.closed().join();
    }
  }

  @Test
  @EnabledIfSystemProperty(named = "zookeeper.old.jars", matches = ".+")
  void serversThatAreTooOldAreRefusedByName(@TempDir Path data) {
    try (var old = StandaloneServer.of(Path.of(System.getProperty("zookeeper.old.jars")), data)) {
      var options = ZooKeeperOptions.of(old.connectString(), root);
      assertThat(refusal(Kind.TOO_OLD, options.withConnectTimeout(TestTimeout.AFTER)))
          .contains("ZooKeeper is too old, 3.6 or later is required")
          .containsPattern(old.connectString() + ": up and serving now \\(version 3\\.[0-5]\\.");
    }
  }

  @Test
  void theSessionTimeoutIsWhatTheServersGrant() {
    ZooKeeperStore store = sessions.connect(options().withSessionTimeout(Duration.ofSeconds(1)));
    assertThat(store.sessionTimeout()).isEqualTo(Duration.ofSeconds(4));
  }

  @Test
  void aConnectionThatIsNoLongerWantedIsClosedAgain() {
    TcpProxy proxy = sessions.closeLater(new TcpProxy(server.connectString()));
    CompletableFuture<ZooKeeperStore> unwanted =
        ZooKeeperStore.connect(
            ZooKeeperOptions.of(proxy.connectString(), root), sessions.loop("unwanted"));
    unwanted.cancel(false);
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> proxy.connections() > 0 && !proxy.hasConnections());
  }
}
