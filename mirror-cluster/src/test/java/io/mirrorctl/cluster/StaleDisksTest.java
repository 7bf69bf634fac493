package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Starts from a subset of the disks, with real files and a real ZooKeeper. */
@Tag("slow")
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StaleDisksTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);
  private static final int BLOCK = 4096;
  private static final long SUPERBLOCK_OFFSET = 4096;

  @TempDir Path directory;
  private ClusterRig rig;
  private ClusterRig.Node node;
  private Path a;
  private Path b;

  @BeforeEach
  void start() throws Exception {
    rig = ClusterRig.start(directory, 4);
    a = rig.files().get(0);
    b = rig.files().get(1);
    node = rig.node(1);
    node.write(0, 1, BLOCK);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private void continueWithoutA() throws IOException {
    node.array().array().members().fail(a.toString());
    node.write(0, 2, BLOCK);
    node.array().stop();
  }

  private void assertServes(int fill, ArrayOptions options, Path... disks) throws IOException {
    node.assemble(options, List.of(disks));
    assertThat(node.read(0, BLOCK)).containsOnly(fill);
    node.array().stop();
  }

  private void assertStale(Path stale, Path current) {
    assertThatThrownBy(() -> node.assemble(RUN, List.of(stale)))
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
        .hasMessageContainingAll(stale + " is stale", "continued on " + current, "--run --force");
  }

  private static boolean updatesRecord(List<StoreOp> ops) {
    return ops.stream().anyMatch(op -> op.path().startsWith("/in-sync/"));
  }

  @Test
  void anotherNodeRefusesTheFailedDiskAndLeavesItUnchanged() throws IOException {
    continueWithoutA();
    node.leave();
    node = rig.member(2);
    byte[] metadata = ClusterRig.raw(a, 0, 1 << 20);

    assertStale(a, b);

    assertThat(ClusterRig.raw(a, 0, 1 << 20)).isEqualTo(metadata);
    assertServes(2, ArrayOptions.DEFAULT, a, b);
  }

  @Test
  void aDegradedStartMakesTheMissingDiskStale() throws IOException {
    node.array().stop();
    assertServes(1, RUN, b);

    assertStale(a, b);
  }

  @Test
  void aForcedStartMakesTheDiskWithTheHigherEventCountStale() throws IOException {
    continueWithoutA();
    assertServes(2, RUN, b);
    assertServes(2, RUN, b);

    assertServes(1, RUN.withForce(true), a);

    assertThat(rig.events(1)).isGreaterThan(rig.events(0));
    assertStale(b, a);
    assertServes(1, ArrayOptions.DEFAULT, a);
  }

  @Test
  void aDiskThatWasReAddedOutsideTheClusterStarts() throws Exception {
    continueWithoutA();
    try (ClusterRig other = rig.onOtherServers(Files.createDirectory(directory.resolve("other")))) {
      ClusterRig.Node outsider = other.node(1);
      outsider.array().array().members().reAdd(a.toString());
      await().atMost(ClusterRig.AWAIT_TIMEOUT).until(() -> !outsider.status().degraded());
      outsider.leave();

      assertServes(2, RUN, a);
    }
  }

  @Test
  void aWriteThatADiskMissedWaitsForTheRecord() throws Exception {
    var submitted = new CompletableFuture<Void>();
    CompletableFuture<Void> commit =
        node.delay(ops -> updatesRecord(ops) && submitted.complete(null));
    long data = rig.dataOffset(0);
    node.member(0)
        .hook((offset, _) -> {
          if (offset >= data) {
            throw new IOException("the disk has failed");
          }
        });

    CompletableFuture<Void> write = node.writing(0, 2);
    CompletableFuture.anyOf(submitted, write).get();

    assertThat(write).isNotDone();
    commit.complete(null);
    write.get();
  }

  @Test
  void aDegradedStartIsRecordedBeforeTheSuperblockChanges() throws Exception {
    node.array().stop();
    long events = rig.events(1);
    var submitted = new CompletableFuture<Void>();
    CompletableFuture<Void> commit =
        node.delay(ops -> updatesRecord(ops) && submitted.complete(null));

    CompletableFuture<Void> start =
        Await.start(
            Thread::startVirtualThread,
            () -> {
              node.assemble(RUN, List.of(b));
              return null;
            });
    CompletableFuture.anyOf(submitted, start).get();

    assertThat(rig.events(1)).isEqualTo(events);
    commit.complete(null);
    start.get();
  }

  @Test
  void aForcedStartThatFailedDoesNotBlockAStartWithAllDisks() throws IOException {
    continueWithoutA();
    node.hookMembers((offset, _) -> {
      if (offset == SUPERBLOCK_OFFSET) {
        throw new IOException("the disk has failed");
      }
    });
    assertThatThrownBy(() -> node.assemble(RUN.withForce(true), List.of(a)))
        .isInstanceOf(IOException.class);
    node.die();
    node = rig.member(2);

    assertServes(2, ArrayOptions.DEFAULT, a, b);
  }

  @Test
  void oneRestoredDiskIsRefusedButACompletelyRestoredArrayStarts() throws IOException {
    node.array().stop();
    Path oldA = Files.copy(a, directory.resolve("old-a"));
    Path oldB = Files.copy(b, directory.resolve("old-b"));
    assertServes(1, ArrayOptions.DEFAULT, a, b);
    assertServes(1, ArrayOptions.DEFAULT, a, b);

    assertStale(oldA, a);
    assertServes(1, ArrayOptions.DEFAULT, oldA, oldB);
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "mirrorctl-record 1 x\nmirrorctl-in-sync 2\n"})
  void anUnreadableRecordBlocksOnlyStartsWithMissingMembers(String content) throws Exception {
    String path = "/in-sync/" + node.status().uuid();
    node.array().stop();
    Store store = node.node().membership().store();
    int version = store.read(path).get().orElseThrow().version();
    store.commit(List.of(new StoreOp.Put(path, Bytes.utf8(content), version))).get();

    assertThatThrownBy(() -> node.assemble(RUN, List.of(a)))
        .hasMessageContainingAll("cannot be read", "with all its disks");

    assertServes(1, ArrayOptions.DEFAULT, a, b);
    assertServes(1, RUN, a);
  }
}
