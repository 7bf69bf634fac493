package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.admin.ZooKeeperAdmin;
import org.apache.zookeeper.data.Stat;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests an ensemble whose only server is replaced by another through dynamic reconfiguration. */
@Tag("slow")
class ReplacedServersTest {
  @TempDir Path directory;
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();

  /**
   * A server of the ensemble.
   *
   * @param line the server's line in the ensemble's configuration
   */
  private record Server(int number, int port, String line) {
    static Server plan(int number, String clientHost) throws IOException {
      int port = FreePorts.next();
      return new Server(
          number,
          port,
          "server.%d=127.0.0.1:%d:%d:participant;%s:%d"
              .formatted(number, FreePorts.next(), FreePorts.next(), clientHost, port));
    }

    String connectString() {
      return "127.0.0.1:" + port;
    }
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  private ChildJvm start(Server server, List<Server> ensemble) throws IOException {
    Path home = Files.createDirectories(directory.resolve("server-" + server.number));
    Files.writeString(home.resolve("myid"), Integer.toString(server.number));
    Path members =
        Files.write(home.resolve("members"), ensemble.stream().map(Server::line).toList());
    Path settings =
        Files.write(
            home.resolve("zoo.cfg"),
            List.of(
                "tickTime=500",
                "initLimit=20",
                "syncLimit=5",
                "reconfigEnabled=true",
                "standaloneEnabled=false",
                "skipACL=yes",
                "dataDir=" + home,
                "dynamicConfigFile=" + members));
    return sessions.closeLater(
        ChildJvm.start(
            home.resolve("output"),
            QuorumServer.class,
            List.of("-Xmx96m", "-Dzookeeper.admin.enableServer=false"),
            settings.toString()));
  }

  private static CommitResult commit(ZooKeeperStore store, StoreOp op) {
    return store.commit(List.of(op)).orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
  }

  @Test
  @SuppressWarnings("try") // ZooKeeper declares that close can be interrupted.
  void existingAndLaterSessionsMoveToTheNewServer() throws Exception {
    Server old = Server.plan(1, "127.0.0.1");
    Server replacement = Server.plan(2, "0.0.0.0"); // Servers use this address by default.
    ChildJvm first = start(old, List.of(old));
    var options =
        ZooKeeperOptions.of(old.connectString(), "/followed")
            .withSessionTimeout(Duration.ofSeconds(10));
    ZooKeeperStore store = sessions.connect(options);
    commit(store, new StoreOp.Create("/mine", Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> EnsembleServerTracker.isKnown(old.connectString()));

    start(replacement, List.of(old, replacement));
    try (var administrator =
        new ZooKeeperAdmin(old.connectString(), (int) TestTimeout.AFTER.toMillis(), _ -> {})) {
      await()
          .atMost(TestTimeout.AFTER)
          .ignoreExceptionsInstanceOf(KeeperException.class)
          .until(() -> change(administrator, replacement.line, null));
      await()
          .atMost(TestTimeout.AFTER)
          .until(() ->
              EnsembleServerTracker.currentServers(old.connectString())
                  .contains(replacement.connectString()));
      await()
          .atMost(TestTimeout.AFTER)
          .ignoreExceptionsInstanceOf(KeeperException.class)
          .until(() -> change(administrator, null, "1"));
    }
    await()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            EnsembleServerTracker.currentServers(old.connectString())
                .equals(replacement.connectString()));
    first.kill();

    await()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            store
                .read("/mine")
                .orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS)
                .join()
                .isPresent());
    ZooKeeperStore next = sessions.connect(options);
    assertThat(next.read("/mine").orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join())
        .isPresent();
  }

  @Test
  @SuppressWarnings("try") // ZooKeeper declares that close can be interrupted.
  void aQueryForTheServersIsRetriedAfterALostConnection() throws Exception {
    Server server = Server.plan(1, "127.0.0.1");
    start(server, List.of(server));
    try (var proxy = new TcpProxy(server.connectString());
        var session =
            new ZooKeeper(proxy.connectString(), (int) TestTimeout.AFTER.toMillis(), _ -> {})) {
      await().atMost(TestTimeout.AFTER).until(() -> session.getState().isConnected());
      var options = ZooKeeperOptions.of(proxy.connectString(), "/asked");
      var servers =
          new EnsembleServerTracker(
              proxy.connectString(),
              session,
              options,
              new EnsembleDiagnosis(options, session.getClientConfig()));
      proxy.dropNextResponse();
      servers.watchConfiguration();
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> EnsembleServerTracker.isKnown(proxy.connectString()));
    }
  }

  private static boolean change(ZooKeeperAdmin administrator, String joining, String leaving)
      throws KeeperException, InterruptedException {
    administrator.reconfigure(joining, leaving, null, -1, new Stat());
    return true;
  }
}
