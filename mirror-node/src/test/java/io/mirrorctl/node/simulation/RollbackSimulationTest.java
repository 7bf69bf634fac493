package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedRollbacks.CHANGED_BLOCK;
import static io.mirrorctl.node.simulation.SimulatedRollbacks.CHANGED_BLOCKS;
import static io.mirrorctl.node.simulation.SimulatedRollbacks.TARGET;
import static io.mirrorctl.node.simulation.SimulatedVolumes.BLOCK;
import static io.mirrorctl.node.simulation.SimulatedVolumes.DATA_OFFSET;
import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.VolumeRollback.Phase;
import io.mirrorctl.node.daemon.VolumeRollback.Result;
import io.mirrorctl.node.daemon.sharing.SharingSimulation;
import io.mirrorctl.node.simulation.SimulatedRollbacks.Content;
import io.mirrorctl.node.targets.ClusterTargetStore;
import io.mirrorctl.node.targets.TargetRecord;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.SanitizeState;
import io.mirrorctl.volume.state.RollbackAdvice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests each rule of docs/protocols/rollback.md in a directed schedule. */
@Tag("slow")
@SimulatesNodes
class RollbackSimulationTest {
  private static final long CHANGED = (long) CHANGED_BLOCK * BLOCK;
  private static final long SMALL_POOL = 64 << 20;

  private SimulatedVolumes world;
  private SimulatedRollbacks volume;

  private void start(SimulatedVolumes next) throws IOException {
    world = next;
    volume = new SimulatedRollbacks(world);
  }

