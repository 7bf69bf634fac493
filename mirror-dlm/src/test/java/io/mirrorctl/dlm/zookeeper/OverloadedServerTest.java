package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.server.RequestThrottler;
import org.apache.zookeeper.server.ZooKeeperServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a server that responds with "throttled" to every request that has waited longer than one
 * millisecond.
 */
class OverloadedServerTest {
  private static final int BURST = 200;

  @TempDir Path directory;
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private ZooKeeperStore store;

  @BeforeEach
  void start() throws Exception {
    EmbeddedZooKeeper server =
        sessions.closeLater(EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory)));
    store = sessions.connect(ZooKeeperOptions.of(server.connectString(), "/busy"));
  }

  @AfterEach
  void stop() {
    endOverload();
    sessions.close();
  }

  private static void overload() {
    RequestThrottler.setMaxRequests(1);
    ZooKeeperServer.setThrottledOpWaitTime(1);
  }

  private static void endOverload() {
    ZooKeeperServer.setThrottledOpWaitTime(0);
    RequestThrottler.setMaxRequests(0);
  }

  private static <T> CompletableFuture<T> withTimeout(CompletableFuture<T> request) {
    return request.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS);
  }

  private CompletableFuture<CommitResult> create(String path) {
    return store.commit(
        List.of(new StoreOp.Create(path, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT)));
  }

  @Tag("slow")
  @Test
  void readsAreRetried() {
    assertThat(withTimeout(create("/there")).join()).isInstanceOf(CommitResult.Committed.class);
    overload();
    List<CompletableFuture<Optional<StoreEntry>>> reads = new ArrayList<>();
    for (int i = 0; i < BURST; i++) {
      var _ = create("/n" + i); // These writes make the reads wait.
      reads.add(store.read("/there"));
    }
    for (var read : reads) {
      assertThat(withTimeout(read).join()).isPresent();
    }
  }

  @Test
  void commitsAreReportedAsUnknownUntilTheServerAcceptsThemAgain() throws Exception {
    BlockingQueue<SessionEvent> events = new LinkedBlockingQueue<>();
    store.onSession(events::add);
    overload();
    Map<String, CompletableFuture<CommitResult>> commits = new HashMap<>();
    for (int i = 0; i < BURST; i++) {
      commits.put("/n" + i, create("/n" + i));
    }

    assertThat(events.poll(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .isEqualTo(SessionEvent.SUSPENDED);
    assertThat(events.poll(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .isEqualTo(SessionEvent.RECONNECTED);

    int unknown = 0;
    for (var commit : commits.entrySet()) {
      Throwable failure = withTimeout(commit.getValue()).handle((_, e) -> e).join();
      if (failure == null) {
        assertThat(withTimeout(store.read(commit.getKey())).join()).isPresent();
      } else {
        assertThat(failure).isInstanceOf(OutcomeUnknownException.class);
        unknown++;
      }
    }
    assertThat(unknown).isPositive();
    endOverload();
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> withTimeout(create("/after")).handle((_, e) -> e).join() == null);
  }
}
