package io.mirrorctl.dlm.record;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePeers.Peer;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests every statement in the contract of {@link ClusterTextRecordStore}, on any store. */
abstract class SharedRecordsContract {
  private static final OptionalInt NONE = OptionalInt.empty();

  /** Opens another session with the same servers, which are empty at the start of each test. */
  protected abstract Peer peer();

  /** Returns whether the condition becomes true before the timeout. */
  protected abstract boolean until(BooleanSupplier condition);

  /** A node that is a cluster member until {@link #eject} is called. */
  private final class Member implements Standing {
    private final Peer peer = peer();
    private final String entry;
    private final ClusterTextRecordStore records;
    private volatile String revocationReason = "";

    Member(String name) {
      entry = "/" + name;
      assertThat(awaitResult(peer.store().commit(List.of(create(entry)))))
          .isInstanceOf(CommitResult.Committed.class);
      records =
          new ClusterTextRecordStore(
              new Lockspace.Node(peer.store(), peer.loop(), peer.env(), this), "things");
    }

    private static StoreOp create(String path) {
      return new StoreOp.Create(path, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT);
    }

    void eject() {
      assertThat(awaitResult(peer.store().commit(List.of(new StoreOp.Put(entry, Bytes.EMPTY, 0)))))
          .isInstanceOf(CommitResult.Committed.class);
    }

    RecordUpdateResult put(String text, OptionalInt expected) {
      return awaitResult(records.put("one", text, expected));
    }

    Optional<ClusterTextRecord> read() {
      return awaitResult(records.read("one"));
    }

    @Override
    public int node() {
      return 1;
    }

    @Override
    public long incarnation() {
      return 1;
    }

    @Override
    public StoreOp.Check check() {
      return new StoreOp.Check(entry, 0);
    }

    @Override
    public Set<Long> view() {
      return Set.of(1L);
    }

    @Override
    public long nextIncarnation() {
      return 2;
    }

    @Override
    public void membershipRevoked(String found) {
      revocationReason = found;
    }
  }

  private <T> T awaitResult(CompletableFuture<T> future) {
    assertThat(until(future::isDone)).as("answered").isTrue();
    return future.join();
  }

  private static OptionalInt at(int version) {
    return OptionalInt.of(version);
  }

  private static ClusterTextRecord record(String text, int version) {
    return new ClusterTextRecord(text, version);
  }

