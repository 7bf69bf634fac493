package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.tuple;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.volume.restore.SnapshotChecker;
import io.mirrorctl.volume.restore.SnapshotChecker.CopyResult;
import io.mirrorctl.volume.restore.SnapshotChecker.Outcome;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.CopyWork;
import io.mirrorctl.volume.state.SnapshotInfo;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Simulates how the snapshots of a volume in the first two of three pools regain their copies. */
@ExtendWith(SuppressLogging.class)
class SnapshotBuildSimulationTest {
  private static final int SIZE = (int) SimulatedDependentWrites.VOLUME_BYTES;

  private final Map<SnapshotId, byte[]> origins = new HashMap<>();
  private SimulatedVolumes world;
  private SimulatedSnapshots snapshots;
  private SimulatedPool first;
  private SimulatedPool second;
  private SimulatedPool third;

  private void start(long seed, String... names) throws IOException {
    start(SimulatedVolumes.cluster(seed, 3), names);
  }

  private void start(SimulatedVolumes hosts, String... names) throws IOException {
    world = hosts;
    world.setReplaceAfter(Optional.empty());
    first = world.pools().get(0);
    second = world.pools().get(1);
    third = world.pools().get(2);
    snapshots = new SimulatedSnapshots(world);
    origins.clear();
    for (String name : names) {
      take(name);
    }
  }

  private void take(String name) throws IOException {
    SnapshotId id = snapshots.take(name).record().id();
    origins.put(id, first.disk().images().get(id).image().peek(0, SIZE));
    snapshots.writes().awaitBurst();
  }

  private SimulatedImages.Files copy(SimulatedPool pool, String name) {
    return pool.disk().images().entrySet().stream()
        .filter(entry -> entry.getKey().name().equals(name))
        .findFirst()
        .orElseThrow()
        .getValue();
  }

  private void drain(SimulatedPool pool) throws IOException {
    world.setReplaceAfter(Optional.of(Duration.ofHours(1)));
    world.execute(node -> node.volumes().setDrained(pool.label(), true));
  }

  private List<CopyWork> work() throws IOException {
    return world.call(
        world.anyNode(),
        node -> node.volumes().snapshots().copyWork(node.volumes().snapshots().refresh()));
  }

  /** Waits until exactly these pools have the snapshots, and checks their data and records. */
  private void awaitCopiesIn(SimulatedPool... pools) throws IOException {
    List<SimulatedPool> wanted = List.of(pools);
    world.await(
        "the snapshots are in their pools",
        () ->
            world.pools().stream()
                .allMatch(pool ->
                    pool.builds().files().isEmpty()
                        && pool.disk().images().size()
                            == (wanted.contains(pool) ? origins.size() : 0)
                        && pool.disk().images().values().stream()
                            .noneMatch(files -> files.damaged().get())));
    for (SimulatedPool pool : wanted) {
      origins.forEach((id, data) ->
          assertThat(Arrays.mismatch(pool.disk().images().get(id).image().peek(0, SIZE), data))
              .as("the first wrong byte of %s in %s", id.label(), pool.label())
              .isEqualTo(-1));
    }
    snapshots.checkImages();
    world.run(Duration.ofSeconds(70)); // A pool leaves the records a minute after its removal.
    for (SnapshotInfo snapshot : snapshots.list()) {
      assertThat(snapshot.copies().stream().map(SnapshotInfo.Copy::pool))
          .containsExactlyInAnyOrderElementsOf(wanted.stream().map(SimulatedPool::uuid).toList());
    }
    assertThat(work()).isEmpty();
  }

  @Test
  void snapshotsLeaveADrainedPoolAndShareTheirBlocksAsBefore() throws IOException {
    start(1);
    byte[] shared = new byte[512 << 10];
    Arrays.fill(shared, (byte) 7);
    world.execute(node ->
        node.running("v").orElseThrow().clientDevice().write(256 << 10, ByteBuffer.wrap(shared)));
    for (String name : List.of("a", "b", "c", "d")) {
      take(name);
    }
    long original = addedBytes(first);

    drain(first);

    awaitCopiesIn(second, third);
    assertThat(addedBytes(third)).isLessThan(original * 11 / 10).isLessThan(shared.length);
  }

