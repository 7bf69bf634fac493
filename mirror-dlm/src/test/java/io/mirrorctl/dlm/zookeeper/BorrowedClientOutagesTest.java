package io.mirrorctl.dlm.zookeeper;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.LockHandle;
import io.mirrorctl.dlm.Locks;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeoutException;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.ZooKeeper;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the settings of a borrowed client that matter only once a session timeout has passed. */
@Tag("nightly")
class BorrowedClientOutagesTest {
  @TempDir Path directory;
  private final ZooKeeperTestSessions resources = new ZooKeeperTestSessions();

  @AfterEach
  void stop() {
    resources.close();
  }

  @Test
  void aReadOnlyConnectionHoldsNoLocks() throws Exception {
    List<String> ensemble =
        List.of(
            address(1),
            address(2),
            "initLimit=20",
            "syncLimit=10",
            "localSessionsEnabled=true", // A read-only server accepts no other sessions.
            "localSessionsUpgradingEnabled=true");
    StandaloneServer first = server(1, ensemble);
    StandaloneServer second = server(2, ensemble);
    CuratorFramework curator = client(first.connectString(), Duration.ofSeconds(10));
    awaitState(curator, ZooKeeper.States.CONNECTED);
    try (Locks locks = Locks.using(curator, "/shop")) {
      LockHandle held = locks.acquire("x", EX, TestTimeout.AFTER);

      second.close();
      awaitState(curator, ZooKeeper.States.CONNECTEDREADONLY);

      assertThat(held.whenLost()).succeedsWithin(TestTimeout.AFTER);
      held.close();
      assertThatThrownBy(() -> locks.acquire("y", EX, Duration.ZERO))
          .isInstanceOf(TimeoutException.class);
      assertThatThrownBy(() -> Locks.using(curator, "/shop")).isInstanceOf(IOException.class);

      server(2, ensemble);

      try (LockHandle again = locks.acquire("x", EX, TestTimeout.AFTER)) {
        assertThat(again.fencingToken()).isGreaterThan(held.fencingToken());
      }
    }
  }

  @Test
  void openingOutlastsTheLongSessionOfADeadProcess() throws Exception {
    Duration session = Duration.ofSeconds(100);
    EmbeddedZooKeeper server =
        resources.closeLater(
            EmbeddedZooKeeper.start(
                EmbeddedZooKeeper.Options.in(directory).withTick(session.dividedBy(20))));
    TcpProxy proxy = resources.closeLater(new TcpProxy(server.connectString()));
    CuratorFramework dying = client(proxy.connectString(), session);
    Locks dead = Locks.using(dying, "/shop");
    dead.acquire("x", EX, TestTimeout.AFTER);
    proxy.cut();
    dying.close();
    dead.close();

    try (Locks locks = Locks.using(client(server.connectString(), session), "/shop");
        LockHandle held = locks.acquire("x", EX, TestTimeout.AFTER)) {
      assertThat(held.isValueValid()).isFalse();
    }
  }

  private static String address(int server) {
    return "server.%d=127.0.0.1:%d:%d".formatted(server, FreePorts.next(), FreePorts.next());
  }

  private StandaloneServer server(int number, List<String> ensemble) throws IOException {
    Path home = Files.createDirectories(directory.resolve("server-" + number));
    Files.writeString(home.resolve("myid"), Integer.toString(number));
    return resources.closeLater(
        StandaloneServer.open(home, ensemble, List.of("-Dreadonlymode.enabled=true")));
  }

  private CuratorFramework client(String servers, Duration sessionTimeout) {
    CuratorFramework client =
        CuratorFrameworkFactory.builder()
            .connectString(servers)
            .ensembleTracker(false)
            .sessionTimeoutMs((int) sessionTimeout.toMillis())
            .canBeReadOnly(true)
            .retryPolicy(new RetryOneTime(100))
            .build();
    client.start();
    return resources.closeLater(client);
  }

  private static void awaitState(CuratorFramework curator, ZooKeeper.States state) {
    await().until(() -> curator.getZookeeperClient().getZooKeeper().getState() == state);
  }
}
