package io.mirrorctl.dlm.zookeeper;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.architecture.Rule;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.zookeeper.data.Stat;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that known pitfalls of ZooKeeper and Curator are avoided. Each test name begins with the
 * pitfall's number.
 *
 * <ul>
 *   <li>Z1: a client mistakes a znode of its previous session for its own (CURATOR-604). A store
 *       uses a single session, and each entry names its session.
 *   <li>Z2: after a long pause, two clients believe that they hold a lock. The lease, and a check
 *       of the member entry in each commit, prevent harm; see {@code LockSimulationTest}.
 *   <li>Z3: a disconnected client continues as if it held its lock. Commits fail immediately and
 *       are not sent later.
 *   <li>Z4: Curator reports {@code LOST} late. The lease uses its own clocks; see {@code
 *       LeaseTest}.
 *   <li>Z5: the response to a release is lost, and the lock is never freed. Entries are read again.
 *   <li>Z6: reconnections leave znodes behind, and container parents vanish. Neither sequential nor
 *       container znodes are used.
 *   <li>Z7: a client does not know which znode it created, because the response was lost. Callers
 *       choose the names.
 *   <li>Z8: every change wakes all clients. Each watch covers only one entry.
 *   <li>Z9: reads may be stale, even after {@code sync}. Commits check the versions that were read.
 *   <li>Z10: a blocking callback ends the session. Callbacks run on a separate loop.
 *   <li>Z11: a short interruption is mistaken for a lost session. The two are reported as different
 *       events.
 *   <li>Z12: Curator's recipes fail when connections fail. No recipe is used.
 * </ul>
 */
@Tag("slow")
class ZooKeeperPitfallsTest {
  private static final AtomicInteger ROOTS = new AtomicInteger();
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static EmbeddedZooKeeper server;

  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private final String root = "/pitfalls/" + ROOTS.incrementAndGet();
  private final TcpProxy proxy = sessions.closeLater(new TcpProxy(server.connectString()));
  private final ZooKeeperStore store = connect(proxy.connectString(), sessions.loop("store"));
  private final ZooKeeperStore other = connect(server.connectString(), sessions.loop("other"));
  private final List<SessionEvent> events = new CopyOnWriteArrayList<>();

  {
    store.onSession(events::add);
  }