  /** Returns what the images occupy beside the member. */
  private static long addedBytes(SimulatedPool pool) {
    return pool.usedBytes() - pool.disk().files().values().iterator().next().allocated();
  }

  /**
   * Returns the copies' results of a check that lists them before a change, and reads them after.
   */
  private List<CopyResult> checkAcross(Executable change) throws Throwable {
    var listed = new AtomicBoolean();
    var changed = new CompletableFuture<Void>();
    VolumeCopies.Progress pause =
        (_, _) -> {
          listed.set(true);
          Await.join(changed);
        };
    CompletableFuture<List<SnapshotChecker.Result>> check =
        world.submit(
            world.anyNode(), node -> node.volumes().copies().checker().checkAll("v", pause));
    world.await("the check has begun", listed::get);
    change.execute();
    changed.complete(null);
    world.await("the check has ended", check::isDone);
    return Await.join(check).stream().flatMap(result -> result.copies().stream()).toList();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCheckFollowsTheCopiesThatMoveWhileItRuns(boolean wasDamaged) throws Throwable {
    start(1, "a", "b");
    copy(first, "a").damaged().set(wasDamaged);

    List<CopyResult> results =
        checkAcross(() -> {
          drain(first);
          awaitCopiesIn(second, third);
          copy(third, "b").image().poke(1 << 20, new byte[] {-1, -1});
        });

    assertThat(results)
        .extracting(CopyResult::pool, CopyResult::outcome)
        .containsExactly(
            tuple(second.label(), Outcome.INTACT),
            tuple(third.label(), Outcome.INTACT),
            tuple(second.label(), Outcome.INTACT),
            tuple(third.label(), Outcome.DAMAGED));
  }

  @Test
  void aCheckKeepsItsResultIfARemainingCopyHasAFault() throws Throwable {
    start(1, "a");

    List<CopyResult> results =
        checkAcross(() -> {
          drain(first);
          awaitCopiesIn(second, third);
          copy(second, "a").image().poke(1 << 20, new byte[] {-1, -1});
        });

    assertThat(results)
        .extracting(CopyResult::pool, CopyResult::outcome)
        .containsExactly(
            tuple(first.label(), Outcome.UNCHECKED), tuple(second.label(), Outcome.DAMAGED));
  }

  @Test
  void aCheckReportsAFailedPoolOfASnapshotWithoutARecord() throws Throwable {
    start(1, "a");
    world.stopNodes();
    world.eraseZooKeeper();
    world.startNodes();
    world.run(Duration.ofSeconds(6)); // All nodes list the pools again.
    assertThat(snapshots.list()).singleElement().matches(snapshot -> !snapshot.recorded());

    List<CopyResult> results = checkAcross(() -> first.setReachable(false));

    assertThat(results)
        .extracting(CopyResult::pool, copy -> copy.fault().isPresent())
        .containsExactly(tuple(first.label(), true), tuple(second.label(), false));
  }

  @Test
  void aCheckReportsTheLossOfAllCopiesWhileItRuns() throws Throwable {
    start(1, "a");

    List<CopyResult> results =
        checkAcross(() -> world.pools().forEach(pool -> pool.disk().images().clear()));

    assertThat(results).hasSize(2).allMatch(copy -> copy.fault().isPresent());
  }

  @Test
  void aSpareGetsNoCopies() throws IOException {
    start(1, "a");

    world.execute(node -> node.volumes().addMember("v", third.label(), false));

    awaitCopiesIn(first, second);
  }

  @Test
  void aTruncatedBaseIsRepairedBeforeItIsUsed() throws IOException {
    start(1, "a", "b");
    second.disk().images().keySet().removeIf(id -> id.name().equals("a"));
    var truncated = new SimulatedPoolFile();
    truncated.extend(4096);
    second
        .disk()
        .images()
        .replaceAll((_, files) -> new SimulatedImages.Files(truncated, files.manifest()));

    awaitCopiesIn(first, second);
  }

  @Test
  void aSingleHostMovesItsSnapshotsToo() throws IOException {
    start(SimulatedVolumes.singleHost(1, 3), "a", "b");

    drain(second);

    awaitCopiesIn(first, third);
  }

  @Test
  void aSnapshotThatAPoolHasMissedLacksACopyUntilThePoolReturns() throws IOException {
    start(1, "a");
    second.setReachable(false);
    snapshots.writes().awaitBurst();
    take("b");

    assertThat(work())
        .containsExactly(
            new CopyWork(
                "v", List.of("v@b"), List.of(), second.label() + " is unavailable", false));
    second.setReachable(true);
    awaitCopiesIn(first, second);
  }

  @Test
  void snapshotsWithoutAVolumeKeepTwoCopies() throws IOException {
    start(1, "a", "b");
    world.call(world.anyNode(), world.deleting("v", snapshots.array()));

    world.removePool(second);

    awaitCopiesIn(first, third);
  }

  @Test
  void aDamagedCopyIsRepairedAlthoughItsNeighbourSharesTheDamage() throws IOException {
    start(1, "a", "b");
    copy(second, "b").image().poke(512 << 10, new byte[] {1});
    copy(second, "a").image().cloneFrom(copy(second, "b").image(), 512 << 10, 512 << 10, 4096);
    copy(second, "a").damaged().set(true);

    world.await("the repair", () -> !copy(second, "a").damaged().get());
    assertThat(copy(second, "a").image().peek(512 << 10, 1))
        .as("the repaired byte")
        .containsExactly(0);
    copy(second, "b").damaged().set(true);
    awaitCopiesIn(first, second);
  }

  @Test
  void aSnapshotThatCannotBeReadHoldsUpNoOtherAndKeepsItsCopies() throws IOException {
    start(1, "a", "b");
    for (SimulatedPool pool : List.of(first, second)) {
      copy(pool, "b").image().poke(1 << 20, new byte[] {-1, -1});
    }

    drain(first);

    world.await("v@a has moved", () -> first.disk().images().size() == 1);
    assertThat(third.disk().images().keySet()).extracting(SnapshotId::name).containsExactly("a");
    assertThat(first.disk().images().keySet()).extracting(SnapshotId::name).containsExactly("b");
    assertThat(work()).flatMap(CopyWork::lacking).containsExactly("v@b");
  }

  @Test
  void aWriteThatTheDiskDropsIsRepeated() throws IOException {
    start(1, "a");
    second.builds().setImageListener(image -> image.dropWrites(1));

    second.disk().images().clear();

    awaitCopiesIn(first, second);
  }

  @Test
  void aSlowBuildContinuesFromItsCheckpoints() throws IOException {
    start(1, "a");
    var turns = new AtomicInteger();
    snapshots.setStepListener(step -> {
      if (step.what().equals("after prepare a build")) {
        turns.incrementAndGet();
        step.node().running("v").orElseThrow().sync().speed(new SyncSpeed(1, 1000));
      }
    });
    // With little room, one piece is in flight.
    leaveRoom(second, 6 << 20);

    second.disk().images().clear();

    awaitCopiesIn(first, second);
    assertThat(turns).hasValueBetween(2, 4);
  }

  private static void leaveRoom(SimulatedPool pool, long bytes) {
    long memberBytes = pool.disk().files().values().iterator().next().size();
    pool.setCapacity((long) ((memberBytes + bytes) / PoolSpace.LIMIT_SHARE));
  }

  @Test
  void theNodeThatContinuesABuildFirstFencesItsPredecessor() throws IOException {
    start(1, "a");
    List<SimulatedNodeProcess> builders = new ArrayList<>();
    List<Map<Integer, Long>> fenced = new ArrayList<>();
    snapshots.setStepListener(step -> {
      if (step.what().equals("after prepare a build")) {
        builders.add(step.node());
        fenced.add(second.fences());
        if (builders.size() == 1) {
          step.node().process().pause();
        }
      }
    });

    second.disk().images().clear();

    world.await("another node builds", () -> builders.size() > 1);
    assertThat(fenced.get(1)).as("the fence").isNotEqualTo(fenced.getFirst());
    world.heal();
    awaitCopiesIn(first, second);
  }

  @Test
  void aSnapshotThatIsDeletedWhileItsNewPoolIsAwayDoesNotReappear() throws IOException {
    start(1, "a");
    snapshots.once("after finish a build", _ -> third.setReachable(false));
    drain(first);
    world.await("the copy is finished", () -> !third.disk().images().isEmpty());

    snapshots.delete("a");
    world.run(Duration.ofSeconds(10));
    third.setReachable(true);
    world.run(Duration.ofSeconds(30));

    assertThat(snapshots.images()).as("the images of the deleted snapshot").isEmpty();
    assertThat(snapshots.list()).isEmpty();
  }

  @Test
  void deleteWaitsForTheTurnOfABuildAndRemovesItsFiles() throws IOException {
    start(1, "a");
    snapshots.once(
        "after prepare a build",
        step -> step.node().running("v").orElseThrow().sync().speed(new SyncSpeed(1, 1000)));
    leaveRoom(second, 6 << 20);
    second.disk().images().clear();
    world.await("the build", () -> !second.builds().files().isEmpty());

    snapshots.delete("a");

    origins.clear();
    awaitCopiesIn();
  }

  @Test
  void anOldCopyThatIsTheLastGoodOneRepairsTheOthersBeforeItIsRemoved() throws IOException {
    start(1, "a");
    snapshots.once(
        "after finish a build",
        _ -> {
          for (SimulatedPool pool : List.of(second, third)) {
            copy(pool, "a").image().poke(1 << 20, new byte[] {-1, -1});
          }
        });

    drain(first);

    awaitCopiesIn(second, third);
  }

  @Test
  void aCopyThatVanishesAfterItsVerificationKeepsTheOldOne() throws IOException {
    start(1, "a");
    snapshots.once("before the last check of a removal", _ -> third.disk().images().clear());

    drain(first);

    world.await(
        "the old copy is removed",
        () -> {
          assertThat(snapshots.images()).as("the copies").hasSizeGreaterThanOrEqualTo(2);
          return first.disk().images().isEmpty();
        });
    awaitCopiesIn(second, third);
  }

  @Test
  void aBuildWaitsForSpaceThatNoVolumeNeeds() throws IOException {
    start(1, "a");
    second.disk().images().clear();
    leaveRoom(second, 4096);

    world.run(Duration.ofSeconds(30));

    assertThat(second.disk().images()).as("the images in the promised space").isEmpty();
    assertThat(work()).singleElement().matches(CopyWork::blocked);
    second.setCapacity(1L << 30);
    awaitCopiesIn(first, second);
  }

  @Test
  void aTruncatedCopyIsRepairedAlthoughNothingReadsIt() throws IOException {
    start(1, "a");
    var truncated = new SimulatedPoolFile();
    truncated.extend(SIZE - 4096);
    second
        .disk()
        .images()
        .replaceAll((_, files) -> new SimulatedImages.Files(truncated, files.manifest()));

    world.await("the repair", () -> copy(second, "a").image().size() == SIZE);

    awaitCopiesIn(first, second);
  }

  @Test
  void aBuildThatKeepsFailingLetsTheOthersPass() throws IOException {
    start(1, "a", "b", "c");
    List<SimulatedPoolFile> images = new ArrayList<>();
    second
        .builds()
        .setImageListener(image -> {
          image.dropWrites(images.isEmpty() ? Integer.MAX_VALUE : 0);
          images.add(image);
        });
    second.disk().images().clear();

    world.run(Duration.ofSeconds(100));
    assertThat(images).as("the builds during a brief failure").hasSize(1);
    world.await("the other builds", () -> second.disk().images().size() == 2);

    assertThat(second.disk().images().keySet())
        .extracting(SnapshotId::name)
        .containsExactly("a", "b");
    images.getFirst().dropWrites(0);
    awaitCopiesIn(first, second);
  }

  @Test
  void aBuildWaitsForTwoRebuildsUnlessTheyArePaused() throws IOException {
    start(SimulatedVolumes.singleHost(1, 3), "a");
    world.setSyncSpeed(new SyncSpeed(1, 100));
    List<String> others = List.of("w", "x");
    for (String name : others) {
      var _ = world.create(name, first.label(), second.label());
      world.execute(node ->
          node.volumes().replaceMember(name, first.label(), Optional.of(third.label()), false));
    }
    world.run(Duration.ofSeconds(2));
    second.disk().images().clear();
    world.run(Duration.ofSeconds(10));

    assertThat(work())
        .containsExactly(
            new CopyWork(
                "v", List.of("v@a"), List.of(), "the copies of other volumes come first", false));

    for (String name : others) {
      world.execute(node -> node.running(name).orElseThrow().sync().pause());
    }
    world.await("the build", () -> !second.disk().images().isEmpty());
  }

  @Test
  void aReplacedPoolHasAReadableLabelAndDelaysNoDeletion() throws IOException {
    start(1, "a");
    second.setReachable(false);
    world.replacePool(second);
    world.pool(second.label()).disableBuilds();
    world.run(Duration.ofSeconds(5));

    SnapshotInfo snapshot = snapshots.list().getFirst();
    assertThat(snapshot.copies())
        .filteredOn(copy -> copy.pool().equals(second.uuid()))
        .extracting(SnapshotInfo.Copy::label)
        .containsExactly("former h2:p");

    long begin = world.simulation().nanos();
    List<SnapshotInfo.Copy> remaining =
        world.call(
            world.anyNode(),
            node -> {
              var _ = node.volumes().snapshots().delete("v", "a", false);
              return node.volumes()
                  .snapshots()
                  .awaitRemoval(snapshot.record().uuid(), Duration.ofMinutes(1));
            });
    assertThat(remaining).isEmpty();
    assertThat(Duration.ofNanos(world.simulation().nanos() - begin))
        .isLessThan(Duration.ofSeconds(5));
    world.run(Duration.ofSeconds(5));
    assertThat(snapshots.list()).isEmpty();
  }

  /** What happens at a step of the builds and removals. */
  enum Fault {
    KILL_NODE,
    PAUSE_NODE,
    KILL_POOL,
    STOP_ZOOKEEPER
  }

  static Stream<Arguments> faults() {
    return Seeds.of(12)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  @ParameterizedTest
  @MethodSource("faults")
  @Tag("slow")
  void everyInterruptedMoveEndsWithTheOriginalData(Fault fault, long seed) throws IOException {
    start(seed, "a", "b");
    var remaining = new AtomicInteger(-1);
    int chosen = Math.floorMod(seed * 7 + fault.name().hashCode(), 24);
    var hasHappened = new AtomicBoolean();
    snapshots.setStepListener(step -> {
      if (step.what().equals("before prepare a build") && remaining.compareAndSet(-1, chosen + 1)) {
        world.setCountsFileWrites(true);
      }
      if (remaining.get() > 0 && remaining.decrementAndGet() == 0) {
        hasHappened.set(true);
        switch (fault) {
          case KILL_NODE -> step.node().process().kill();
          case PAUSE_NODE -> step.node().process().pause();
          case KILL_POOL -> step.pool().orElse(third).setReachable(false);
          case STOP_ZOOKEEPER -> world.zooKeeper().stop();
        }
      }
    });

    drain(first);
    world.await("the fault", hasHappened::get);
    world.run(Duration.ofSeconds(30));
    world.heal();

    awaitCopiesIn(second, third);
  }
}