  @Test
  void aRecordIsReadAsItWasWrittenAndCountsItsVersions() {
    Member a = new Member("a");
    Member b = new Member("b");
    assertThat(a.read()).isEmpty();
    assertThat(awaitResult(a.records.names())).isEmpty();

    assertThat(a.put("first\nline é\n", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    assertThat(a.read()).contains(record("first\nline é\n", 0));
    assertThat(b.put("", at(0))).isEqualTo(new RecordUpdateResult.Done(1));
    assertThat(b.read()).contains(record("", 1));
    assertThat(awaitResult(b.records.names())).containsExactly("one");
  }

  @Test
  void aWriteThatExpectsAnotherVersionChangesNothing() {
    Member a = new Member("a");
    assertThat(a.put("x", at(0))).isEqualTo(new RecordUpdateResult.VersionConflict());
    assertThat(a.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));

    assertThat(a.put("y", NONE)).isEqualTo(new RecordUpdateResult.VersionConflict());
    assertThat(a.put("y", at(1))).isEqualTo(new RecordUpdateResult.VersionConflict());
    assertThat(awaitResult(a.records.remove("one", 1)))
        .isEqualTo(new RecordUpdateResult.VersionConflict());
    assertThat(a.read()).contains(record("x", 0));
    assertThat(a.revocationReason).isEmpty();
  }

  @Test
  void aNodeOutsideTheClusterChangesNothing() {
    Member a = new Member("a");
    assertThat(a.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    a.eject();

    assertThat(a.put("y", at(0))).isEqualTo(new RecordUpdateResult.NotMember());
    assertThat(awaitResult(a.records.remove("one", 0)))
        .isEqualTo(new RecordUpdateResult.NotMember());
    assertThat(awaitResult(a.records.put("two", "y", NONE)))
        .isEqualTo(new RecordUpdateResult.NotMember());
    assertThat(a.revocationReason).contains("/things/");
    assertThat(new Member("b").read()).contains(record("x", 0));
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aWriteRecoversFromALostResponse(boolean done) {
    Member a = new Member("a");
    assertThat(a.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));

    a.peer.loseNextAnswer(done);
    assertThat(a.put("y", at(0))).isEqualTo(new RecordUpdateResult.Done(1));
    assertThat(a.read()).contains(record("y", 1));

    a.peer.loseNextAnswer(done);
    assertThat(awaitResult(a.records.remove("one", 1))).isEqualTo(new RecordUpdateResult.Done(1));
    assertThat(a.read()).isEmpty();

    a.peer.loseNextAnswer(done);
    assertThat(a.put("z", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    assertThat(a.read()).contains(record("z", 0));
  }

  @Test
  void aChangeWaitsForTheServersAndEndsWithTheSession() {
    Member a = new Member("a");
    a.peer.cut();
    CompletableFuture<RecordUpdateResult> waits = a.records.put("one", "x", NONE);
    a.peer.restore();
    assertThat(awaitResult(waits)).isEqualTo(new RecordUpdateResult.Done(0));

    a.peer.expire();
    CompletableFuture<RecordUpdateResult> late = a.records.put("one", "y", at(0));
    assertThat(until(late::isDone)).isTrue();
    assertThatThrownBy(late::join).hasRootCauseInstanceOf(SessionLostException.class);
  }

  @Test
  void aTextThatIsTooLongIsRefused() {
    Member a = new Member("a");
    String longest = "é".repeat(ClusterTextRecordStore.MAX_BYTES / 2);
    assertThat(a.put(longest, NONE)).isEqualTo(new RecordUpdateResult.Done(0));

    assertThatThrownBy(() -> a.records.put("one", longest + "x", at(0)))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("81921 bytes");
    assertThat(a.read()).contains(record(longest, 0));
  }

  @Test
  void aRecordOfAnotherFormatIsNotMistakenForText() {
    Member a = new Member("a");
    assertThat(a.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    var next = new StoreOp.Put("/things/one", Bytes.utf8("mirrorctl-record 2 \nx"), 0);
    assertThat(awaitResult(a.peer.store().commit(List.of(next))))
        .isInstanceOf(CommitResult.Committed.class);

    CompletableFuture<?> read = a.records.read("one");
    assertThat(until(read::isDone)).isTrue();
    assertThatThrownBy(read::join)
        .hasRootCauseInstanceOf(StoreException.class)
        .hasMessageContaining("same release");
  }

  @Test
  void aCacheIsAsRecentAsTheLastResponseEvenAfterALostConnection() {
    Member a = new Member("a");
    Member b = new Member("b");
    ClusterRecordCache cache = awaitResult(a.records.newCache());
    assertThat(awaitResult(cache.read("one"))).isEmpty();
    assertThat(b.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    awaitResult(a.records.put("two", "", NONE));
    assertThat(awaitResult(cache.read("one"))).contains(record("x", 0));

    a.peer.cut();
    assertThat(b.put("y", at(0))).isEqualTo(new RecordUpdateResult.Done(1));
    a.peer.restore();
    awaitResult(a.records.put("three", "", NONE));
    assertThat(awaitResult(cache.read("one"))).contains(record("y", 1));
    assertThat(cache.read("one")).isDone();
  }

  @Test
  void aWatchReportsChangesByOthersEvenAfterALostConnection() {
    Member a = new Member("a");
    Member b = new Member("b");
    var notifications = new AtomicInteger();
    awaitResult(a.records.watch(notifications::incrementAndGet));

    assertThat(b.put("x", NONE)).isEqualTo(new RecordUpdateResult.Done(0));
    assertThat(until(() -> notifications.get() > 0)).isTrue();

    a.peer.cut();
    assertThat(b.put("y", at(0))).isEqualTo(new RecordUpdateResult.Done(1));
    int before = notifications.get();
    a.peer.restore();
    assertThat(until(() -> notifications.get() > before)).isTrue();
    assertThat(a.read()).contains(record("y", 1));
  }
}
