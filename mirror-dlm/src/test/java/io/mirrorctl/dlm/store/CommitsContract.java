package io.mirrorctl.dlm.store;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.store.CommitResult.Reason;
import io.mirrorctl.dlm.store.CommitResult.Refused;
import io.mirrorctl.dlm.store.StoreOp.Check;
import io.mirrorctl.dlm.store.StoreOp.Create;
import io.mirrorctl.dlm.store.StoreOp.Delete;
import io.mirrorctl.dlm.store.StoreOp.Lifetime;
import io.mirrorctl.dlm.store.StoreOp.Put;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests the contract of {@link Store} for entries and commits. */
abstract class CommitsContract extends StorePeers {
  @Test
  void aMissingEntryReadsAsEmptyAndHasNoChildren() {
    Peer a = peer();
    assertThat(awaitResult(a.store().read("/a/b"))).isEmpty();
    assertThat(awaitResult(a.store().children("/a/b"))).isEmpty();
    assertThat(awaitResult(a.store().children("/"))).isEmpty();
  }

  @Test
  void anEntryBeginsAtVersionZeroAndRisesByOne() {
    Peer a = peer();
    assertCommitted(a, create("/a"));
    assertThat(entry(a, "/a")).isEqualTo(new StoreEntry(ONE, 0, 0));
    assertCommitted(a, new Put("/a", TWO, 0));
    assertCommitted(a, new Put("/a", TWO, 1));
    assertThat(entry(a, "/a")).isEqualTo(new StoreEntry(TWO, 2, 0));
  }

  @Test
  void aRecreatedEntryBeginsAtVersionZeroAgain() {
    Peer a = peer();
    assertCommitted(a, create("/a"), new Put("/a", TWO, 0));
    assertCommitted(a, new Delete("/a", 1));
    assertThat(awaitResult(a.store().read("/a"))).isEmpty();
    assertCommitted(a, create("/a"));
    assertThat(entry(a, "/a").version()).isZero();
  }

  @Test
  void anEntryMayBeEmpty() {
    Peer a = peer();
    assertCommitted(a, new Create("/a", Bytes.EMPTY, Lifetime.PERSISTENT));
    assertThat(entry(a, "/a").data()).isEqualTo(Bytes.EMPTY);
  }

