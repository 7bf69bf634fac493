package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.tiers.RepetitionsAfter;
import io.mirrorctl.volume.snapshot.SnapshotSchedules;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests schedules while nodes, clocks, pools and ZooKeeper fail. Hours pass by jumps of the clocks.
 */
@Tag("slow")
@SimulatesNodes
class ScheduleSimulationTest {
  private static final Instant START = Instant.parse("2026-01-01T00:00:00Z");
  private static final long YEAR = 365 * 24;

  private SimulatedVolumes world;
  private UUID array;
  private long hour;

  private void start(SimulatedVolumes created, String policy) throws IOException {
    world = created;
    world.setReplaceAfter(Optional.empty());
    array =
        world.create(
            "v", world.pools().stream().limit(2).map(SimulatedPool::label).toArray(String[]::new));
    keep(policy);
    takeAt(0);
  }

  private void startSingleHost(String policy) throws IOException {
    start(SimulatedVolumes.singleHost(Seeds.first(), 2), policy);
  }

  private void keep(String policy) throws IOException {
    world.execute(node -> node.volumes().schedules().set("v", SnapshotPolicy.parse(policy), false));
  }

  private void setClocks(long next) {
    hour = next;
    jumpClocksTo(START.plus(Duration.ofHours(hour)).plusNanos(world.simulation().nanos()));
  }

  private void jumpClocksTo(Instant time) {
    world
        .nodes()
        .forEach(node ->
            node.process().jumpWallClock(Duration.between(node.env().wallClock().instant(), time)));
  }

  private void restartNodes() {
    for (int number = 1; number <= world.nodes().size(); number++) {
      world.restart(number);
    }
    setClocks(hour);
    world.heal();
  }

  private void idleAt(long next) {
    setClocks(next);
    world.run(Duration.ofSeconds(3));
  }

  /** Waits for the snapshot of each hour, and for the deletions that follow it. */
  private void takeAt(long... hours) {
    for (long next : hours) {
      setClocks(next);
      world.await("the scheduled snapshot exists", () -> hours().contains(next));
      world.run(Duration.ofSeconds(2));
    }
  }

