package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedDependentWrites.VOLUME_BYTES;
import static io.mirrorctl.node.simulation.SimulatedVolumes.DATA_OFFSET;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SnapshotHold;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotInfo.Copy;
import io.mirrorctl.volume.state.SnapshotInfo.CopyState;
import io.mirrorctl.volume.state.SnapshotRecord;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Takes snapshots in the states that a volume and its cluster can be in. */
@Tag("slow")
@SimulatesNodes
class SnapshotSimulationTest {
  /** The offset in a member of a block that no client writes. */
  private static final long UNUSED_BLOCK = DATA_OFFSET + (512 << 10);

  private SimulatedVolumes world;
  private SimulatedSnapshots snapshots;

  private void start(SimulatedVolumes created) throws IOException {
    world = created;
    world.setReplaceAfter(Optional.empty());
    snapshots = new SimulatedSnapshots(world);
  }

  private void startCluster() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2));
  }

  private void startSingleHost() throws IOException {
    start(SimulatedVolumes.singleHost(Seeds.first(), 2));
  }

  private SimulatedPool pool(int index) {
    return world.pools().get(index);
  }

  private SimulatedPoolFile member(int pool) {
    return pool(pool).disk().files().values().iterator().next();
  }

  private static MirrorArray array(SimulatedNodeProcess node) {
    return node.running("v").orElseThrow().mirror();
  }

  private void slowDownSweeps() {
    world.pools().forEach(pool -> pool.images().setCloneTime(Duration.ofMillis(700)));
  }

  private void delayEvery(String what) {
    snapshots.setStepListener(step -> {
      if (step.what().equals(what)) {
        step.node().sleep(Duration.ofSeconds(20));
      }
    });
  }

  private void assertRefused(String name, String why) {
    CompletableFuture<SnapshotInfo> result = snapshots.attempt(name);
    assertThat(result).as(why).isCompletedExceptionally();
    assertThat(result.exceptionNow()).isInstanceOf(ArrayException.class);
  }

  private void assertUnharmed() {
    snapshots.writes().awaitBurst();
    assertThat(snapshots.writes().failedOn()).isEmpty();
    assertThat(world.status("v").orElseThrow().degraded()).isFalse();
    assertThat(world.hasAnyNodeHalted()).isFalse();
  }

  @Test
  void snapshotsAreConsistentWhileTwoNodesWrite() throws IOException {
    startCluster();
    long events = world.status("v").orElseThrow().events();
    for (int i = 0; i < 8; i++) {
      assertThat(snapshots.take("s" + i).presentCopies()).hasSize(2);
    }
    assertUnharmed();
    assertThat(snapshots.writes().longestWait()).isLessThan(Duration.ofSeconds(1));
    assertThat(world.status("v").orElseThrow().events()).isEqualTo(events);
  }

  @Test
  void aLateActivationFailsTheSnapshotAndReleasesTheWrites() throws IOException {
    startCluster();
    delayEvery("before activate");
    assertRefused("s", "a snapshot with a late activation");
    snapshots.setStepListener(_ -> {});
    assertUnharmed();
    assertThat(snapshots.writes().longestWait())
        .as("the longest write")
        .isLessThan(Duration.ofSeconds(3));

    var _ = snapshots.take("s");
    world.run(Duration.ofSeconds(20));
    assertThat(snapshots.awaitSettled()).hasSize(1);
  }

  @Test
  void aSnapshotStartsAgainAfterOneLateActivation() throws IOException {
    startCluster();
    snapshots.once("before activate", step -> step.node().sleep(Duration.ofSeconds(4)));

    assertThat(snapshots.take("s").presentCopies()).hasSize(2);
    assertUnharmed();
    assertThat(snapshots.awaitSettled()).hasSize(1);
  }

  @Test
  void anActivationCountsOnlyIfItWasAcknowledgedDuringTheHold() throws IOException {
    startSingleHost();
    delayEvery("after activate");
    assertRefused("s", "a snapshot without an acknowledgement");
    assertThat(snapshots.awaitSettled()).isEmpty();
  }

  @Test
  void aHoldExpiresAndThenProvesNothing() throws IOException {
    startCluster();
    List<Long> before = snapshots.writes().acknowledged();
    Optional<Obstacle> outcome =
        world.call(
            world.node(3),
            node ->
                array(node)
                    .control()
                    .snapshotHold()
                    .onAllNodes(() -> {
                      snapshots.writes().burst();
                      node.sleep(SnapshotHold.LIMIT.dividedBy(2));
                      assertThat(snapshots.writes().acknowledged()).isEqualTo(before);
                      node.sleep(SnapshotHold.LIMIT);
                    }));
    assertThat(outcome).as("the outcome of an expired hold").contains(Obstacle.TIMEOUT);
    assertThat(snapshots.writes().longestWait()).isLessThan(SnapshotHold.LIMIT.plusSeconds(1));
    assertUnharmed();
  }

  @Test
  void aNodeThatDiesDuringTheHoldAbortsTheSnapshot() throws IOException {
    startCluster();
    snapshots.once("after activate", _ -> world.node(3).process().kill());
    CompletableFuture<SnapshotInfo> result = world.submit(world.node(1), snapshots.taking("s"));
    world.await("the snapshot has ended", result::isDone);
    assertThat(result).as("a snapshot during which a node died").isCompletedExceptionally();
    assertThat(snapshots.awaitSettled()).isEmpty();
  }

  @Test
  void aSnapshotWaitsForTheTakeoverAndItsResync() throws IOException {
    world = SimulatedVolumes.cluster(Seeds.first(), 2);
    world.setSyncSpeed(new SyncSpeed(256 << 10, 256 << 10));
    start(world);
    snapshots.writes().awaitBurst();
    world.node(2).process().kill();
    // The node's last write has reached only one member.
    member(1).poke(DATA_OFFSET + VOLUME_BYTES - 4096, new byte[] {1});
    CompletableFuture<SnapshotInfo> result = snapshots.attempt("s");
    assertThat(result).as("a snapshot during a takeover").isCompleted();
    // The resync can repair the difference early, so equal images alone would not show a wait.
    assertThat(world.status("v").orElseThrow().neededChunks())
        .as("the chunks that a snapshot during a takeover has not waited for")
        .isZero();
    assertThat(result.join().presentCopies()).hasSize(2);
    snapshots.checkImages();
  }

  @Test
  void onlyInSyncMembersGetACopy() throws IOException {
    world = SimulatedVolumes.cluster(Seeds.first(), 2);
    world.setSyncSpeed(new SyncSpeed(64 << 10, 64 << 10));
    start(world);
    pool(1).setReachable(false);
    snapshots.writes().awaitBurst();
    assertThat(snapshots.take("degraded").copies()).extracting(Copy::label).containsExactly("h1:p");

    pool(1).heal();
    world.await(
        "the member is being rebuilt",
        () ->
            world.status("v").orElseThrow().members().stream()
                .anyMatch(member -> member.state() instanceof MemberState.Recovering));
    CompletableFuture<SnapshotInfo> result = snapshots.attempt("rebuilding");
    assertThat(result.thenApply(taken -> taken.copies().size()))
        .as("the copies during a rebuild")
        .isCompletedWithValue(1);
    snapshots.checkImages();
  }

  @Test
  void membersThatDifferFailTheSnapshot() throws IOException {
    startSingleHost();
    member(1).poke(UNUSED_BLOCK, new byte[] {1});
    assertRefused("s", "a snapshot of differing members");
    assertThat(snapshots.awaitSettled()).isEmpty();
  }

  @Test
  void aVolumeWithDamagedSectorsIsRefused() throws IOException {
    startSingleHost();
    world.run(Duration.ofSeconds(60));
    member(0).poke(UNUSED_BLOCK, new byte[] {1});
    member(1).poke(UNUSED_BLOCK, new byte[] {1});
    world.execute(node -> node.check("v"));
    assertRefused("s", "a snapshot of damaged sectors");
  }

  @Test
  void aVolumeWithAtomicWritesIsRefused() throws IOException {
    startSingleHost();
    world.execute(node -> array(node).redo().create(true));
    assertRefused("s", "a snapshot with a redo area");
  }

  @Test
  void refusalsAndDryRunsChangeNothing() throws IOException {
    startSingleHost();
    UUID first = snapshots.take("s").record().uuid();
    assertRefused("a/b", "a bad name");
    assertThatThrownBy(
            () -> world.execute(node -> node.volumes().snapshots().create("v", "s", false)))
        .isInstanceOf(ArrayException.class);
    pool(1).setReflinks(false);
    assertRefused("t", "a pool without reflinks");
    pool(1).setReflinks(true);
    world.execute(node -> node.volumes().snapshots().create("v", "t", true));
    world.execute(node -> node.volumes().snapshots().delete("v", "s", true));
    pool(1).setCapacity(member(1).size());
    assertRefused("t", "a pool without space");
    assertThat(snapshots.awaitSettled())
        .extracting(one -> one.record().uuid())
        .containsExactly(first);
  }

  @Test
  void aPoolThatFillsUpFailsOnlyTheUnfinishedSnapshot() throws IOException {
    startCluster();
    var _ = snapshots.take("old");
    pool(0).images().setCloneTime(Duration.ofMillis(100));
    // The simulated pool would refuse the clients' writes too.
    world.setStepListener(
        step -> pool(0).setFull(pool(0).isFull() || step.what().equals("after activate")));
    assertRefused("new", "a snapshot in a full pool");
    assertThat(snapshots.awaitSettled())
        .extracting(one -> one.record().name())
        .containsExactly("old");
    snapshots.delete("old");
    assertThat(snapshots.images()).isEmpty();
    pool(0).setFull(false);
    assertUnharmed();
  }

  @Test
  void snapshotsInOnePoolTakeTurns() throws IOException {
    startCluster();
    var _ = world.create("w");
    slowDownSweeps();
    List<CompletableFuture<SnapshotInfo>> results =
        List.of(
            world.submit(world.node(1), snapshots.taking("a")),
            world.submit(world.node(2), snapshots.taking("b")),
            world.submit(
                world.node(3), node -> node.volumes().snapshots().create("w", "a", false)));
    world.await("all have ended", () -> results.stream().allMatch(CompletableFuture::isDone));
    assertThat(results).allSatisfy(result -> assertThat(result).isCompleted());
  }

  @Test
  void growAndDeleteWaitForASnapshot() throws IOException {
    startCluster();
    snapshots.once("before progress", step -> step.node().sleep(Duration.ofSeconds(10)));
    CompletableFuture<SnapshotInfo> small = snapshots.start("small");
    world.await("the images exist", () -> snapshots.images().size() == 2);
    world.execute(node -> node.volumes().grow("v", 2 * VOLUME_BYTES, false));
    assertThat(snapshots.images())
        .as("the images after the grow")
        .hasSize(2)
        .noneMatch(image -> image.temporary());
    world.await("the snapshot has ended", small::isDone);

    snapshots.once("before progress", step -> step.node().sleep(Duration.ofSeconds(10)));
    CompletableFuture<SnapshotInfo> large = snapshots.start("large");
    world.await("the images exist", () -> snapshots.images().size() == 4);
    world.delete("v");
    assertThat(snapshots.images()).hasSize(4).noneMatch(image -> image.temporary());
    world.await("the snapshot has ended", large::isDone);
    world.awaitTidy();
    var _ = world.create("v");
    assertThat(snapshots.awaitSettled())
        .extracting(one -> one.record().sizeBytes())
        .containsExactlyInAnyOrder(VOLUME_BYTES, 2 * VOLUME_BYTES);
  }

  @Test
  void aNodeCleansUpAfterItsOwnCommandEvenIfItIsNotTheCoordinator() throws IOException {
    startCluster();
    SimulatedNodeProcess node =
        world.nodes().stream().filter(one -> !one.isCoordinator()).findFirst().orElseThrow();
    snapshots.once(
        "after update",
        _ -> {
          throw new IllegalStateException();
        });
    var _ = world.call(node, _ -> catchThrowable(() -> snapshots.taking("s").run(node)));
    assertThat(snapshots.awaitSettled()).isEmpty();
  }

  @Test
  void deleteCancelsASnapshotThatIsBeingTaken() throws IOException {
    startSingleHost();
    slowDownSweeps();
    CompletableFuture<SnapshotInfo> result = snapshots.start("s");
    world.await("the images exist", () -> snapshots.images().size() == 2);
    snapshots.delete("s");
    world.await("the snapshot has ended", result::isDone);
    assertThat(result).isCompletedExceptionally();
    assertThat(snapshots.awaitSettled()).isEmpty();
  }

  @Test
  void deleteRefusesWhileAnImageIsRead() throws IOException {
    startSingleHost();
    SnapshotRecord record = snapshots.take("s").record();
    BlockDevice reader =
        world.call(
            world.node(1),
            node -> node.host().pools().getLast().pool().images().openImage(record.id()));
    CompletableFuture<?> refused =
        world.submit(world.node(1), node -> node.volumes().snapshots().delete("v", "s", false));
    world.await("the command has ended", refused::isDone);
    assertThat(refused).as("a delete during an export").isCompletedExceptionally();
    assertThat(snapshots.images()).hasSize(2);
    reader.close();
    snapshots.delete("s");
    assertThat(snapshots.images()).isEmpty();
  }

  @Test
  void lostCopiesAreReportedAndTheTrashOfARemovedPoolIsDropped() throws IOException {
    startSingleHost();
    SnapshotRecord record = snapshots.take("s").record();
    pool(0).disk().images().remove(record.id());
    pool(1).setReachable(false);
    assertThat(snapshots.list().getFirst().copies())
        .extracting(Copy::state)
        .containsExactly(CopyState.MISSING, CopyState.UNAVAILABLE);
    assertThatThrownBy(() -> world.execute(node -> node.volumes().snapshots().ready("v", "s")))
        .isInstanceOf(ArrayException.class);

    SimulatedPool removed = world.pools().getLast();
    world.removePool(removed);
    assertThat(snapshots.list().getFirst().copies())
        .extracting(Copy::state)
        .contains(CopyState.POOL_REMOVED);
    snapshots.delete("s");
    assertThat(snapshots.awaitSettled()).isEmpty();

    world.addPool(removed.host(), "p", removed.disk());
    assertThat(snapshots.list()).extracting(SnapshotInfo::recorded).containsExactly(false);
  }

  @Test
  void aNodeOutsideTheClusterReportsNoPoolAsRemoved() throws IOException {
    startCluster();
    var _ = snapshots.take("s");
    var _ = snapshots.awaitSettled();
    world.removePool(world.pool("h1:p"));
    world.removePool(world.pool("h2:p"));
    world.zooKeeper().stop();
    world.await("the node has lost its lease", () -> !world.node(1).host().mayAct());
    assertThat(
            world
                .call(world.node(1), node -> node.volumes().snapshots().list())
                .getFirst()
                .copies())
        .extracting(Copy::state)
        .containsExactly(CopyState.UNAVAILABLE, CopyState.UNAVAILABLE);
  }

  @Test
  void theManifestsSufficeAfterZooKeeperWasErased() throws IOException {
    startCluster();
    SnapshotInfo taken = snapshots.take("s");
    snapshots.once("before finish", step -> step.node().process().kill());
    var _ = snapshots.start("unfinished");
    world.run(Duration.ofMillis(500));
    world.eraseZooKeeper();
    assertThat(snapshots.images()).hasSize(4);
    world.heal();

    assertThat(snapshots.awaitSettled()).hasSize(1);
    SnapshotInfo found =
        world.call(world.anyNode(), node -> node.volumes().snapshots().ready("v", "s"));
    assertThat(found.recorded()).isFalse();
    assertThat(found.copies()).isEqualTo(taken.copies());
    assertThat(found.record())
        .usingRecursiveComparison()
        .ignoringFields("pools")
        .isEqualTo(taken.record());
    snapshots.delete("s");
    assertThat(snapshots.images()).isEmpty();
  }

  @Test
  void aSnapshotThatIsRestoredAsCreatingKeepsItsImages() throws IOException {
    startCluster();
    var backup = new AtomicReference<SimulatedZooKeeperBackup>();
    snapshots.once("before prepare", _ -> backup.set(world.backUp()));
    SnapshotInfo taken = snapshots.take("s");
    world.restore(backup.get());
    world.heal();
    assertThat(snapshots.awaitSettled())
        .as("the snapshots after the restore")
        .containsExactly(taken);
  }

  @Test
  void aRestoredRecordDoesNotHideALaterSnapshotOfItsName() throws IOException {
    startCluster();
    UUID old = snapshots.take("s").record().uuid();
    SimulatedZooKeeperBackup backup = world.backUp();
    snapshots.delete("s");
    UUID later = snapshots.take("s").record().uuid();
    world.restore(backup);
    world.heal();

    assertThat(
            world
                .call(world.anyNode(), node -> node.volumes().snapshots().ready("v", "s"))
                .record()
                .uuid())
        .isEqualTo(later);
    assertThatThrownBy(() -> snapshots.delete("s")).isInstanceOf(ArrayException.class);
    snapshots.delete(old.toString());
    assertThat(snapshots.awaitSettled())
        .extracting(one -> one.record().uuid())
        .containsExactly(later);
  }
}
