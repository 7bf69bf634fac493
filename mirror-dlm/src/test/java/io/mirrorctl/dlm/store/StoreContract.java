package io.mirrorctl.dlm.store;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.StoreOp.Check;
import io.mirrorctl.dlm.store.StoreOp.Put;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/**
 * Tests every statement in the contract of {@link Store}, for any implementation. This class covers
 * sessions, and its superclasses cover the rest.
 */
public abstract class StoreContract extends WatchesContract {
  /**
   * Verifies that the response is delivered on the loop. The request is made on the loop, so that
   * the response cannot already have arrived.
   */
  private <T> void assertRespondsOnTheLoop(Peer peer, Supplier<CompletableFuture<T>> request) {
    var onLoop = new CompletableFuture<Boolean>();
    peer.loop()
        .execute(() -> {
          var _ = request.get().whenComplete((_, _) -> onLoop.complete(peer.loop().isCurrent()));
        });
    assertThat(awaitResult(onLoop)).isTrue();
  }

  @Test
  void allEventsAndResponsesAreDeliveredOnTheLoop() {
    Peer a = peer();
    Store store = a.store();
    var deliveredOnLoop = new CopyOnWriteArrayList<Boolean>();
    List<SessionEvent> events = events(a);
    store.onSession(_ -> deliveredOnLoop.add(a.loop().isCurrent()));
    assertRespondsOnTheLoop(
        a,
        () -> store.watch("/", WatchDepth.SUBTREE, _ -> deliveredOnLoop.add(a.loop().isCurrent())));
    assertRespondsOnTheLoop(a, () -> store.commit(List.of(create("/a"))));
    assertRespondsOnTheLoop(a, () -> store.commit(List.of(create("/a"))));
    assertRespondsOnTheLoop(a, () -> store.read("/a"));
    assertRespondsOnTheLoop(a, () -> store.children("/a"));
    a.cut();
    assertThat(until(() -> events.contains(SessionEvent.SUSPENDED))).isTrue();
    assertRespondsOnTheLoop(a, () -> store.commit(List.of(create("/b"))));
    a.expire();
    a.restore();
    assertRespondsOnTheLoop(a, () -> store.read("/a"));
    assertRespondsOnTheLoop(a, () -> store.commit(List.of(create("/b"))));
    assertThat(deliveredOnLoop).hasSize(3).doesNotContain(false);
  }

  @Test
  void sessionsHaveUniqueIdsAndAGrantedTimeout() {
    List<Store> stores = IntStream.range(0, 3).mapToObj(_ -> peer().store()).toList();
    assertThat(stores.stream().map(Store::sessionId)).doesNotHaveDuplicates().doesNotContain(0L);
    assertThat(stores).allMatch(store -> store.sessionTimeout().isPositive());
  }