  private List<SnapshotRecord> ready() {
    try {
      return world.call(world.anyNode(), node -> node.volumes().snapshots().list()).stream()
          .map(SnapshotInfo::record)
          .filter(one -> one.state() == SnapshotRecord.State.READY)
          .toList();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Returns the hours in which the current volume's scheduled snapshots were taken. */
  private List<Long> hours() {
    return ready().stream()
        .filter(one -> one.array().equals(array) && SnapshotId.isScheduled(one.uuid()))
        .map(one -> Duration.between(START, one.time().truncatedTo(ChronoUnit.HOURS)).toHours())
        .toList();
  }

  private SnapshotSchedules.Status status() throws IOException {
    return world.call(world.anyNode(), node -> node.volumes().schedules().refresh()).getFirst();
  }

  private void killAt(String what) {
    world.setStepListener(step -> {
      if (step.what().equals(what)) {
        world.setStepListener(_ -> {});
        step.node().process().kill();
      }
    });
  }

  @ParameterizedTest
  @RepetitionsAfter(1)
  @ValueSource(
      strings = {
        "after finish",
        "after update",
        "after prepare",
        "after activate",
        "before finish"
      })
  void anotherNodeContinuesWhenTheMaintainerDies(String step) throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2), "hourly=2");
    killAt(step);
    takeAt(1);
    assertThat(world.liveNodes()).hasSize(2);
    assertThat(hours()).containsExactly(0L, 1L);
    takeAt(2);
    assertThat(hours()).containsExactly(1L, 2L);
  }

  @Test
  void aPeriodGetsOneSnapshot() throws IOException {
    startSingleHost("daily=3");
    List<String> steps = new ArrayList<>();
    world.setStepListener(step -> steps.add(step.what()));
    world.stopNodes();
    restartNodes();
    world.awaitInSync("v");
    idleAt(23);
    world.run(Duration.ofSeconds(20));
    assertThat(steps).as("the steps later in the period").doesNotContain("before prepare");
    takeAt(24, 100);
    assertThat(hours()).containsExactly(0L, 24L, 100L);
  }

  @Test
  void manualSnapshotsAndThoseOfAnEarlierVolumeSurvive() throws IOException {
    startSingleHost("hourly=1");
    UUID earlier = array;
    world.delete("v");
    world.await("the schedule has been removed", () -> world.isPurged(earlier));
    array = world.create("v");
    world.execute(node -> node.volumes().snapshots().create("v", "auto-20260101T0100Z", false));
    List<SnapshotRecord> foreign = ready();
    idleAt(1);
    assertThat(hours()).isEmpty();
    keep("hourly=1");
    takeAt(2, 3);
    assertThat(ready()).as("the snapshots of others").containsAll(foreign).hasSize(3);
    takeAt(1, 0);
    assertThat(ready()).extracting(SnapshotRecord::name).doesNotHaveDuplicates();
  }

  @Test
  void clocksThatJumpByAYearExpireOneSnapshotAtMost() throws IOException {
    startSingleHost("hourly=3");
    takeAt(1, 2, YEAR);
    assertThat(hours()).containsExactly(1L, 2L, YEAR);
    takeAt(3);
    assertThat(hours()).as("the snapshots beside a future one").containsExactly(1L, 2L, 3L, YEAR);
    takeAt(-YEAR);
    assertThat(hours()).containsExactly(-YEAR, 1L, 2L, 3L, YEAR);
    takeAt(4);
    assertThat(hours()).containsExactly(2L, 3L, 4L, YEAR);
  }

  @Test
  void aClockThatIsCorrectedBackwardsSkipsNoPeriod() throws IOException {
    startSingleHost("hourly=2");
    takeAt(1, 2);
    idleAt(0);
    for (long next = 1; next <= 2; next++) {
      long repeated = next;
      setClocks(repeated);
      world.await(
          "the hour has a new snapshot", () -> Collections.frequency(hours(), repeated) == 2);
    }
    List<SnapshotRecord> before = ready();
    world.run(Duration.ofSeconds(20));
    assertThat(hours()).containsExactly(1L, 1L, 2L, 2L);
    assertThat(before).as("the snapshots earlier in the hour").containsAll(ready());
    takeAt(3, 4);
    assertThat(hours()).containsExactly(3L, 4L);
  }

  @Test
  void aFailureIsReportedImmediatelyAndOtherNodesFollowWithinAMinute() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2), "hourly=1");
    world.pools().forEach(pool -> pool.setReflinks(false));
    jumpClocksTo(START.plus(Duration.ofHours(1)));
    world.run(Duration.ofSeconds(10));
    assertThat(missedOnEachNode()).containsExactlyInAnyOrder(true, false, false);

    jumpClocksTo(START.plus(Duration.ofMinutes(61)));
    assertThat(missedOnEachNode()).containsOnly(true);
  }

  private List<Boolean> missedOnEachNode() throws IOException {
    List<Boolean> missed = new ArrayList<>();
    for (var node : world.nodes()) {
      missed.add(world.call(node, one -> one.volumes().schedules().refresh()).getFirst().missed());
    }
    return missed;
  }

  @Test
  void aRestoredPolicyPrunesSlowlyAndALostOneNotAtAll() throws IOException {
    start(SimulatedVolumes.cluster(Seeds.first(), 2), "hourly=1");
    SimulatedZooKeeperBackup backup = world.backUp();
    keep("hourly=24");
    takeAt(1, 2, 3, 4);
    world.restore(backup);
    restartNodes();
    world.awaitInSync("v");
    idleAt(4);
    assertThat(hours()).containsExactly(0L, 1L, 2L, 3L, 4L);
    takeAt(5);
    assertThat(hours()).containsExactly(4L, 5L);

    world.eraseZooKeeperImmediately();
    restartNodes();
    world.adopt("v", Optional.empty());
    world.execute(node -> node.startByOperator("v", true));
    world.awaitInSync("v");
    idleAt(6);
    assertThat(status().policy()).isEmpty();
    assertThat(hours()).containsExactly(4L, 5L);
    keep("hourly=2");
    takeAt(6);
    assertThat(hours()).containsExactly(5L, 6L);
  }

  @Test
  void aRefusedSnapshotEvictsNothingAndIsReported() throws IOException {
    startSingleHost("hourly=24");
    takeAt(1, 2, 3, 4);
    world.pools().getFirst().setReflinks(false);
    keep("hourly=1");
    idleAt(6);
    assertThat(hours()).as("the snapshots after a refusal").hasSize(5);
    assertThat(status().missed()).as("missed, in the hour of the first attempt").isTrue();
    idleAt(7);
    keep("hourly=1");
    assertThat(status().missed()).isTrue();
    assertThat(status().failure()).isPresent();

    world.pools().getFirst().setReflinks(true);
    takeAt(7);
    assertThat(hours()).as("the snapshots after one pruning").containsExactly(4L, 7L);
    assertThat(status().missed()).isFalse();
    assertThat(status().failure()).isEmpty();
  }

  @Test
  void anOpenSnapshotIsKeptAndDelaysNoOther() throws IOException {
    startSingleHost("hourly=1");
    SnapshotId id = ready().getFirst().id();
    try (BlockDevice _ =
        world.call(
            world.node(1), node -> node.host().pools().getLast().pool().images().openImage(id))) {
      takeAt(1, 2);
      assertThat(hours()).as("the snapshots while one is open").containsExactly(0L, 2L);
    }
    takeAt(3);
    assertThat(hours()).containsExactly(3L);
  }

  @Test
  void aLostSnapshotDisplacesNoReadableOne() throws IOException {
    startSingleHost("hourly=2");
    takeAt(1);
    SnapshotId lost = ready().getLast().id();
    world.pools().forEach(pool -> pool.disk().images().remove(lost));
    takeAt(2);
    assertThat(hours()).as("the snapshots beside a lost one").containsExactly(0L, 1L, 2L);
    takeAt(3);
    assertThat(hours()).containsExactly(2L, 3L);
  }

  @Test
  void anUnavailableSnapshotIsKept() throws IOException {
    startSingleHost("hourly=1");
    world.pools().getFirst().disk().images().clear();
    world.pools().getLast().setReachable(false);
    world.write("v");
    takeAt(1);
    assertThat(hours()).as("the snapshots while a pool is unavailable").containsExactly(0L, 1L);
  }

  /** Runs an action between the next snapshot and its pruning, and expects the schedule to stop. */
  private void assertStoppedBy(SimulatedVolumes.Action action) throws IOException {
    startSingleHost("hourly=1");
    var paused = new AtomicBoolean();
    var resume = new CompletableFuture<Boolean>();
    world.setStepListener(step -> {
      if (step.what().equals("after finish")) {
        paused.set(true);
        boolean _ = resume.join();
      }
    });
    setClocks(1);
    world.await("an image is finished", paused::get);
    world.execute(action);
    resume.complete(true);
    idleAt(1);
    idleAt(2);
    assertThat(hours()).as("the snapshots of a stopped schedule").containsExactly(0L, 1L);
  }

  @Test
  void anIncompleteRollbackStopsTheSchedule() throws IOException {
    assertStoppedBy(node -> node.running("v").orElseThrow().mirror().incomplete().set());
    world.execute(node -> node.running("v").orElseThrow().mirror().incomplete().clear());
    takeAt(2);
    assertThat(hours()).containsExactly(2L);
  }

  @Test
  void aScheduleThatIsTurnedOffDeletesNothing() throws IOException {
    assertStoppedBy(node -> node.volumes().schedules().set("v", SnapshotPolicy.OFF, false));
  }

  @Test
  void aFailingVolumeDoesNotStarveAnotherInItsPools() throws IOException {
    startSingleHost("hourly=1");
    // Members that differ fail every snapshot.
    world
        .pools()
        .getFirst()
        .disk()
        .files()
        .values()
        .iterator()
        .next()
        .poke(SimulatedVolumes.DATA_OFFSET + 4096, new byte[] {1});
    world.execute(node -> node.check("v"));
    array = world.create("w");
    world.execute(
        node -> node.volumes().schedules().set("w", SnapshotPolicy.parse("hourly=1"), false));
    takeAt(1, 2);
    assertThat(hours()).containsExactly(2L);
    assertThat(status().failure()).isPresent();
  }
}