  private void startCluster() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2));
  }

  private void startSingleHost() throws IOException {
    start(SimulatedVolumes.singleHost(Seeds.first(), 2));
  }

  private void assertRefused(boolean noUndo, ArrayException.Reason reason, String what)
      throws IOException {
    CompletableFuture<Result> result = volume.attempt(TARGET, noUndo);
    assertThatThrownBy(() -> Await.join(result), what)
        .isInstanceOfSatisfying(
            ArrayException.class, e -> assertThat(e.reason()).as(what).isEqualTo(reason));
    assertThat(volume.state().incomplete()).as(what).isFalse();
    assertThat(volume.snapshots()).as(what).containsExactly(TARGET);
  }

  private void restartAfterCrash() {
    volume.crashWhileWriting();
    world.heal();
    world.awaitInSync("v");
  }

  @Test
  void aRollbackWritesOnlyTheChangesAndCanBeUndone() throws IOException {
    startCluster();
    Result first = volume.rollBack(TARGET, false, Content.OLD);
    assertThat(first.writtenBytes()).isEqualTo((long) CHANGED_BLOCKS * BLOCK);
    assertThat(
            volume
                .members()
                .getFirst()
                .local()
                .extents(DATA_OFFSET + 2 * BLOCK, BLOCK)
                .getFirst()
                .hole())
        .isTrue();
    Result second = volume.rollBack(first.undo().orElseThrow(), false, Content.NEW);
    assertThat(volume.rollBack(TARGET, true, Content.OLD).writtenBytes())
        .isEqualTo(first.writtenBytes());
    assertThat(volume.snapshots())
        .containsExactlyInAnyOrder(TARGET, first.undo().orElseThrow(), second.undo().orElseThrow());
  }

  @Test
  void aGrownVolumeKeepsItsSizeWithAZeroedTail() throws IOException {
    startSingleHost();
    world.execute(node -> node.volumes().grow("v", 2 * SIZE, false));
    for (boolean noUndo : List.of(false, true)) {
      world.execute(node ->
          node.core()
              .arrays()
              .find("v")
              .clientDevice()
              .write(2 * SIZE - BLOCK, ByteBuffer.allocate(BLOCK).putLong(0, 1)));
      volume.rollBack(TARGET, noUndo, Content.OLD);
    }
    assertThat(world.status("v").orElseThrow().sizeSectors()).isEqualTo(2 * SIZE / 512);
  }

  @Test
  void anInterruptedRollbackServesNobodyUntilItIsUndone() throws IOException {
    startSingleHost();
    restartAfterCrash();
    volume.runWithClients(20);
    volume.assertContent(Content.REFUSAL);
    assertThat(world.node(1).core().volumes().report().rollbacks())
        .extracting(RollbackAdvice::running)
        .containsExactly(false);
    Result undone = volume.rollBack(volume.state().undo().orElseThrow(), false, Content.NEW);
    assertThat(undone.undo()).as("the mixture is not kept").isEmpty();
    assertThat(volume.snapshots()).hasSize(2);
  }

  @Test
  void theMixtureIsServedOnlyOnRequest() throws IOException {
    startCluster();
    volume.crashWhileWriting();
    var accept = volume.sending(new VolumeRollback.Accept("v"));
    var _ = world.call(world.anyNode(), accept);

    world.run(Duration.ofSeconds(1));
    CompletableFuture<Content> found = volume.read(world.anyNode());
    world.await("the client has read", found::isDone);
    assertThat(found).isCompletedWithValue(Content.MIXTURE);
    assertThatThrownBy(() -> world.call(world.anyNode(), accept))
        .isInstanceOf(ArrayException.class);
  }

  @Test
  void anIncompleteVolumeCanBeDeleted() throws IOException {
    startSingleHost();
    restartAfterCrash();
    var _ = world.call(world.anyNode(), world.deletingIfUnused("v"));
    world.await("no record remains", () -> world.isPurged(volume.array()));
  }

  @Test
  void aRestoredRecordResumesNothing() throws IOException {
    startCluster();
    var backup = new AtomicReference<SimulatedZooKeeperBackup>();
    volume.onceWhileWriting(_ -> backup.set(world.backUp()));
    volume.rollBack(TARGET, false, Content.OLD);
    volume.write(Content.NEW);
    world.restore(backup.get());
    world.heal();
    world.awaitInSync("v");
    world.run(Duration.ofSeconds(20));
    volume.assertContent(Content.NEW);
    assertThat(volume.state().snapshot()).isEmpty();
    volume.rollBack(TARGET, false, Content.OLD);
  }

  @Test
  void aPausedNodeWritesNothingAfterAnotherHasUndoneItsRollback() throws IOException {
    startCluster();
    SimulatedNodeProcess paused = world.node(3);
    volume.onceWhileWriting(_ -> paused.process().pause());
    CompletableFuture<Result> late = volume.start(paused, TARGET, false);
    world.await("the node is paused", () -> !paused.isLive());
    volume.rollBack(volume.state().undo().orElseThrow(), false, Content.NEW);
    world.heal();
    world.await("the first rollback has ended", late::isDone);
    world.awaitInSync("v");
    assertThat(late).isCompletedExceptionally();
    volume.assertContent(Content.NEW);
  }

  @Test
  void twoRollbacksRunOneAfterTheOther() throws IOException {
    startCluster();
    world.execute(node -> node.volumes().snapshots().create("v", "new", false));
    List<CompletableFuture<Result>> both = new ArrayList<>();
    volume.setPhaseListener(phase -> {
      if (phase == Phase.WRITING && both.size() == 1) {
        both.add(volume.start(world.node(2), "v@new", true));
        world.node(1).sleep(Duration.ofSeconds(3));
      }
    });
    both.add(volume.start(world.node(1), TARGET, false));
    world.await("both have ended", () -> both.stream().allMatch(CompletableFuture::isDone));
    volume.assertContent(Content.NEW);
    assertThat(both).hasSize(2).noneMatch(CompletableFuture::isCompletedExceptionally);
  }

  @Test
  void noClientIsAdmittedAfterTheUndoSnapshot() throws IOException {
    startCluster();
    List<Content> found = new ArrayList<>();
    volume.setPhaseListener(phase -> {
      if (phase == Phase.VERIFYING) {
        world.nodes().forEach(node -> found.add(volume.read(node).join()));
      }
    });
    volume.rollBack(TARGET, false, Content.OLD);
    assertThat(found).as("a client during the rollback").containsOnly(Content.REFUSAL);
  }

  @Test
  void aConnectedClientPreventsARollback() throws IOException {
    startCluster();
    for (SimulatedNodeProcess server : world.nodes()) {
      try (var _ =
          world.call(
              server, node -> node.core().volumes().holdOpen(node.core().arrays().find("v")))) {
        assertRefused(false, ArrayException.Reason.PROTECTED, "a rollback beneath a client");
      }
    }
  }

  @Test
  void aReservationPreventsARollback() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2, SimulatedVolumes.Timing.DEFAULT));
    // The sharers expect a blank volume.
    world.execute(
        node -> node.core().arrays().find("v").clientDevice().discard(0, SIZE, WriteOption.NONE));
    new SharingSimulation(world, "v", volume.array()).awaitService();
    assertRefused(true, ArrayException.Reason.PROTECTED, "a rollback beneath a reservation");
  }

  @Test
  void anUnfinishedSanitizePreventsARollbackEvenWithoutAHead() throws IOException {
    startCluster();
    var store =
        new ClusterTargetStore(world.node(1).incarnation().orElseThrow().lockspaceContext());
    var lun =
        new TargetRecord.Lun(
            0, "v", MdUuid.format(volume.array()), true, false, false, 512, 4096, false, false);
    var target = new TargetRecord("iqn.2026-01.test:v", Optional.empty(), List.of(lun), List.of());
    var wipe = new SanitizeState(2, false, false, 1, "", SIZE / 512, 0, false);
    boolean _ =
        world.call(
            world.node(1),
            _ -> {
              store
                  .lunRecordStore(volume.array())
                  .save(LunRecord.initial(1).with(Optional.of(wipe)));
              store.put(target);
              return true;
            });
    assertRefused(false, ArrayException.Reason.PROTECTED, "a rollback before a wipe");

    boolean _ =
        world.call(
            world.node(1),
            _ -> {
              store.remove(target.name());
              return true;
            });
    volume.rollBack(TARGET, false, Content.OLD);
  }

  @Test
  void aCorruptTargetChangesNothing() throws IOException {
    startSingleHost();
    // The first rollback would otherwise start the repair.
    world.execute(node -> node.running("v").orElseThrow().sync().pause());
    corruptTarget(0);
    Result result = volume.rollBack(TARGET, true, Content.OLD);
    assertThat(result.faults()).hasSize(1);
    volume.write(Content.NEW);
    corruptTarget(1);
    assertRefused(false, ArrayException.Reason.FAILED, "a corrupt target");
    assertRefused(true, ArrayException.Reason.FAILED, "a corrupt target");
    volume.assertContent(Content.NEW);
  }

  private void corruptTarget(int pool) {
    world
        .pools()
        .get(pool)
        .disk()
        .images()
        .values()
        .forEach(files -> files.image().poke(CHANGED, new byte[] {9}));
  }

  @Test
  void aLackOfSpaceChangesNothing() throws IOException {
    startSingleHost();
    volume.setPhaseListener(phase -> {
      if (phase == Phase.VERIFYING) {
        world.pools().getFirst().setFull(true);
      }
    });
    assertRefused(false, ArrayException.Reason.FAILED, "a rollback into a full pool");
    volume.assertContent(Content.NEW);
  }

  /** Lets foreign files take all but the given space of the first pool. */
  private void leaveFree(long bytes) {
    SimulatedPool pool = world.pools().getFirst();
    pool.setCapacity(SMALL_POOL);
    pool.setOvercommit(100);
    pool.setForeignBytes(0);
    pool.setForeignBytes(SMALL_POOL - pool.usedBytes() - bytes);
  }

  @Test
  void whatAnInterruptedRollbackHasWrittenIsNoRoomForTheRest() throws IOException {
    startSingleHost();
    restartAfterCrash();
    leaveFree(16 * BLOCK);
    world.run(Duration.ofSeconds(60));
    assertThatThrownBy(() -> Await.join(volume.attempt(TARGET, false)))
        .hasMessageContaining("for the restored data");
    volume.rollBack(volume.state().undo().orElseThrow(), false, Content.NEW);
  }

  @Test
  void aRollbackStopsBeforeItFillsAnOvercommittedPool() throws IOException {
    startSingleHost();
    leaveFree(16 * BLOCK);
    world.run(Duration.ofSeconds(60));
    volume.setPhaseListener(phase -> {
      if (phase == Phase.WRITING) {
        leaveFree(6 * BLOCK); // Another volume has grown.
      }
    });
    assertThatThrownBy(() -> Await.join(volume.attempt(TARGET, true)))
        .hasMessageContaining("is almost full");
    assertThat(world.pools().getFirst().isFull()).isFalse();

    volume.setPhaseListener(_ -> {});
    leaveFree(SMALL_POOL / 2);
    volume.rollBack(TARGET, true, Content.OLD);
  }

  @Test
  void aPoolWithoutRoomForASnapshotNeedsNoUndo() throws IOException {
    startSingleHost();
    world.pools().getFirst().setForeignBytes(950L << 20);
    assertRefused(false, ArrayException.Reason.FAILED, "an undo snapshot without room");
    volume.rollBack(TARGET, true, Content.OLD);
  }

  @Test
  void theSnapshotOfANamesakeIsRefused() throws IOException {
    startSingleHost();
    world.delete("v");
    volume.createVolume();
    assertRefused(false, ArrayException.Reason.FAILED, "the snapshot of another volume");
  }

  @Test
  void aVolumeWithAtomicWritesIsRefused() throws IOException {
    startSingleHost();
    world.execute(node -> node.volumes().grow("v", 8 << 20, false));
    world.execute(node -> node.core().arrays().find("v").mirror().redo().create(true));
    assertRefused(true, ArrayException.Reason.FAILED, "a volume with a redo area");
  }

  @Test
  void aDamagedVolumeIsRepairedWithoutUndo() throws IOException {
    startSingleHost();
    world.run(Duration.ofSeconds(60));
    for (SimulatedPoolFile member : volume.members()) {
      member.poke(DATA_OFFSET + BLOCK, new byte[] {9});
      // Both members have dropped these writes, so only the checksums differ from the target.
      member.poke(DATA_OFFSET + CHANGED, SimulatedRollbacks.block(Content.OLD, CHANGED_BLOCK));
      member.local().discard(DATA_OFFSET + 2 * BLOCK, BLOCK, WriteOption.NONE);
    }
    world.execute(node -> node.check("v"));
    // Only the damage record tells that this block must be written.
    var uncertain = BadBlockLog.of(SectorRange.coveringBytes(3 * BLOCK, BLOCK));
    world.execute(node -> node.core().arrays().find("v").mirror().damage().uncertain(uncertain));
    assertRefused(false, ArrayException.Reason.FAILED, "an undo snapshot of damaged data");
    assertThat(volume.rollBack(TARGET, true, Content.OLD).undo()).isEmpty();
    world.execute(node -> node.check("v"));
    assertThat(world.node(1).running("v").orElseThrow().mirror().damage().findings().lists())
        .as("the damaged sectors")
        .allMatch(BadBlockLog::isEmpty);
  }

  @Test
  void damageThatNoCheckHasFoundIsRepairedWithoutUndo() throws IOException {
    startCluster();
    long last = SIZE - BLOCK;
    world.execute(node ->
        node.core()
            .arrays()
            .find("v")
            .clientDevice()
            .write(last, ByteBuffer.allocate(BLOCK).putLong(0, 1), WriteOption.ONLY_DURABLE));
    world.run(Duration.ofSeconds(150));
    for (SimulatedPoolFile member : volume.members()) {
      member.poke(DATA_OFFSET + CHANGED, SimulatedRollbacks.block(Content.OLD, CHANGED_BLOCK));
      member.local().discard(DATA_OFFSET + last, BLOCK, WriteOption.NONE);
    }
    // The target remains readable, although each copy has a fault.
    for (int pool = 0; pool < 2; pool++) {
      long offset = (6 + 2L * pool) * BLOCK;
      world
          .pools()
          .get(pool)
          .disk()
          .images()
          .values()
          .forEach(files -> files.image().poke(offset, new byte[] {9}));
    }
    assertThatThrownBy(() -> Await.join(volume.attempt(TARGET, false)))
        .hasMessageContaining("--no-undo");

    assertThat(volume.rollBack(TARGET, true, Content.OLD).writtenBytes())
        .as("blocks with outdated checksums")
        .isEqualTo((CHANGED_BLOCKS + 1L) * BLOCK);
    assertThat(volume.rollBack(TARGET, false, Content.OLD).writtenBytes()).isZero();
  }

  @Test
  void sectorsThatNoMemberCanReadAreRewritten() throws IOException {
    startSingleHost();
    volume.members().forEach(member -> member.makeUnreadable(DATA_OFFSET + BLOCK));

    volume.rollBack(TARGET, true, Content.OLD);
  }

  @Test
  void aRollbackThatFinishesLeavesNothingToAccept() throws IOException {
    startSingleHost();
    List<CompletableFuture<Object>> accepted = new ArrayList<>();
    volume.onceWhileWriting(_ ->
        accepted.add(world.submit(world.node(1), volume.sending(new VolumeRollback.Accept("v")))));
    volume.rollBack(TARGET, false, Content.OLD);
    world.await("the request has ended", accepted.getFirst()::isDone);

    assertThatThrownBy(() -> Await.join(accepted.getFirst())).isInstanceOf(ArrayException.class);
  }

  @Test
  void aWriteThatOneMemberHasDroppedIsRolledBackOnTheOther() throws IOException {
    startSingleHost();
    for (boolean noUndo : List.of(true, false)) {
      volume.write(Content.NEW);
      world.run(Duration.ofSeconds(60));
      volume.members().getFirst().poke(DATA_OFFSET, SimulatedRollbacks.block(Content.OLD, 0));
      volume
          .members()
          .getLast()
          .poke(DATA_OFFSET + CHANGED, SimulatedRollbacks.block(Content.OLD, CHANGED_BLOCK));
      if (noUndo) {
        // These blocks have the target's checksums, so only the data of each member shows the
        // damage.
        volume.members().getFirst().poke(DATA_OFFSET + 3 * BLOCK, new byte[] {9});
        volume.members().getLast().poke(DATA_OFFSET + 5 * BLOCK, new byte[] {9});
      }
      var _ = Await.join(volume.attempt(TARGET, noUndo));
      volume.assertMembersHold(
          Content.OLD); // A client's read would repair the member that it uses.
      volume.assertContent(Content.OLD);
    }
  }

  @Test
  void aRepeatedRollbackWaitsForTheTakeoverAndItsResync() throws IOException {
    startCluster();
    volume.crashWhileWriting();
    List<Object> obstacles = new ArrayList<>();
    volume.setPhaseListener(phase -> {
      if (phase == Phase.VERIFYING) {
        var array = world.liveNodes().getFirst().running("v").orElseThrow();
        Await.join(
                world.submit(
                    world.liveNodes().getFirst(),
                    _ -> array.mirror().control().snapshotHold().onAllNodes(() -> {})))
            .ifPresent(obstacles::add);
      }
    });
    for (SimulatedNodeProcess node : world.liveNodes()) {
      var _ =
          world.submit(
              node,
              _ -> {
                var sync = node.running("v").orElseThrow().sync();
                sync.pause();
                node.sleep(Duration.ofSeconds(20));
                sync.resume();
                return true;
              });
    }
    volume.rollBack(TARGET, false, Content.OLD);
    assertThat(obstacles).as("a comparison before the resync").isEmpty();
  }

  @Test
  void writesThatAnOutageHasLostAreRepeated() throws IOException {
    startSingleHost();
    volume.onceWhileWriting(_ -> {
      for (SimulatedPoolFile member : volume.members()) {
        member.poke(DATA_OFFSET, SimulatedRollbacks.image(Content.NEW));
        member.reportLoss();
      }
    });
    CompletableFuture<Result> result = volume.attempt(TARGET, false);
    world.awaitInSync("v");
    volume.assertContent(Content.OLD);
    assertThat(result).isCompleted();
  }
}
