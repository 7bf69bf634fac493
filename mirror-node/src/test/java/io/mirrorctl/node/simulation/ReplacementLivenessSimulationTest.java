package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.pool.RemovalTimer;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.LongFunction;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests that a replacement finishes without a command, and leaves only files that may be needed.
 */
@SimulatesNodes
class ReplacementLivenessSimulationTest {
  private static final SyncSpeed SLOW = new SyncSpeed(16 << 10, 16 << 10);
  private static final Duration LONG_TIME = Duration.ofSeconds(40);

  private SimulatedVolumes world;
  private UUID array;

  /** Creates the volume in the first two pools. */
  private void start(SimulatedVolumes next, SyncSpeed speed) throws IOException {
    world = next;
    world.setSyncSpeed(speed);
    world.setReplaceAfter(Optional.of(Duration.ofSeconds(3)));
    array = world.create("v", pool(1).label(), pool(2).label());
  }

  private void startSingleHost(int pools, SyncSpeed speed) throws IOException {
    start(SimulatedVolumes.singleHost(Seeds.first(), pools), speed);
  }

  private SimulatedPool pool(int number) {
    return world.pools().get(number - 1);
  }

  private Collection<SimulatedPoolFile> filesIn(int pool) {
    return pool(pool).disk().files().values();
  }

  private void lose(int pool) throws IOException {
    pool(pool).setReachable(false);
    world.write("v");
  }

  private void loseAndReplace(int pool) throws IOException {
    lose(pool);
    world.await("the old file is in the trash", () -> isInTrash(pool));
  }

  private boolean isInTrash(int pool) {
    return world.report().strayFiles().stream()
        .anyMatch(file -> file.pool().equals(pool(pool).label()));
  }

  private void awaitRebuild() {
    world.await(
        "the rebuild runs",
        () ->
            world.status("v").stream()
                .flatMap(status -> status.members().stream())
                .anyMatch(member -> member.state() instanceof MemberState.Recovering));
  }

  private void assertFinishes() throws IOException {
    world.awaitInSync("v");
    world.heal();
    world.awaitTidy();
    world.verify("v");
  }

  private void assertKept(int pool) {
    world.run(LONG_TIME);
    assertThat(filesIn(pool)).as("the kept file").hasSize(1);
    assertThat(world.strays(StrayKind.KEPT))
        .anyMatch(file -> file.pool().equals(pool(pool).label()));
  }

  /** Injects a fault at the first write or other step at which a condition holds. */
  private void interruptWhen(BooleanSupplier condition, Consumer<SimulatedVolumes.Step> fault) {
    var reached = new AtomicBoolean();
    world.setCountsFileWrites(true);
    world.setStepListener(step -> {
      if (!reached.get() && condition.getAsBoolean()) {
        reached.set(true);
        fault.accept(step);
      }
    });
    world.await("the step is reached", reached::get);
    world.setCountsFileWrites(false);
  }

  private void killAll() {
    world.nodes().forEach(node -> node.process().kill());
  }

