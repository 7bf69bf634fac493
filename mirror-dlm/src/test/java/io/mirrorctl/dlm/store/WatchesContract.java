package io.mirrorctl.dlm.store;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.StoreOp.Check;
import io.mirrorctl.dlm.store.StoreOp.Delete;
import io.mirrorctl.dlm.store.StoreOp.Put;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** Tests the contract of {@link Store} for watches. */
abstract class WatchesContract extends CommitsContract {
  @Test
  void aChangeIsReportedBeforeTheResponseToAReadThatSawIt() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(b, create("/n"));
    var changes = new AtomicInteger();
    awaitResult(b.store().watch("/n", WatchDepth.ENTRY, _ -> changes.incrementAndGet()));
    var late = new CopyOnWriteArrayList<String>();
    var reads = new ArrayList<CompletableFuture<?>>();
    for (int i = 0; i < 100; i++) {
      var _ = a.store().commit(List.of(new Put("/n", ONE, i)));
      reads.add(
          b.store()
              .read("/n")
              .thenAccept(entry -> {
                int version = entry.orElseThrow().version();
                if (version > changes.get()) {
                  late.add("version %d read, %d changes told".formatted(version, changes.get()));
                }
              }));
    }
    reads.forEach(this::awaitResult);
    assertThat(late).isEmpty();
  }

  @Test
  void aChangeIsReportedBeforeTheResponseToALaterCommit() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(b, create("/n"));
    for (int i = 0; i < 20; i++) {
      List<StoreChangeEvent> changes = watch(b, "/n", WatchDepth.ENTRY);
      assertCommitted(a, new Put("/n", ONE, i));
      var behind = new ArrayList<Integer>();
      StoreOp op = i % 2 == 0 ? new Check("/n", i + 1) : new Check("/n", i);
      awaitResult(b.store().commit(List.of(op)).thenAccept(_ -> behind.add(changes.size())));
      assertThat(behind).containsExactly(1);
    }
  }

  @Test
  void theChangesOfASessionsOwnCommitAreReportedInOrderBeforeItsResponse() {
    Peer a = peer();
    List<StoreChangeEvent> changes = watch(a, "/", WatchDepth.SUBTREE);
    var before = new CopyOnWriteArrayList<StoreChangeEvent>();
    awaitResult(
        a.store()
            .commit(List.of(create("/a"), create("/a/b"), new Put("/a", TWO, 0)))
            .thenAccept(_ -> before.addAll(changes)));
    assertThat(before)
        .containsExactly(
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a/b", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CHANGED));
  }

  @Test
  void anEntryWatchReportsEveryChangeOfOnlyThatEntry() {
    Peer a = peer();
    Peer b = peer();
    List<StoreChangeEvent> changes = watch(b, "/a", WatchDepth.ENTRY);
    assertCommitted(a, create("/a"));
    assertCommitted(a, create("/a/b"), create("/ab"));
    assertCommitted(a, new Put("/a", TWO, 0), new Put("/a/b", TWO, 0));
    assertCommitted(a, new Put("/a", TWO, 1));
    assertCommitted(a, new Delete("/a/b", 1), new Delete("/a", 2));
    assertCommitted(a, create("/a"));
    catchUp(b);
    assertThat(changes)
        .containsExactly(
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CHANGED),
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CHANGED),
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.DELETED),
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CREATED));
  }

  @Test
  void aSubtreeWatchReportsAllDescendantsAndNoSibling() {
    Peer a = peer();
    Peer b = peer();
    List<StoreChangeEvent> changes = watch(b, "/a", WatchDepth.SUBTREE);
    assertCommitted(a, create("/a"), create("/ab"), create("/a/b"), create("/a/b/c"));
    assertCommitted(a, new Put("/a/b/c", TWO, 0), new Put("/ab", TWO, 0));
    assertCommitted(a, new Delete("/a/b/c", 1));
    catchUp(b);
    assertThat(changes)
        .containsExactly(
            new StoreChangeEvent("/a", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a/b", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a/b/c", StoreChangeEvent.Kind.CREATED),
            new StoreChangeEvent("/a/b/c", StoreChangeEvent.Kind.CHANGED),
            new StoreChangeEvent("/a/b/c", StoreChangeEvent.Kind.DELETED));
  }

  @Test
  void aCheckTriggersNoWatch() {
    Peer a = peer();
    assertCommitted(a, create("/a"));
    List<StoreChangeEvent> changes = watch(a, "/", WatchDepth.SUBTREE);
    assertCommitted(a, new Check("/a", 0));
    refused(a, new Put("/a", TWO, 0), new Check("/a", 7));
    assertThat(changes).isEmpty();
  }

  @Test
  void eachWatchOfOnePathIsNotifiedUntilItIsClosed() {
    Peer a = peer();
    assertCommitted(a, create("/a"));
    var first = new CopyOnWriteArrayList<StoreChangeEvent>();
    var second = new CopyOnWriteArrayList<StoreChangeEvent>();
    StoreWatch watch = awaitResult(a.store().watch("/a", WatchDepth.ENTRY, first::add));
    awaitResult(a.store().watch("/a", WatchDepth.ENTRY, second::add));
    List<StoreChangeEvent> subtree = watch(a, "/a", WatchDepth.SUBTREE);
    List<StoreChangeEvent> above = watch(a, "/", WatchDepth.SUBTREE);
    assertCommitted(a, new Put("/a", TWO, 0));
    watch.close();
    assertCommitted(a, new Put("/a", TWO, 1));
    assertThat(first).hasSize(1);
    assertThat(second).hasSize(2);
    assertThat(subtree).hasSize(2);
    assertThat(above).hasSize(2);
  }

  @Test
  void aClosedWatchReportsNothingNotEvenEventsInFlight() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(b, create("/n"));
    var changes = new CopyOnWriteArrayList<StoreChangeEvent>();
    var watch = new CompletableFuture<StoreWatch>();
    awaitResult(
        b.store()
            .watch(
                "/n",
                WatchDepth.ENTRY,
                change -> {
                  changes.add(change);
                  watch.join().close();
                })
            .thenAccept(watch::complete));
    var puts = new ArrayList<CompletableFuture<CommitResult>>();
    for (int i = 0; i < 50; i++) {
      puts.add(a.store().commit(List.of(new Put("/n", ONE, i))));
    }
    puts.forEach(this::awaitResult);
    catchUp(b);
    assertThat(changes).hasSize(1);
  }

  @Test
  void aPathCanBeWatchedAgainAfterItsLastWatchWasClosed() {
    Peer a = peer();
    assertCommitted(a, create("/a"));
    for (int i = 0; i < 10; i++) {
      var changes = new CopyOnWriteArrayList<StoreChangeEvent>();
      StoreWatch watch = awaitResult(a.store().watch("/a", WatchDepth.ENTRY, changes::add));
      assertCommitted(a, new Put("/a", TWO, i));
      watch.close();
      assertThat(changes).hasSize(1);
    }
  }
}