  @BeforeAll
  static void start(@TempDir Path directory) throws Exception {
    server =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory).withTick(Duration.ofSeconds(1)));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  private ZooKeeperStore connect(String servers, Loop loop) {
    return connect(servers, loop, Duration.ofSeconds(15));
  }

  private ZooKeeperStore connect(String servers, Loop loop, Duration session) {
    return sessions.connect(ZooKeeperOptions.of(servers, root).withSessionTimeout(session), loop);
  }

  private static <T> T resultOf(CompletableFuture<T> future) {
    return future.orTimeout(TIMEOUT.toSeconds(), TimeUnit.SECONDS).join();
  }

  private static Throwable failure(CompletableFuture<?> future) {
    CompletableFuture<Throwable> failure = future.handle((_, e) -> e);
    return resultOf(failure);
  }

  private static void assertCommits(ZooKeeperStore store, StoreOp... ops) {
    assertThat(resultOf(store.commit(List.of(ops)))).isInstanceOf(CommitResult.Committed.class);
  }

  private static StoreOp.Create create(String path, StoreOp.Lifetime lifetime) {
    return new StoreOp.Create(path, Bytes.EMPTY, lifetime);
  }

  private void awaitEvent(SessionEvent event) {
    await().atMost(TIMEOUT).until(() -> events.contains(event));
  }

  private void cutUntilSuspended() {
    proxy.cut();
    awaitEvent(SessionEvent.SUSPENDED);
  }

  /** R12. */
  @Test
  void z1RequestsAndEntriesOfALostSessionDoNotCarryOverToTheNext() {
    assertCommits(
        store,
        create("/mine", StoreOp.Lifetime.EPHEMERAL),
        create("/n", StoreOp.Lifetime.PERSISTENT));
    cutUntilSuspended();
    var waiting = store.read("/n");
    assertThat(failure(store.commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, 0)))))
        .isInstanceOf(OutcomeUnknownException.class);
    ZooKeeperTestSessions.expire(store, server.connectString());
    proxy.restore();
    awaitEvent(SessionEvent.LOST);
    assertThat(failure(waiting)).isInstanceOf(SessionLostException.class);
    assertThat(failure(store.commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, 0)))))
        .isInstanceOf(SessionLostException.class);
    ZooKeeperStore again = connect(proxy.connectString(), sessions.loop("again"));
    assertThat(again.sessionId()).isNotEqualTo(store.sessionId());
    assertCommits(again, new StoreOp.Check("/n", 0));
    assertThat(resultOf(again.read("/mine"))).isEmpty();
    assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.LOST);
  }

  @Test
  void z1ALeftoverEphemeralEntryIdentifiesItsOriginalSession() {
    assertCommits(store, create("/mine", StoreOp.Lifetime.EPHEMERAL));
    proxy.cut();
    ZooKeeperStore again = connect(server.connectString(), sessions.loop("again"));
    resultOf(again.commit(List.of(new StoreOp.Check("/mine", 0))));
    assertThat(resultOf(again.read("/mine")).orElseThrow().session())
        .isEqualTo(store.sessionId())
        .isNotEqualTo(again.sessionId());
  }

  @Test
  void z3ACommitWhileSuspendedFailsImmediatelyAndIsNotSentLater() {
    assertCommits(store, create("/n", StoreOp.Lifetime.PERSISTENT));
    cutUntilSuspended();
    for (int i = 0; i < 10; i++) {
      assertThat(failure(store.commit(List.of(new StoreOp.Put("/n", Bytes.EMPTY, 0)))))
          .isInstanceOf(OutcomeUnknownException.class);
    }
    proxy.restore();
    awaitEvent(SessionEvent.RECONNECTED);
    assertCommits(store, new StoreOp.Check("/n", 0));
  }

  @Test
  void z5AReadRevealsTheOutcomeOfADeleteWithALostResponse() {
    for (boolean done : List.of(true, false)) {
      events.clear();
      assertCommits(store, create("/held", StoreOp.Lifetime.EPHEMERAL));
      if (done) {
        proxy.dropNextResponse();
      } else {
        proxy.dropNextRequest();
      }
      assertThat(failure(store.commit(List.of(new StoreOp.Delete("/held", 0)))))
          .isInstanceOf(OutcomeUnknownException.class);
      awaitEvent(SessionEvent.RECONNECTED);
      assertThat(resultOf(store.read("/held")).isEmpty()).isEqualTo(done);
    }
    assertCommits(store, new StoreOp.Delete("/held", 0));
  }

  @Test
  void z6ReconnectionsLeaveNoZnodesAndParentsDoNotVanish() throws Exception {
    int before = store.session().getAllChildrenNumber(root);
    for (int i = 0; i < 5; i++) {
      events.clear();
      cutUntilSuspended();
      proxy.restore();
      awaitEvent(SessionEvent.RECONNECTED);
    }
    assertThat(store.session().getAllChildrenNumber(root)).isEqualTo(before);
    // Container and ephemeral znodes have an owner.
    for (String znode : List.of("/pitfalls", root)) {
      Stat stat = store.session().exists(znode, false);
      assertThat(stat.getEphemeralOwner()).as(znode).isZero();
    }
  }

  @Test
  void z7AClientRecognizesItsOwnEntryAfterALostResponse() {
    proxy.dropNextResponse();
    assertThat(failure(store.commit(List.of(create("/mine", StoreOp.Lifetime.EPHEMERAL)))))
        .isInstanceOf(OutcomeUnknownException.class);
    awaitEvent(SessionEvent.RECONNECTED);
    assertThat(resultOf(store.read("/mine")).orElseThrow().session()).isEqualTo(store.sessionId());
  }

  @Test
  void z8AChangeNotifiesOnlyTheWatchersOfItsEntry() {
    List<ZooKeeperStore> waiters = new ArrayList<>();
    for (int i = 0; i < 5; i++) {
      ZooKeeperStore waiter = connect(server.connectString(), sessions.loop("waiter"));
      assertCommits(waiter, create("/n" + i, StoreOp.Lifetime.PERSISTENT));
      resultOf(waiter.watch("/n" + i, WatchDepth.ENTRY, _ -> {}));
      waiters.add(waiter);
    }
    assertCommits(store, new StoreOp.Put("/n3", Bytes.EMPTY, 0));
    for (int i = 0; i < 5; i++) {
      resultOf(waiters.get(i).commit(List.of(new StoreOp.Check("/n3", 0))));
      assertThat(waiters.get(i).counts().changes()).isEqualTo(i == 3 ? 1 : 0);
    }
  }

  @Test
  void z9ACommitBasedOnAStaleReadIsRejected() {
    assertCommits(store, create("/n", StoreOp.Lifetime.PERSISTENT));
    for (int i = 0; i < 50; i++) {
      int version = resultOf(store.read("/n")).orElseThrow().version();
      assertCommits(other, new StoreOp.Put("/n", Bytes.EMPTY, version));
      assertThat(resultOf(store.commit(List.of(new StoreOp.Check("/n", version)))))
          .isEqualTo(new CommitResult.Refused(0, CommitResult.Reason.OTHER_VERSION));
    }
  }

  @Test
  void z9AReconnectionIsReportedAfterABarrierCommit() {
    assertCommits(store, create("/n", StoreOp.Lifetime.PERSISTENT));
    long before = order(other);
    assertThat(order(other)).isEqualTo(before + 1);
    cutUntilSuspended();
    proxy.restore();
    awaitEvent(SessionEvent.RECONNECTED);
    assertThat(order(other)).isEqualTo(before + 3);
  }

  private static long order(ZooKeeperStore store) {
    CommitResult result = resultOf(store.commit(List.of(new StoreOp.Check("/n", 0))));
    return ((CommitResult.Committed) result).order();
  }

  @Test
  void z10ABlockedCallbackDoesNotEndTheSession() throws InterruptedException {
    Loop loop = sessions.loop("blocked");
    // The session must also survive a machine that stalls for 5 s.
    ZooKeeperStore blocks = connect(server.connectString(), loop, Duration.ofSeconds(14));
    blocks.onSession(events::add);
    assertCommits(
        blocks,
        create("/n", StoreOp.Lifetime.PERSISTENT),
        create("/mine", StoreOp.Lifetime.EPHEMERAL));
    var blocked = new CountDownLatch(1);
    var free = new CountDownLatch(1);
    resultOf(
        blocks.watch(
            "/n",
            WatchDepth.ENTRY,
            _ -> {
              blocked.countDown();
              awaitQuietly(free);
            }));
    assertCommits(other, new StoreOp.Put("/n", Bytes.EMPTY, 0));
    assertThat(blocked.await(TIMEOUT.toSeconds(), TimeUnit.SECONDS)).isTrue();
    var gone = new CopyOnWriteArrayList<StoreChangeEvent>();
    resultOf(other.watch("/mine", WatchDepth.ENTRY, gone::add));
    boolean ended = free.await(blocks.sessionTimeout().toSeconds() + 2, TimeUnit.SECONDS);
    free.countDown();
    assertThat(ended).isFalse();
    assertCommits(blocks, new StoreOp.Check("/mine", 0));
    assertThat(gone).isEmpty();
    assertThat(events).isEmpty();
  }

  private static void awaitQuietly(CountDownLatch latch) {
    try {
      latch.await();
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  @Test
  void z11ABriefDisconnectionSuspendsTheSessionWithoutEndingIt() {
    assertCommits(store, create("/mine", StoreOp.Lifetime.EPHEMERAL));
    for (int i = 0; i < 3; i++) {
      events.clear();
      cutUntilSuspended();
      proxy.restore();
      awaitEvent(SessionEvent.RECONNECTED);
      assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.RECONNECTED);
    }
    assertThat(resultOf(other.read("/mine")).orElseThrow().session()).isEqualTo(store.sessionId());
  }

  @Test
  void z12NoRecipeOfCuratorIsUsed() {
    new Rule(
            "no recipes",
            noClasses().should().dependOnClassesThat().resideInAPackage("..curator..recipes.."))
        .check(Rule.moduleOf(ZooKeeperStore.class));
  }
}