  @Tag("slow")
  @Test
  void anAnnouncedReplacementResumesAfterAPowerFailure() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), SyncSpeed.DEFAULT);
    lose(1);
    interruptWhen(() -> filesIn(3).stream().anyMatch(file -> file.allocated() > 0), _ -> killAll());
    world.stopNodes();
    world.setReplaceAfter(Optional.of(Duration.ofDays(1)));
    world.startNodes();

    assertFinishes();
  }

  @Tag("slow")
  @Test
  void anAnnouncedFileIsNotMistakenForTheFormerPeerOfALostOne() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), SyncSpeed.DEFAULT);
    world.setReplaceAfter(Optional.empty());
    lose(1);
    world.execute(
        node -> node.volumes().replaceMember("v", pool(2).label(), Optional.empty(), false));
    world.run(Duration.ofSeconds(10));
    world.setReplaceAfter(Optional.of(Duration.ZERO));
    interruptWhen(
        () -> filesIn(2).stream().filter(file -> file.allocated() > 0).count() > 1, _ -> killAll());
    world.stopNodes();
    world.heal();
    assertFinishes();
  }

  @Tag("slow")
  @Test
  void aFileThatWasRestoredFromABackupIsKept() throws IOException {
    startSingleHost(3, SyncSpeed.DEFAULT);
    world.setReplaceAfter(Optional.empty());
    SimulatedPool.Disk backup = pool(1).disk().copy();
    for (int i = 0; i < 2; i++) {
      lose(1);
      pool(1).heal();
      world.awaitInSync("v");
    }
    lose(1);
    world.stopNodes();
    pool(1).mount(backup);
    world.heal();
    world.run(Duration.ofSeconds(90));
    world.setReplaceAfter(Optional.of(Duration.ZERO));
    world.awaitInSync("v");
    assertKept(1);
  }

  @Test
  void aCopyThatMovesTwiceInQuickSuccessionLeavesNoFile() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    // The slow steps let each rebuild end while its command still owns the volume.
    world.setStepListener(step -> step.node().sleep(Duration.ofMillis(200)));
    world.execute(node -> {
      for (int from = 2; from <= 3; from++) {
        var _ =
            node.volumes()
                .replaceMember("v", pool(from).label(), Optional.of(pool(from + 1).label()), false);
      }
    });
    assertFinishes();
  }

  @Tag("slow")
  @Test
  void aMoveThatATakeoverRevivesLeavesNoFile() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), SLOW);
    reviveMove();
  }

  @Tag("slow")
  @Test
  void aRevivedMoveThatEndsBeforeItIsRecordedLeavesNoFile() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), SyncSpeed.DEFAULT);
    reviveMove();
  }

  /** The maintainer gives the move up before the takeover finds it in the superblocks. */
  private void reviveMove() throws IOException {
    SimulatedNodeProcess mover = world.node(3);
    var superblocks = new AtomicInteger();
    world.setCountsFileWrites(true);
    world.setStepListener(step -> {
      // The first superblock initializes the new file, and the second begins the change.
      if (step.what().equals("before a write at 4096") && superblocks.incrementAndGet() == 2) {
        mover.process().cut();
      } else if (step.what().equals("before update")
          && !step.node().volumes().records().getFirst().trash().isEmpty()) {
        step.node().sleep(Duration.ofSeconds(1)); // A fast rebuild ends in the meantime.
      }
    });
    var _ =
        world.submit(
            mover,
            node -> node.volumes().replaceMember("v", pool(1).label(), Optional.empty(), false));
    world.await("the change has begun", () -> superblocks.get() >= 2);
    world.run(Duration.ofSeconds(3));
    pool(2).setReachable(false); // This delays the takeover.
    world.run(Duration.ofSeconds(11));
    mover.process().restore();
    world.heal();

    assertFinishes();
  }

  @Test
  void anIdleVolumeRecoversAfterBothPoolsWereLost() throws IOException {
    startSingleHost(2, SyncSpeed.DEFAULT);
    world.run(LONG_TIME);
    world.pools().forEach(pool -> pool.setReachable(false));
    assertThatIOException().isThrownBy(() -> world.write("v"));
    world.heal();
    world.run(LONG_TIME);

    world.execute(node -> {
      MirrorArray mirror = node.running("v").orElseThrow().mirror();
      for (MemberStatus member : mirror.status().members()) {
        mirror.control().probe(member.devNumber());
      }
    });
    assertFinishes();
  }

  /** In a partition, each of two nodes can advance its trace on another member before they die. */
  @Tag("slow")
  @Test
  void aVolumeStartsAlthoughEachCopyIsAheadInAnotherSlot() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2), SyncSpeed.DEFAULT);
    world.stopNodes();
    for (int pool = 1; pool <= 2; pool++) {
      SimulatedPoolFile file = Iterables.getOnlyElement(filesIn(pool));
      LongFunction<ByteBuffer> read = offset -> ByteBuffer.wrap(file.peek(offset, 4096));
      long offset =
          LongStream.range(0, SimulatedVolumes.DATA_OFFSET / 4096)
              .map(number -> number * 4096)
              .filter(at -> RollbackDetectionCounter.ofPage(read.apply(at)).isKnown())
              .toArray()[pool];
      ByteBuffer page = ByteBuffer.wrap(file.peek(offset, 4096));
      RollbackDetectionCounter.ofPage(page).next(0).next(0).encodeInto(page);
      file.poke(offset, page.array());
    }
    world.startNodes();
    world.run(LONG_TIME);
    assertFinishes();
  }

  /** What interrupts a replacement. */
  enum Fault {
    POWER_FAILURE,
    KILL_NODE,
    LOSE_NEW_POOL,
    KILL_SINGLE_HOST
  }

  /** An ordinary build tests one step for each fault, and a full run tests all of them. */
  @Tag("slow")
  @ParameterizedTest
  @EnumSource(Fault.class)
  void aReplacementFinishesAfterAFaultAtAnyWrite(Fault fault) throws IOException {
    int step = Seeds.isFullRun() ? 0 : Math.floorMod(Seeds.first() + fault.name().hashCode(), 16);
    while (interruptAt(fault, step) && Seeds.isFullRun()) {
      step++;
    }
  }

  /** Returns whether the replacement has more steps. */
  private boolean interruptAt(Fault fault, int step) throws IOException {
    long seed = Seeds.first() + step;
    start(
        fault == Fault.KILL_SINGLE_HOST
            ? SimulatedVolumes.singleHost(seed, 3)
            : SimulatedVolumes.cluster(seed, 3),
        SyncSpeed.DEFAULT);
    lose(1);
    var remaining = new AtomicInteger(step);
    interruptWhen(
        () ->
            !filesIn(3).isEmpty()
                && (remaining.getAndDecrement() == 0
                    || !world.node(1).volumes().records().getFirst().trash().isEmpty()),
        reached -> {
          switch (fault) {
            case POWER_FAILURE, KILL_SINGLE_HOST -> killAll();
            case KILL_NODE -> reached.node().process().kill();
            case LOSE_NEW_POOL -> pool(3).setReachable(false);
          }
        });
    world.run(Duration.ofSeconds(step % 2 == 0 ? 1 : 12));
    pool(3).heal();
    world.startNodes();
    assertFinishes();
    return remaining.get() < 0;
  }

  @Tag("slow")
  @Test
  void aNodeThatReturnsDuringAReplacementReleasesTheOldFile() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 3), new SyncSpeed(4 << 10, 4 << 10));
    world.setReplaceAfter(Optional.empty());
    lose(1);
    world.stopNodes();
    world.startNodes();
    world.await(
        "all nodes run the volume",
        () -> world.nodes().stream().allMatch(node -> node.running("v").isPresent()));
    world.node(1).stop();
    world.setReplaceAfter(Optional.of(Duration.ZERO));
    awaitRebuild();
    world.heal();
    world.await("node 1 runs the volume", () -> world.node(1).running("v").isPresent());
    SimulatedVolumes.Command<Integer> members =
        node -> node.running("v").orElseThrow().mirror().status().members().size();
    assertThat(world.call(world.node(1), members)).isEqualTo(3);

    assertFinishes();
    assertThat(world.call(world.node(1), members)).isEqualTo(2);
  }

  private void markFirstBlockUncertain() throws IOException {
    world.run(Duration.ofSeconds(10));
    world.execute(node ->
        node.running("v")
            .orElseThrow()
            .mirror()
            .damage()
            .uncertain(BadBlockLog.of(new SectorRange(0, 8))));
  }

  @Test
  void uncertainSectorsKeepNeitherALostNorAnIdenticalFile() throws IOException {
    startSingleHost(3, SyncSpeed.DEFAULT);
    loseAndReplace(1);
    markFirstBlockUncertain();
    assertFinishes();

    world.execute(node -> node.volumes().setDrained(pool(2).label(), true));
    world.await("the moved file is removed", () -> filesIn(2).isEmpty());
  }

  @Test
  void aMovedFileWithAnotherVersionOfUncertainSectorsIsKept() throws IOException {
    startSingleHost(3, SyncSpeed.DEFAULT);
    markFirstBlockUncertain();
    world.setStepListener(_ -> {
      if (!world.node(1).volumes().records().getFirst().trash().isEmpty()) {
        filesIn(1).forEach(file -> file.poke(SimulatedVolumes.DATA_OFFSET, new byte[] {1}));
      }
    });
    world.execute(node -> node.volumes().setDrained(pool(1).label(), true));
    assertKept(1);

    world.execute(node -> node.running("v").orElseThrow().mirror().damage().acknowledge());
    assertFinishes();
  }

  @Test
  void aFileThatIsLostWhileItsPeerMovesIsRemoved() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    world.setStepListener(step -> {
      if (step.what().equals("after create")) {
        pool(2).setReachable(false);
      }
      step.node().sleep(Duration.ofSeconds(1)); // The move ends before the next pass.
    });
    world.execute(node ->
        node.volumes().replaceMember("v", pool(1).label(), Optional.of(pool(3).label()), false));
    world.setStepListener(_ -> {});
    world.awaitInSync("v");
    pool(2).heal();
    assertFinishes();
  }

  @Test
  void aFileIsRemovedAfterItsPeerHasMovedAndItsReAddWasInterrupted() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    world.setReplaceAfter(Optional.empty());
    lose(1);
    world.execute(node ->
        node.volumes().replaceMember("v", pool(2).label(), Optional.of(pool(3).label()), false));
    world.run(LONG_TIME);
    pool(1).heal();
    interruptWhen(() -> true, _ -> pool(1).setReachable(false));
    world.setReplaceAfter(Optional.of(Duration.ZERO));

    assertFinishes();
  }

  @Test
  void aMemberThatCannotBeReAddedIsReplacedInItsOwnPool() throws IOException {
    startSingleHost(2, SyncSpeed.DEFAULT);
    world.setStepListener(step -> {
      if (step.what().startsWith("before a write")) {
        pool(1).setReachable(false); // The member misses the new size.
      }
    });
    world.run(Duration.ofSeconds(30));
    world.setCountsFileWrites(true);
    world.execute(node -> node.volumes().grow("v", 2 * SimulatedVolumes.SIZE, false));
    world.setStepListener(_ -> {});
    pool(1).heal();
    VolumeLivenessChecker.awaitRecovery(world);
    world.verify("v");
  }

  @Test
  void aFileIsRemovedAfterBothMembersWereReplacedInTurn() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    loseAndReplace(1);
    loseAndReplace(2);
    pool(1).heal();

    world.await("the oldest file is removed", () -> filesIn(1).isEmpty());
    assertFinishes();
  }

  @Tag("slow")
  @Test
  void aFileThatWasUsedElsewhereWithAnotherDiskIsKept() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    SimulatedPool.Disk taken = pool(1).disk().copy();
    loseAndReplace(1);
    loseAndReplace(2);
    // The volume's event count must exceed the one that the file reaches elsewhere.
    for (int i = 0; i < 3; i++) {
      world.setReplaceAfter(Optional.empty());
      lose(3);
      pool(3).heal();
      world.awaitInSync("v");
    }

    SimulatedVolumes elsewhere = SimulatedVolumes.singleHost(Seeds.first() + 1, 0);
    elsewhere.addPool("h1", "p1", taken);
    elsewhere.addPool("h1", "other");
    elsewhere.adopt("v", Optional.empty());
    elsewhere.execute(node -> {
      node.startByOperator("v", false);
      var _ = node.volumes().addMember("v", "h1:other", false);
      node.running("v")
          .orElseThrow()
          .clientDevice()
          .write(0, ByteBuffer.allocate(4096).putLong(0, -1));
    });
    elsewhere.awaitInSync("v");
    pool(1)
        .disk()
        .files()
        .replaceAll((_, _) -> List.copyOf(taken.files().values()).getFirst().copy());
    pool(1).heal();

    assertKept(1);
  }

  @Test
  void replacedFilesThatWereLastUsedTogetherAreKept() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    SimulatedPool.Disk companion = pool(2).disk().copy();
    loseAndReplace(1);
    loseAndReplace(2);
    pool(2).mount(companion);
    world.stopNodes();
    world.heal();
    assertKept(1);

    world.deleteFile(
        world.strays(StrayKind.KEPT).stream()
            .filter(file -> file.pool().equals(pool(2).label()))
            .findAny()
            .orElseThrow());
    assertKept(1);
  }

  @Test
  void aCopyWhoseSuperblockWasErasedIsNotMistakenForAFailedAttempt() throws IOException {
    startSingleHost(3, SyncSpeed.DEFAULT);
    loseAndReplace(1);
    filesIn(1).forEach(file -> file.poke(0, new byte[8192]));
    world.heal();

    assertKept(1);
  }

  @Test
  void aPausedNodeDoesNotActOnAnOldCheck() throws IOException {
    startSingleHost(3, SyncSpeed.DEFAULT);
    loseAndReplace(1);
    world.setReplaceAfter(Optional.empty());
    world.setStepListener(step -> {
      if (step.what().equals("before remove")) {
        step.node().process().pause();
      }
    });
    pool(1).heal();
    world.await("the removal is decided", () -> !world.node(1).process().isRunning());
    world.setStepListener(_ -> {});
    pool(3).setReachable(false);
    world.run(RemovalTimer.LIMIT.plusSeconds(1));
    world.node(1).process().resume();
    assertKept(1);

    world.heal();
    assertFinishes();
  }

  @Test
  void failedAttemptsDoNotUseUpTheOnlySuitablePool() throws IOException {
    startSingleHost(3, SLOW);
    lose(1);
    for (int attempt = 0; attempt < 3; attempt++) {
      awaitRebuild();
      lose(3);
      world.run(Duration.ofSeconds(8));
      pool(3).heal();
    }

    assertFinishes();
  }

  @Test
  void aPoolWhoseNewFilesFailIsPassedOver() throws IOException {
    startSingleHost(4, SyncSpeed.DEFAULT);
    pool(3).setCapacity(2L << 30);
    world.setStepListener(_ -> filesIn(3).forEach(SimulatedPoolFile::breakDown));
    lose(1);

    world.awaitInSync("v");
    assertThat(filesIn(3)).hasSize(1);
    assertThat(filesIn(4)).hasSize(1);
  }

  @Test
  void aNewCopyThatIsLostBeforeItsRecordIsUpdatedIsReplaced() throws IOException {
    startSingleHost(4, SLOW);
    pool(3).setCapacity(2L << 30);
    lose(1);
    awaitRebuild();
    interruptWhen(
        () -> world.node(1).volumes().records().getFirst().owner() != VolumeRecord.NO_OWNER,
        step -> step.node().sleep(Duration.ofSeconds(10)));
    world.run(Duration.ofSeconds(3));
    lose(3);
    world.stopNodes();
    world.startNodes();

    assertFinishes();
    assertThat(world.poolsOf(array)).containsExactly("h1:p2", "h1:p4");
  }

  @Test
  void aMemberThatReturnsToTheRoleOfAnotherLostOneLeavesNoFile() throws IOException {
    world = SimulatedVolumes.singleHost(Seeds.first(), 4);
    world.setSyncSpeed(SLOW);
    var request =
        new VolumeRequest(
            "v", SimulatedVolumes.SIZE, 3, 0, List.of("h1:p1", "h1:p2", "h1:p3"), false);
    world.execute(node -> node.volumes().create(request, false));
    world.awaitInSync("v");
    lose(1);
    awaitRebuild();
    lose(2);
    pool(1).heal();
    world.awaitInSync("v");
    world.run(Duration.ofSeconds(3));
    world.heal();

    world.await("the displaced file is removed", () -> filesIn(2).isEmpty());
    world.verify("v");
  }
}
