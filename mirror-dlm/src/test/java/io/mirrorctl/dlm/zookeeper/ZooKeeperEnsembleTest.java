package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the store behavior that requires several servers. */
@Tag("slow")
class ZooKeeperEnsembleTest {
  private static final AtomicInteger ROOTS = new AtomicInteger();
  private static final Duration SESSION = Duration.ofSeconds(10);
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static ZooKeeperEnsemble ensemble;

  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private final String root = "/ensemble-" + ROOTS.incrementAndGet();

  @BeforeAll
  static void start(@TempDir Path directory) {
    ensemble = ZooKeeperEnsemble.start(directory);
  }

  @AfterAll
  static void stop() {
    ensemble.close();
  }

  @BeforeEach
  void awaitAllServers() {
    ensemble.awaitAll();
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  private ZooKeeperStore connect(String servers) {
    return connect(servers, SESSION);
  }

  private ZooKeeperStore connect(String servers, Duration session) {
    return sessions.connect(
        ZooKeeperOptions.of(servers, root).withSessionTimeout(session).withConnectTimeout(TIMEOUT));
  }

  private static <T> T resultOf(CompletableFuture<T> future) {
    return future.orTimeout(TIMEOUT.toSeconds(), TimeUnit.SECONDS).join();
  }

  private static Throwable failure(CompletableFuture<?> future) {
    CompletableFuture<Throwable> failure = future.handle((_, e) -> e);
    return resultOf(failure);
  }

  private static StoreOp.Create create(String path) {
    return new StoreOp.Create(path, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT);
  }

  private static void assertCommits(ZooKeeperStore store, StoreOp... ops) {
    assertThat(resultOf(store.commit(List.of(ops)))).isInstanceOf(CommitResult.Committed.class);
  }

  private static List<SessionEvent> events(ZooKeeperStore store) {
    var events = new CopyOnWriteArrayList<SessionEvent>();
    store.onSession(events::add);
    return events;
  }

  @Test
  void eventsAndResponsesStayOrderedAcrossServers() {
    ZooKeeperStore writer = connect(ensemble.connectString(ensemble.leader()));
    ZooKeeperStore reader = connect(ensemble.connectString(ensemble.follower()));
    assertCommits(writer, create("/n"));
    var changes = new CopyOnWriteArrayList<StoreChangeEvent>();
    resultOf(reader.commit(List.of(new StoreOp.Check("/n", 0))));
    resultOf(reader.watch("/n", WatchDepth.ENTRY, changes::add));
    var late = new CopyOnWriteArrayList<String>();
    var reads = new CopyOnWriteArrayList<CompletableFuture<?>>();
    for (int i = 0; i < 100; i++) {
      var _ = writer.commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, i)));
      reads.add(
          reader
              .read("/n")
              .thenAccept(entry -> {
                int version = entry.orElseThrow().version();
                if (version > changes.size()) {
                  late.add("version %d after %d changes".formatted(version, changes.size()));
                }
              }));
    }
    reads.forEach(ZooKeeperEnsembleTest::resultOf);
    assertThat(late).isEmpty();
  }

  @Test
  void aSessionSurvivesTheDeathOfTheLeader() {
    ZooKeeperStore store = connect(ensemble.connectString(), TIMEOUT);
    List<SessionEvent> events = events(store);
    assertCommits(
        store, new StoreOp.Create("/mine", Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL), create("/n"));
    int leader = ensemble.leader();
    ensemble.kill(leader);
    try {
      var version = new AtomicInteger();
      await()
          .atMost(TIMEOUT)
          .until(() -> {
            var entry = resultOf(store.read("/n")).orElseThrow();
            version.set(entry.version());
            CommitResult result =
                store
                    .commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, version.get())))
                    .exceptionally(_ -> null)
                    .get(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
            return result instanceof CommitResult.Committed && ensemble.leader() != leader;
          });
      assertThat(events).doesNotContain(SessionEvent.LOST);
      assertThat(resultOf(store.read("/mine")).orElseThrow().session())
          .isEqualTo(store.sessionId());
    } finally {
      ensemble.start(leader);
    }
  }

  @Test
  void aCommitStuckInAPausedServerIsNotAppliedAfterReconnecting() {
    int follower = ensemble.follower();
    int other = 3 - follower - ensemble.leader();
    ZooKeeperStore watcher = connect(ensemble.connectString(ensemble.leader()));
    TcpProxy proxy = sessions.closeLater(new TcpProxy(ensemble.connectString(follower)));
    ZooKeeperStore store = connect(proxy.connectString() + "," + ensemble.connectString(other));
    while (!proxy.hasConnections()) {
      store.close();
      store = connect(proxy.connectString() + "," + ensemble.connectString(other));
    }
    assertCommits(watcher, create("/n"));
    List<SessionEvent> events = events(store);
    ensemble.pause(follower);
    try {
      CompletableFuture<CommitResult> stuck =
          store.commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, 0)));
      proxy.cut();
      assertThat(failure(stuck)).isInstanceOf(OutcomeUnknownException.class);
      await().atMost(TIMEOUT).until(() -> events.contains(SessionEvent.RECONNECTED));
      assertThat(resultOf(store.read("/n")).orElseThrow().version()).isZero();
    } finally {
      ensemble.resume(follower);
    }
    ensemble.awaitServing(follower);
    assertCommits(watcher, new StoreOp.Check("/n", 0));
    ZooKeeperStore late = connect(ensemble.connectString(follower));
    assertCommits(late, new StoreOp.Check("/n", 0));
  }

  @Test
  void connectingWithoutAQuorumFailsWithTheReason() {
    int first = ensemble.leader();
    int second = ensemble.follower();
    int alone = 3 - first - second;
    ensemble.kill(first);
    ensemble.kill(second);
    try {
      var options =
          ZooKeeperOptions.of(ensemble.connectString(), root)
              .withConnectTimeout(Duration.ofSeconds(6));
      Throwable failure =
          await() // The remaining server needs some time to notice and to respond.
              .until(
                  () -> failure(ZooKeeperStore.connect(options, sessions.loop("no quorum"))),
                  found -> found.getMessage().contains("not serving clients"));
      assertThat(((StoreException) failure).kind()).isEqualTo(Kind.NO_QUORUM);
      assertThat(failure)
          .hasMessageContaining("has no quorum")
          .hasMessageContaining("1 of 3 servers are up")
          .hasMessageContaining(ensemble.connectString(alone) + ": up, but not serving clients")
          .hasMessageContaining(ensemble.connectString(first) + ": Connection refused");
    } finally {
      ensemble.start(first);
      ensemble.start(second);
    }
  }

  @Test
  void serverProcessesCanBePausedAndResumed() {
    int follower = ensemble.follower();
    ZooKeeperStore store = connect(ensemble.connectString(follower));
    List<SessionEvent> events = events(store);
    ensemble.pause(follower);
    await().atMost(TIMEOUT).until(() -> events.contains(SessionEvent.SUSPENDED));
    ensemble.resume(follower);
    await().atMost(TIMEOUT).until(() -> events.size() > 1);
    assertThat(events).startsWith(SessionEvent.SUSPENDED);
  }
}