  @Test
  void anEphemeralEntryNamesItsSessionAlsoAfterAChange() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, ephemeral("/a"));
    assertCommitted(b, new Put("/a", TWO, 0));
    assertThat(entry(a, "/a").session()).isEqualTo(a.store().sessionId());
  }

  @Test
  void childrenListsTheNamesOfDirectDescendants() {
    Peer a = peer();
    assertCommitted(
        a, create("/a"), create("/a/x"), create("/a/x/deep"), create("/a/y"), create("/ab"));
    assertThat(awaitResult(a.store().children("/a"))).containsExactlyInAnyOrder("x", "y");
    assertThat(awaitResult(a.store().children("/"))).containsExactlyInAnyOrder("a", "ab");
  }

  /** The list is larger than the response that ZooKeeper's client accepts by default. */
  @Test
  void allChildrenAreListedHoweverManyThereAre() {
    Peer a = peer();
    assertCommitted(a, create("/a"));
    int children = 16_000;
    for (int from = 0; from < children; from += 250) {
      assertCommitted(
          a,
          IntStream.range(from, from + 250)
              .mapToObj(number -> create("/a/%064d".formatted(number)))
              .toArray(StoreOp[]::new));
    }
    assertThat(awaitResult(a.store().children("/a"))).hasSize(children);
  }

  @Test
  void aRejectedCommitNamesTheFirstFailedOperationAndChangesNothing() {
    Peer a = peer();
    assertCommitted(a, create("/a"), create("/a/b"), ephemeral("/e"));
    StoreOp fine = new Put("/a", TWO, 0);
    assertThat(refused(a, fine, new Check("/a", 0)))
        .isEqualTo(new Refused(1, Reason.OTHER_VERSION));
    assertThat(refused(a, fine, new Check("/x", 0))).isEqualTo(new Refused(1, Reason.NO_ENTRY));
    assertThat(refused(a, fine, new Put("/a", TWO, 0)))
        .isEqualTo(new Refused(1, Reason.OTHER_VERSION));
    assertThat(refused(a, fine, new Put("/x", TWO, 0))).isEqualTo(new Refused(1, Reason.NO_ENTRY));
    assertThat(refused(a, fine, new Delete("/a", 1), create("/a")))
        .isEqualTo(new Refused(1, Reason.NOT_EMPTY));
    assertThat(refused(a, fine, new Delete("/a/b", 1)))
        .isEqualTo(new Refused(1, Reason.OTHER_VERSION));
    assertThat(refused(a, fine, new Delete("/x", 0))).isEqualTo(new Refused(1, Reason.NO_ENTRY));
    assertThat(refused(a, fine, create("/n"), create("/a/b"), new Check("/a", 9)))
        .isEqualTo(new Refused(2, Reason.EXISTS));
    assertThat(refused(a, fine, create("/x/y"))).isEqualTo(new Refused(1, Reason.NO_ENTRY));
    assertThat(refused(a, fine, create("/e/y"))).isEqualTo(new Refused(1, Reason.PARENT_EPHEMERAL));
    assertThat(entry(a, "/a")).isEqualTo(new StoreEntry(ONE, 0, 0));
    assertThat(awaitResult(a.store().children("/"))).containsExactlyInAnyOrder("a", "e");
  }

  @Test
  void operationsOfACommitSeeTheEarlierOperations() {
    Peer a = peer();
    assertCommitted(
        a,
        create("/a"),
        create("/a/b"),
        new Put("/a", TWO, 0),
        new Check("/a", 1),
        new Delete("/a/b", 0),
        create("/a/b"));
    assertThat(entry(a, "/a")).isEqualTo(new StoreEntry(TWO, 1, 0));
    assertCommitted(a, new Delete("/a/b", 0), new Delete("/a", 1));
    assertThat(awaitResult(a.store().children("/"))).isEmpty();
  }

  @Test
  void anEmptyCommitAndAnInvalidPathAreRejectedImmediately() {
    Store store = peer().store();
    assertThatThrownBy(() -> store.commit(List.of())).isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> store.commit(List.of(new Check("/a", -1))))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("-1");
    assertThatThrownBy(() -> store.read("a")).isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> store.read("/")).isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> store.children("/a/")).isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> store.commit(List.of(create("/a//b"))))
        .isInstanceOf(IllegalArgumentException.class);
  }

  @Test
  void aCommitMayBeLargeButNotLargerThanTheLimit() {
    Peer a = peer();
    Bytes half = Bytes.of(new byte[Store.COMMIT_BYTES / 2 - 300]);
    assertCommitted(
        a,
        new Create("/a", half, Lifetime.PERSISTENT),
        new Create("/b", half, Lifetime.PERSISTENT));
    assertThat(entry(a, "/b").data()).isEqualTo(half);
    Bytes more = Bytes.of(new byte[Store.COMMIT_BYTES]);
    assertThatThrownBy(() -> a.store().commit(List.of(new Put("/a", more, 0))))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("the maximum is " + Store.COMMIT_BYTES);
    assertThatThrownBy(() ->
            a.store()
                .commit(
                    IntStream.range(0, 5000)
                        .mapToObj(i -> create("/" + i))
                        .map(StoreOp.class::cast)
                        .toList()))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("5000 operations");
  }

  @Test
  void commitsOfAllSessionsAreTotallyOrderedWhateverTheyContain() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(a, create("/n"), create("/still"));
    var orderOfVersion = new TreeMap<Integer, Long>();
    for (int i = 0; i < 20; i += 2) {
      orderOfVersion.put(2 * i, assertCommitted(a, new Put("/n", ONE, i)).order());
      orderOfVersion.put(2 * i + 1, assertCommitted(a, new Check("/n", i + 1)).order());
      orderOfVersion.put(2 * i + 2, assertCommitted(b, new Put("/n", ONE, i + 1)).order());
      orderOfVersion.put(2 * i + 3, assertCommitted(b, new Check("/still", 0)).order());
    }
    assertThat(List.copyOf(orderOfVersion.values())).isSorted().doesNotHaveDuplicates();
  }

  @Test
  void aSessionReadsItsOwnCommitsWithoutWaitingForTheirResponses() {
    Peer a = peer();
    assertCommitted(a, create("/n"));
    var reads = new ArrayList<CompletableFuture<Optional<StoreEntry>>>();
    for (int i = 0; i < 50; i++) {
      var _ = a.store().commit(List.of(new Put("/n", ONE, i)));
      reads.add(a.store().read("/n"));
    }
    for (int i = 0; i < 50; i++) {
      assertThat(awaitResult(reads.get(i)).orElseThrow().version()).isGreaterThanOrEqualTo(i + 1);
    }
  }

  @Test
  void responsesArriveInOrderAndReadsAreMonotonic() {
    Peer a = peer();
    Peer b = peer();
    assertCommitted(b, create("/n"));
    var versions = new CopyOnWriteArrayList<Integer>();
    var last = new ArrayList<CompletableFuture<?>>();
    for (int i = 0; i < 50; i++) {
      var _ = a.store().commit(List.of(new Put("/n", ONE, i)));
      last.add(
          b.store().read("/n").thenAccept(entry -> versions.add(entry.orElseThrow().version())));
    }
    last.forEach(this::awaitResult);
    assertThat(versions).isSorted();
  }
}