  @Test
  void aSessionSurvivesALostConnection() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, ephemeral("/mine"), create("/n"));
    List<StoreChangeEvent> changes = watch(a, "/n", WatchDepth.ENTRY);
    List<SessionEvent> events = events(a);
    a.cut();
    assertThat(until(() -> events.contains(SessionEvent.SUSPENDED))).isTrue();
    CompletableFuture<Optional<StoreEntry>> read = a.store().read("/n");
    CompletableFuture<List<String>> children = a.store().children("/");
    var lateChanges = new CopyOnWriteArrayList<StoreChangeEvent>();
    CompletableFuture<StoreWatch> watch =
        a.store().watch("/n", WatchDepth.SUBTREE, lateChanges::add);
    assertThat(failure(a.store().commit(List.of(new Put("/n", TWO, 0)))))
        .isInstanceOf(OutcomeUnknownException.class);
    assertCommitted(b, new Put("/n", TWO, 0));
    a.restore();
    assertThat(awaitResult(read).orElseThrow().version()).isEqualTo(1);
    assertThat(awaitResult(children)).contains("mine", "n");
    awaitResult(watch);
    assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.RECONNECTED);
    assertThat(changes).isEmpty();
    assertCommitted(b, new Put("/n", TWO, 1));
    catchUp(a);
    assertThat(changes).containsExactly(new StoreChangeEvent("/n", StoreChangeEvent.Kind.CHANGED));
    assertThat(lateChanges)
        .containsExactly(new StoreChangeEvent("/n", StoreChangeEvent.Kind.CHANGED));
    assertThat(entry(b, "/mine").session()).isEqualTo(a.store().sessionId());
  }

  @Test
  void commitsMadeDuringADisconnectionAreReadAfterReconnecting() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(b, create("/n"));
    var reads = new CopyOnWriteArrayList<CompletableFuture<Optional<StoreEntry>>>();
    List<SessionEvent> events = events(a);
    a.store()
        .onSession(event -> {
          if (event == SessionEvent.RECONNECTED) {
            reads.add(a.store().read("/n"));
          }
        });
    for (int i = 0; i < 3; i++) {
      events.clear();
      a.cut();
      assertThat(until(() -> events.contains(SessionEvent.SUSPENDED))).isTrue();
      assertCommitted(b, new Put("/n", TWO, i));
      a.restore();
      int reconnections = i + 1;
      assertThat(until(() -> reads.size() == reconnections)).isTrue();
      assertThat(awaitResult(reads.getLast()).orElseThrow().version()).isEqualTo(reconnections);
    }
  }

  @Test
  void aCommitWithALostResponseIsUnknownWhetherAppliedOrNot() {
    for (boolean done : List.of(true, false)) {
      Peer a = peer();
      List<SessionEvent> events = events(a);
      String path = "/" + done;
      assertThat(awaitResult(a.store().read(path))).as("no other response is in flight").isEmpty();
      a.loseNextAnswer(done);
      assertThat(failure(a.store().commit(List.of(create(path)))))
          .isInstanceOf(OutcomeUnknownException.class);
      assertThat(until(() -> events.contains(SessionEvent.RECONNECTED))).isTrue();
      assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.RECONNECTED);
      assertThat(awaitResult(a.store().read(path)).isPresent()).isEqualTo(done);
    }
  }

  @Test
  void aLostSessionFailsAllInFlightAndLaterRequests() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, ephemeral("/mine"), create("/n"));
    List<StoreChangeEvent> changes = watch(a, "/n", WatchDepth.ENTRY);
    List<StoreChangeEvent> seen = watch(b, "/mine", WatchDepth.ENTRY);
    List<SessionEvent> events = events(a);
    a.cut();
    assertThat(until(() -> events.contains(SessionEvent.SUSPENDED))).isTrue();
    CompletableFuture<Optional<StoreEntry>> read = a.store().read("/n");
    CompletableFuture<StoreWatch> watch = a.store().watch("/n", WatchDepth.ENTRY, _ -> {});
    a.expire();
    a.restore();
    assertThat(failure(read)).isInstanceOf(SessionLostException.class);
    assertThat(failure(watch)).isInstanceOf(SessionLostException.class);
    assertThat(until(() -> events.contains(SessionEvent.LOST))).isTrue();
    assertThat(failure(a.store().read("/n"))).isInstanceOf(SessionLostException.class);
    assertThat(failure(a.store().children("/"))).isInstanceOf(SessionLostException.class);
    assertThat(failure(a.store().commit(List.of(create("/x")))))
        .isInstanceOf(SessionLostException.class);
    assertThat(failure(a.store().watch("/n", WatchDepth.ENTRY, _ -> {})))
        .isInstanceOf(SessionLostException.class);
    assertCommitted(b, new Put("/n", TWO, 0));
    assertThat(until(() -> !seen.isEmpty())).isTrue();
    assertThat(seen).containsExactly(new StoreChangeEvent("/mine", StoreChangeEvent.Kind.DELETED));
    assertThat(awaitResult(b.store().read("/x"))).isEmpty();
    assertThat(changes).isEmpty();
    assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.LOST);
    a.store().close();
  }

  @Test
  void aSessionThatTheServersEndUnderALiveConnectionIsLost() {
    Peer a = peer();
    List<SessionEvent> events = events(a);
    a.expire();
    assertThat(until(() -> events.contains(SessionEvent.LOST))).isTrue();
    assertThat(events).doesNotContain(SessionEvent.RECONNECTED).endsWith(SessionEvent.LOST);
  }

  @Test
  void aSessionThatReceivesNothingForTooLongIsLostWithoutANotification() {
    Peer a = shortLivedPeer();
    List<SessionEvent> events = events(a);
    a.cut();
    assertThat(until(() -> events.contains(SessionEvent.LOST))).isTrue();
    assertThat(events).containsExactly(SessionEvent.SUSPENDED, SessionEvent.LOST);
    a.restore();
    assertThat(failure(a.store().read("/n"))).isInstanceOf(SessionLostException.class);
  }

  @Test
  void closingEndsTheSessionAndItsEphemeralEntriesWithoutAnEvent() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, ephemeral("/mine"), create("/kept"));
    List<StoreChangeEvent> seen = watch(b, "/", WatchDepth.SUBTREE);
    List<StoreChangeEvent> changes = watch(a, "/", WatchDepth.SUBTREE);
    List<SessionEvent> events = events(a);
    a.store().close();
    assertThat(until(() -> !seen.isEmpty())).isTrue();
    assertThat(seen).containsExactly(new StoreChangeEvent("/mine", StoreChangeEvent.Kind.DELETED));
    assertThat(failure(a.store().read("/kept"))).isInstanceOf(SessionLostException.class);
    assertThat(awaitResult(b.store().read("/kept"))).isPresent();
    a.store().close();
    catchUp(b);
    assertThat(events).isEmpty();
    assertThat(changes).isEmpty();
  }

  @Test
  void closingFailsTheRequestsInFlight() {
    Peer a = peer();
    List<SessionEvent> events = events(a);
    a.cut();
    assertThat(until(() -> events.contains(SessionEvent.SUSPENDED))).isTrue();
    var read = a.store().read("/n");
    a.store().close();
    assertThat(failure(read)).isInstanceOf(SessionLostException.class);
    a.restore();
    assertThat(events).containsExactly(SessionEvent.SUSPENDED);
  }

  @Test
  void theCostOfASessionIsCounted() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, create("/a"));
    watch(a, "/a", WatchDepth.ENTRY);
    StoreCounts before = a.store().counts();
    assertCommitted(a, new Put("/a", TWO, 0), new Check("/a", 1));
    assertCommitted(b, new Put("/a", TWO, 1));
    refused(a, new Check("/a", 0));
    entry(a, "/a");
    awaitResult(a.store().children("/a"));
    assertThat(a.store().counts().since(before)).isEqualTo(new StoreCounts(2, 2, 2));
  }
}
