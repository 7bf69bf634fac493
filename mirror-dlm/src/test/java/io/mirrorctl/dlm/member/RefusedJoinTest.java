package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests joins that real servers reject or cannot respond to. */
class RefusedJoinTest {
  private static final Duration LONG = Duration.ofMinutes(10);
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(1);

  @TempDir Path directory;
  private EmbeddedZooKeeper.Options data;
  private EmbeddedZooKeeper server;
  private Loop loop;
  private Membership membership;

  @BeforeEach
  void start() throws Exception {
    data = EmbeddedZooKeeper.Options.in(directory.resolve("data")).withPort(FreePorts.next());
    server = EmbeddedZooKeeper.start(data);
    loop = Loop.start("refused", (_, _) -> {});
  }

  @AfterEach
  void stop() {
    if (membership != null) {
      membership.close();
    }
    server.close();
    loop.close();
  }

  private ZooKeeperOptions options(String root) {
    return ZooKeeperOptions.of(server.connectString(), root);
  }

  private CompletableFuture<JoinResult> join(ZooKeeperOptions options, Duration timeout) {
    CoordinationStoreConnector connector =
        session ->
            ZooKeeperStore.connect(options.withSessionTimeout(session), loop)
                .thenApply(Store.class::cast);
    membership =
        Membership.of(
            MemberSettings.of(1),
            MemberPorts.of(loop, Env.system(), connector, new MembershipListener() {}));
    return membership.join(timeout).orTimeout(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
  }

  private ZooKeeperOptions as(String user) throws Exception {
    return options("/owned")
        .withUser(Files.writeString(Files.createTempFile(directory, "user", null), user));
  }

  @Test
  void aUserOtherThanTheOwnerIsRefusedImmediately() throws Exception {
    assertThat(join(as("alice:secret"), LONG).join()).isInstanceOf(JoinResult.Joined.class);
    membership.leave().join();
    JoinResult refused = join(as("mallory:secret"), LONG).join();
    assertThat(refused).isInstanceOf(JoinResult.Fault.class);
    assertThat(refused.text())
        .contains("node 1 cannot join")
        .contains("denies access to znode /owned");
  }

  @Test
  void aForeignRootIsRefusedImmediately() {
    // An entry that a store keeps under its root is not itself a root.
    assertThat(join(options("/ours"), LONG).join()).isInstanceOf(JoinResult.Joined.class);
    membership.leave().join();
    JoinResult refused = join(options("/ours/cluster"), LONG).join();
    assertThat(refused).isInstanceOf(JoinResult.Fault.class);
    assertThat(refused.text()).contains("znode /ours/cluster exists and is not a mirrorctl store");
  }

  @Tag("slow")
  @Test
  void aTimedOutJoinNamesTheUnreachableServersAndTheReason() {
    server.close();
    ZooKeeperOptions shortTimeout = options("/late").withConnectTimeout(Duration.ofMillis(100));
    JoinResult late =
        join(shortTimeout, Duration.ofSeconds(6)).join(); // The machine may stall for 5 s.
    assertThat(late).isInstanceOf(JoinResult.Transient.class);
    assertThat(late.text())
        .contains("node 1 has not joined in 6000 ms")
        .contains(server.connectString() + ": Connection refused");
  }

  @Test
  void aJoinSucceedsIfTheServersStartBeforeItsTimeout() throws Exception {
    ZooKeeperOptions options = options("/in-time").withConnectTimeout(CONNECT_TIMEOUT);
    server.close();
    CompletableFuture<JoinResult> join = join(options, LONG);
    await()
        .atMost(TIMEOUT)
        .until(() -> membership.diagnostics().join().text().contains("Connection refused"));
    assertThat(join).isNotDone();
    server = EmbeddedZooKeeper.start(data);
    assertThat(join.join()).isInstanceOf(JoinResult.Joined.class);
  }
}
