package io.mirrorctl.dlm.record;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.record.ClusterTextRecordStore.Change;
import io.mirrorctl.dlm.record.RecordWriters.Writer;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@link ClusterTextRecordStore#update} with conflicts, lost responses and ejections. */
class RecordUpdateTest {
  private static EmbeddedZooKeeper server;

  private final RecordWriters cluster = new RecordWriters(server);
  private final Writer a = cluster.join(1);
  private final Writer b = cluster.join(2);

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
    cluster.close();
  }

  private static ClusterTextRecordStore records(Writer writer) {
    return new ClusterTextRecordStore(writer.context(), "things");
  }

  private static Change adding(String letter) {
    return current ->
        current.orElse("").contains(letter) ? current : Optional.of(current.orElse("") + letter);
  }

  private static void update(Writer writer, Change change) throws IOException {
    records(writer).update("one", "testing", change);
  }

  private static Optional<ClusterTextRecord> stored(Writer reader) {
    return records(reader).read("one").join();
  }

  @Test
  void anUpdateCreatesReplacesAndRemovesButDoesNotRewrite() throws IOException {
    update(a, current -> current);
    assertThat(stored(a)).isEmpty();

    update(a, adding("x"));
    update(a, adding("y"));
    update(a, adding("y"));
    assertThat(stored(a)).contains(new ClusterTextRecord("xy", 1));

    update(a, _ -> Optional.empty());
    assertThat(stored(a)).isEmpty();
  }

  @Test
  void aConflictLosesNeitherChange() throws IOException {
    a.beforeNextCommit(() -> update(b, adding("1")));
    a.beforeNextCommit(() -> update(b, adding("2")));

    update(a, adding("x"));

    assertThat(stored(a)).contains(new ClusterTextRecord("12x", 2));
  }

  @Test
  void aRemovalIsDecidedAgainAfterAConflict() throws IOException {
    update(a, adding("x"));
    a.beforeNextCommit(() -> update(b, adding("y")));

    update(a, current -> current.filter(text -> !text.equals("x")));

    assertThat(stored(a)).contains(new ClusterTextRecord("xy", 1));
  }

  @Test
  void aChangeWhoseResponseWasLostAndThatWasOverwrittenIsStoredOnce() throws IOException {
    update(a, adding("x"));
    a.loseNextResponse(() -> update(b, adding("z")));
    List<String> seen = new ArrayList<>();

    update(
        a,
        current -> {
          seen.add(current.orElseThrow());
          return adding("y").apply(current);
        });

    assertThat(seen).containsExactly("x", "xyz");
    assertThat(stored(a)).contains(new ClusterTextRecord("xyz", 2));
  }

  @Test
  void aChangeWhoseRequestWasLostIsStoredOnce() throws IOException {
    update(a, adding("x"));
    a.beforeNextCommit(() -> a.peer().loseNextAnswer(false));

    update(a, adding("y"));

    assertThat(stored(a)).contains(new ClusterTextRecord("xy", 1));
  }

  @Test
  void anEjectedNodeFailsEvenIfItHasNothingToChange() throws IOException {
    update(a, adding("x"));
    a.beforeNextCommit(a::eject);

    assertThatThrownBy(() -> update(a, adding("y"))).isInstanceOf(NotMemberException.class);
    assertThatThrownBy(() -> update(a, _ -> Optional.empty()))
        .isInstanceOf(NotMemberException.class);
    assertThatThrownBy(() -> update(a, adding("x"))).isInstanceOf(NotMemberException.class);
    assertThat(stored(a)).contains(new ClusterTextRecord("x", 0));
  }

  @Test
  void anExpiredSessionFails() {
    a.peer().expire();

    assertThatThrownBy(() -> update(a, adding("x")))
        .hasRootCauseInstanceOf(SessionLostException.class);
  }

  @Test
  void anUpdateWithATimeoutDoesNotWaitForUnreachableServers() {
    a.peer().cut();

    assertThatThrownBy(
            () -> records(a).update("one", "testing", Duration.ofMillis(50), adding("x")))
        .hasCauseInstanceOf(TimeoutException.class);
    a.peer().restore();
  }

  @Test
  void anUnreadableRecordIsOverwrittenOnlyOnRequest() throws IOException {
    update(a, adding("x"));
    a.commit(new StoreOp.Put("/things/one", Bytes.utf8("mirrorctl-record 2 \nx"), 0));

    assertThatThrownBy(() -> update(a, adding("y"))).hasCauseInstanceOf(StoreException.class);

    ClusterTextRecordStore.overwritingUnreadable(a.context(), "things")
        .update("one", "testing", adding("y"));
    assertThat(stored(a)).contains(new ClusterTextRecord("y", 2));
  }
}
