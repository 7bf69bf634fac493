package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.StateHome;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper.Access;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper.Options;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests who can use the entries and files of an embedded server. */
@Timeout(TestTimeout.SECONDS)
class EmbeddedAccessTest {
  private static final String ROOT = "/mirrorctl/c";

  @TempDir Path directory;
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();

  @AfterEach
  void close() {
    sessions.close();
  }

  @Test
  void onlyTheEntriesOfANodeNeedThePassword() throws Exception {
    String server = start(Access.USER).connectString();
    create(node(ZooKeeperOptions.of(server, ROOT)), "/a");
    create(sessions.connect(ZooKeeperOptions.of(server, ROOT)), "/b");
    create(sessions.connect(ZooKeeperOptions.of(server, "/shop")), "/order");

    ZooKeeper stranger = stranger(server);

    assertClosed(stranger, ROOT, ROOT + "/a", ROOT + "/b");
    stranger.delete("/shop/order", -1);
    stranger.create("/mirrorctl/other", null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
  }

  @Test
  void openDataOfAnEarlierReleaseBecomesProtected() throws Exception {
    try (var server = EmbeddedZooKeeper.start(Options.in(directory), Access.ANYONE)) {
      ZooKeeperStore store = node(ZooKeeperOptions.of(server.connectString(), ROOT));
      create(store, "/a");
      create(store, "/a/b");
      ZooKeeper stranger = stranger(server.connectString());
      assertThat(stranger.getData(ROOT + "/a/b", false, null)).asString().isEqualTo("kept");
      stranger.close();
      store.close();
      store.closed().join();
    }
    for (Path file : files()) {
      Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwxrwxrwx"));
    }

    String server = start(Access.USER).connectString();
    ZooKeeperStore store = node(ZooKeeperOptions.of(server, ROOT));

    assertThat(store.read("/a/b").join().orElseThrow().data().text()).isEqualTo("kept");
    assertClosed(stranger(server), ROOT, ROOT + "/a", ROOT + "/a/b");
    Awaitility.await().atMost(TestTimeout.AFTER).untilAsserted(this::assertFilesArePrivate);
  }

  private void assertFilesArePrivate() throws IOException {
    for (Path file : files()) {
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(file)))
          .as(file.toString())
          .isEqualTo(Files.isDirectory(file) ? "rwx------" : "rw-------");
    }
  }

  @Test
  void aNodeThatGetsAUserRestrictsTheExistingEntries() throws Exception {
    String server = start(Access.ANYONE).connectString();
    create(node(ZooKeeperOptions.of(server, ROOT)), "/a");
    Path user = Files.writeString(directory.resolve("user"), "name:password");

    ZooKeeperStore store = node(ZooKeeperOptions.of(server, ROOT).withUser(user));

    assertThat(store.read("/a").join()).isPresent();
    assertClosed(stranger(server), ROOT, ROOT + "/a");
  }

  @Tag("slow")
  @Test
  void anotherProcessFindsThePasswordOnlyWhileTheServerRuns() throws Exception {
    String server;
    try (var child = ChildJvm.start(EmbeddedServer.class, List.of(), directory.toString())) {
      server = child.output().readLine();
      create(node(ZooKeeperOptions.of(server, ROOT)), "/a");
      assertClosed(stranger(server), ROOT + "/a");
    }
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> EmbeddedPasswords.find(server).isEmpty());
  }

  @Test
  void aPasswordIsIgnoredWhenAnotherProcessHasTheIdOfItsServer() throws Exception {
    String server = UUID.randomUUID() + ".invalid:2181";
    Path passwords =
        StateHome.ofCurrentUser().orElseThrow().resolve("mirrorctl", ".zookeeper-passwords");
    PrivateFiles.createDirectories(passwords);
    Path file = passwords.resolve(server);
    long pid = ProcessHandle.current().pid();
    String start = EmbeddedPasswords.startOf(pid);
    String earlierProcess = start.replaceFirst(" \\d+", " 0");
    String earlierBoot = start.replaceFirst("\\S+", UUID.randomUUID().toString());
    try {
      Files.writeString(file, pid + "\n" + start + "\nname:password\n");
      assertThat(EmbeddedPasswords.find(server)).contains("name:password");
      for (String other : List.of(earlierProcess, earlierBoot)) {
        Files.writeString(file, pid + "\n" + other + "\nname:password\n");
        assertThat(EmbeddedPasswords.find(server)).isEmpty();
      }
    } finally {
      Files.deleteIfExists(file);
    }
  }

  @Test
  void aServerThatCannotBindItsPortNeverOffersItsPassword() throws Exception {
    EmbeddedZooKeeper owner = start(Access.ANYONE);
    Options samePort = Options.in(directory.resolve("other")).withPort(owner.port());
    CompletableFuture<Void> attempts =
        CompletableFuture.runAsync(() -> {
          for (int i = 0; i < 5; i++) {
            assertThatThrownBy(() -> EmbeddedZooKeeper.start(samePort))
                .hasMessageContaining("cannot listen");
          }
        });

    while (!attempts.isDone()) {
      assertThat(EmbeddedPasswords.find(owner.connectString())).isEmpty();
    }
    attempts.join();
  }

  @Test
  void otherHostsCannotReachAServerByDefault() {
    assertThatThrownBy(() -> EmbeddedZooKeeper.start(Options.in(directory).withHost("0.0.0.0")))
        .isInstanceOf(StoreException.class)
        .hasMessageContaining("loopback");
  }

  private EmbeddedZooKeeper start(Access access) throws StoreException {
    return sessions.closeLater(EmbeddedZooKeeper.start(Options.in(directory), access));
  }

  private List<Path> files() throws IOException {
    try (Stream<Path> files = Files.walk(directory)) {
      return files.toList();
    }
  }

  private ZooKeeperStore node(ZooKeeperOptions options) {
    return sessions.closeLater(
        ZooKeeperStore.connectRestricting(options, sessions.loop("node")).join());
  }

  private ZooKeeper stranger(String server) throws IOException {
    return sessions.closeLater(new ZooKeeper(server, 30_000, _ -> {}));
  }

  private static void create(ZooKeeperStore store, String path) {
    var create = new StoreOp.Create(path, Bytes.utf8("kept"), StoreOp.Lifetime.PERSISTENT);
    assertThat(store.commit(List.of(create)).join()).isInstanceOf(CommitResult.Committed.class);
  }

  private static void assertClosed(ZooKeeper stranger, String... znodes) {
    for (String znode : znodes) {
      assertThatThrownBy(() -> stranger.getData(znode, false, null))
          .isInstanceOf(KeeperException.NoAuthException.class);
      assertThatThrownBy(() -> stranger.setData(znode, new byte[0], -1))
          .isInstanceOf(KeeperException.NoAuthException.class);
    }
  }
}
