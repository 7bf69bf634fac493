package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.tuple;

import io.mirrorctl.cluster.ClusterJoinCounter.Summary;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.dlm.record.NotMemberException;
import io.mirrorctl.dlm.record.RecordWriters;
import io.mirrorctl.dlm.record.RecordWriters.Writer;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that the changes of {@link ClusterJoinCounter} and {@link ClusterDiskFailureStore} are
 * idempotent, and that they fail on a node that has lost its membership.
 */
class ClusterRecordChangesTest {
  private static final UUID ARRAY = new UUID(1, 1);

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

  private static ClusterJoinCounter joins(Writer writer) {
    return new ClusterJoinCounter(writer.context());
  }

  private static DiskFailureRecord recordFailure(Writer writer, int disk) throws IOException {
    return new ClusterDiskFailureStore(writer.context(), ARRAY)
        .update(record ->
            record.withFailure(
                DiskId.unidentified(disk),
                new DiskFailure(DiskFailureCause.UNREACHABLE, 5, 6),
                Instant.EPOCH));
  }

  @Test
  void aJoinIsCountedOnceAfterALostResponse() throws IOException {
    joins(b).register();
    a.loseNextResponse(() -> joins(b).markEjected(1));

    joins(a).register();

    assertThat(joins(a).read()).isEqualTo(new Summary(OptionalLong.of(0), Set.of(2)));
  }

  @Test
  void aNodeThatRejoinsDuringItsExclusionKeepsItsVote() throws IOException {
    joins(a).register();
    joins(b).register();
    b.eject();
    a.loseNextResponse(() -> joins(cluster.join(2)).register());

    joins(a).markEjected(2);

    assertThat(joins(a).read()).isEqualTo(new Summary(OptionalLong.of(0), Set.of(1, 2)));
  }

  @Test
  void anEjectedNodeReportsNoChangeAsStored() throws IOException {
    joins(b).register();
    a.eject();

    assertThatThrownBy(() -> joins(a).register()).isInstanceOf(NotMemberException.class);
    assertThatThrownBy(() -> joins(a).markEjected(2)).isInstanceOf(NotMemberException.class);
    assertThatThrownBy(() -> recordFailure(a, 0)).isInstanceOf(NotMemberException.class);
    assertThat(joins(b).read()).isEqualTo(new Summary(OptionalLong.of(1), Set.of(2)));
  }

  @Test
  void aDiskFailureIsCountedOnceAfterALostResponse() throws IOException {
    var _ = recordFailure(a, 0);
    a.loseNextResponse(() -> recordFailure(b, 2));

    assertThat(recordFailure(a, 1).disks())
        .extracting(entry -> entry.disk().number(), entry -> entry.failureTimes().size())
        .containsExactly(tuple(0, 1), tuple(1, 1), tuple(2, 1));
  }

  @Test
  void aDamagedRecordOfDiskFailuresIsReplaced() throws IOException {
    var _ = recordFailure(a, 0);
    a.commit(new StoreOp.Put("/failures/" + ARRAY, Bytes.utf8("damaged"), 0));

    DiskFailureRecord stored = recordFailure(a, 1);

    assertThat(stored.disks()).hasSize(1);
    assertThat(new ClusterDiskFailureStore(a.context(), ARRAY).update(record -> record))
        .isEqualTo(stored);
  }
}
