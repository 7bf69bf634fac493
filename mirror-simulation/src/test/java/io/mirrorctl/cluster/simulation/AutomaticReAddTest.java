package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Scripted schedules for the automatic re-add and each of its guards, in a simulated cluster. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class AutomaticReAddTest {
  private static final Duration LIMIT = Duration.ofMinutes(1);

  /** A duration that is several times as long as a re-add takes after a first failure. */
  private static final Duration LONG_ENOUGH = Duration.ofSeconds(16);

  private static final SectorRange DATA =
      SectorRange.ofLength(SimulatedCluster.DATA_OFFSET / 512, SimulatedCluster.ARRAY_SECTORS);

  private final Simulation simulation = new Simulation(6);
  private final SimulatedCluster world =
      new SimulatedCluster(
          SimulationProfile.find("unattended").orElseThrow(),
          simulation,
          SimulationEventTrace.hashOnly(simulation));
  private SimulatedSharedDisk disk;
  private SimulatedHost first;
  private SimulatedHost last;

  private interface Command {
    void run(ClusterArray array) throws IOException;
  }

  @BeforeEach
  void start() throws IOException {
    world.start();
    disk = world.disks().getFirst();
    awaitService();
    Comparator<SimulatedHost> bySlot =
        Comparator.comparingInt(host -> host.array().orElseThrow().slot());
    first = Collections.min(world.hosts(), bySlot); // This node performs the re-add.
    last = Collections.max(world.hosts(), bySlot);
    for (SimulatedSharedDisk extra : world.disks().subList(2, world.disks().size())) {
      run(
          first,
          array -> {
            array.array().members().fail(extra.name());
            array.array().members().growMembers(2);
          });
    }
  }

  private void await(String what, BooleanSupplier condition) {
    assertThat(simulation.runUntil(condition, LIMIT)).as(what).isTrue();
  }

  private void awaitService() {
    world.hosts().forEach(SimulatedHost::resetServed);
    await(
        "all nodes serve",
        () ->
            world.hosts().stream().allMatch(host -> host.array().isPresent() && host.hasServed()));
  }

  private void run(SimulatedHost host, Command command) {
    CompletableFuture<Void> done =
        host.incarnation()
            .orElseThrow()
            .submit(() -> {
              command.run(host.array().orElseThrow());
              return null;
            });
    await("the command ends", done::isDone);
    done.join();
  }

  private void failWith(SimFault fault) {
    disk.inject(fault);
    await("the disk is failed", () -> !world.bitmapChecker().isInUse(disk));
    awaitService();
  }

  private void unplug() {
    failWith(SimFault.everything(IoFailure.GONE));
  }

  private void restart(SimulatedHost host) {
    host.kill();
    host.restart();
    awaitService();
  }

  private void awaitReturn() {
    await("the disk is re-added", () -> world.bitmapChecker().isInSync(disk));
    awaitService();
  }

  private byte[] superblock() {
    return disk.storage().peek(SimulatedCluster.SUPERBLOCK_OFFSET, 512);
  }

  private ReAddStatus assertStaysOut(Duration time) {
    byte[] before = superblock();
    simulation.run(time);
    assertThat(Arrays.equals(superblock(), before)).as("the disk stays out").isTrue();
    return first.array().orElseThrow().array().reAdd().status().stream()
        .filter(status -> status.disk().equals(disk.name()))
        .findFirst()
        .orElseThrow();
  }

  private DiskRemedy remedy() {
    return first.array().orElseThrow().array().reAdd().unusedDisks().stream()
        .filter(unused -> unused.disk().equals(disk.name()))
        .findFirst()
        .orElseThrow()
        .remedy();
  }

  private ReAddStatus assertNeedsOperator() {
    disk.heal();
    ReAddStatus status = assertStaysOut(LONG_ENOUGH);
    assertThat(status.state()).isEqualTo(ReAddStatus.State.MANUAL);
    return status;
  }

  @Test
  void redundancyReturnsAfterASecondFailureDuringTheRebuild() {
    unplug();
    disk.heal();
    world
        .triggers()
        .schedule(
            Optional.empty(),
            TriggerPoint.FILLING,
            2,
            host -> {
              host.crash();
              disk.inject(SimFault.everything(IoFailure.GONE));
            });
    await(
        "the rebuild begins",
        () -> world.hosts().stream().anyMatch(host -> host.process().isKilled()));
    await("the disk fails again", () -> !world.bitmapChecker().isInUse(disk));
    world.recoverAndVerify();
  }

  @Test
  void theCauseSurvivesARestartOfAllNodesWithoutTheDisk() {
    unplug();
    world.hosts().forEach(host -> host.connectivity().cut(disk));
    world.powerCut();
    world.hosts().forEach(SimulatedHost::restart);
    awaitService();
    disk.heal();
    world.hosts().forEach(host -> host.connectivity().restore(disk));
    awaitReturn();
    world.recoverAndVerify();
  }

  @Test
  void theCauseSurvivesADeathOfAllNodesDuringADegradedStart() {
    world.hosts().forEach(SimulatedHost::kill);
    world.hosts().forEach(host -> host.connectivity().cut(disk));
    world.hosts().forEach(SimulatedHost::restart);
    await("the superblock drops the disk", () -> !world.bitmapChecker().isInUse(disk));
    world.hosts().forEach(host -> host.connectivity().restore(disk));
    restartAll(false);
    awaitReturn();
  }

  /** Makes the first node fail the disk while no other node accesses it. */
  private void failOnFirstNode(SimFault fault) {
    world.stopClients();
    simulation.run(Duration.ofSeconds(1));
    disk.inject(fault);
    ClusterArray array = first.array().orElseThrow();
    var _ =
        first
            .incarnation()
            .orElseThrow()
            .submit(() -> {
              array.device().read(0, ByteBuffer.allocate(SimulatedCluster.ARRAY_SECTORS * 512));
              return null;
            });
    awaitOn(last, peer -> peer.waits().stream().anyMatch(ArrayWait.Unrecorded.class::isInstance));
  }

  /** Polls on a thread of the node, because the test's own thread must not wait for a lock. */
  private void awaitOn(SimulatedHost host, Predicate<MirrorArray> condition) {
    run(
        host,
        array -> {
          while (!condition.test(array.array())) {
            try {
              host.env().sleep(Duration.ofNanos(100_000));
            } catch (InterruptedException e) {
              throw new AssertionError(e);
            }
          }
        });
  }

  private void killFirstNodeAndAwaitReturn() {
    first.kill();
    disk.heal();
    await("the disk is failed", () -> !world.bitmapChecker().isInUse(disk));
    await("the disk is re-added", () -> world.bitmapChecker().isInSync(disk));
  }

  @Test
  void theCauseSurvivesTheDeathOfTheNodeThatAnnouncedTheFailure() {
    failOnFirstNode(SimFault.reads(DATA, IoFailure.GONE));
    killFirstNodeAndAwaitReturn();
  }

  @Test
  void theCauseOfACacheLossSurvivesADeathAfterTheSuperblockWrites() {
    failOnFirstNode(SimFault.reads(DATA, IoFailure.VOLATILE_LOSS).once());
    awaitOn(first, array -> array.status().degraded());
    killFirstNodeAndAwaitReturn();
  }

  @Test
  void aDiskWithMediumErrorsStaysOut() {
    failWith(SimFault.writes(DATA, IoFailure.MEDIUM));
    assertThat(assertNeedsOperator().cause()).isEqualTo(DiskFailureCause.DISK_ERROR);
  }

  @Test
  void failCancelsTheReAddOfAFaultyDisk() {
    unplug();
    run(last, array -> array.array().members().fail(disk.name()));
    assertThat(assertNeedsOperator().cause()).isEqualTo(DiskFailureCause.OPERATOR);

    run(last, array -> array.array().members().reAdd(disk.name()));
    awaitReturn();
    unplug();
    disk.heal();
    awaitReturn();
  }

  @Test
  void failWinsAgainstAReAddInProgress() {
    unplug();
    disk.heal();
    byte[] before = superblock();
    await("the re-add begins", () -> !Arrays.equals(superblock(), before));
    run(last, array -> array.array().members().fail(disk.name()));
    assertThat(assertNeedsOperator().cause()).isEqualTo(DiskFailureCause.OPERATOR);
  }

  @Test
  void aRemovalByAnEarlierReleaseCancelsTheReAdd() {
    last.actAsEarlierRelease(true);
    restart(last);
    unplug();
    run(last, array -> array.array().members().remove(disk.name()));
    last.kill();
    disk.heal();
    simulation.run(LONG_ENOUGH);
    assertThat(world.bitmapChecker().isInUse(disk)).as("the disk stays out").isFalse();
  }

  @Test
  void aRecordedCauseCountsForOneFailureOnly() {
    unplug();
    restartAll(true);
    run(first, array -> array.array().members().reAdd(disk.name()));
    awaitReturn();
    run(first, array -> array.array().members().fail(disk.name()));
    restartAll(false);
    // The failure record stores this text, and earlier releases read it.
    assertThat(assertNeedsOperator().reason())
        .contains(
            "the disk has been used elsewhere or restored from a copy since its failure was recorded");
    assertThat(remedy()).isEqualTo(DiskRemedy.RE_ADD);
  }

  private void restartAll(boolean earlierRelease) {
    world.hosts().forEach(SimulatedHost::kill);
    disk.heal();
    world.hosts().forEach(host -> host.actAsEarlierRelease(earlierRelease));
    world.hosts().forEach(SimulatedHost::restart);
    awaitService();
  }

  @Test
  void aNodeOfAnEarlierReleaseSuspendsTheReAdd() {
    unplug();
    last.actAsEarlierRelease(true);
    last.connectivity().cut(disk);
    restart(last);
    last.connectivity().restore(disk);
    assertThat(assertNeedsOperator().reason()).contains("earlier release");
    last.actAsEarlierRelease(false);
    restart(last);
    awaitReturn();
  }

  @Test
  void noReAddIsPromisedThatAnotherNodePrevents() {
    last.actAsEarlierRelease(true);
    restart(last);
    unplug();
    simulation.run(LONG_ENOUGH);
    assertThat(remedy()).isEqualTo(DiskRemedy.FIX_CONNECTION);
  }

  @Test
  void anUnstableLinkOfOneNodeDelaysTheReAdd() {
    unplug();
    disk.heal();
    for (int i = 0; i < 8; i++) {
      last.connectivity().cut(disk);
      var _ = assertStaysOut(Duration.ofMillis(1100));
      last.connectivity().restore(disk);
      var _ = assertStaysOut(Duration.ofMillis(1900));
    }
    awaitReturn();
  }

  @Test
  void aFlappingDiskBacksOffAndIsLockedOut() {
    for (int i = 0; i < 5; i++) {
      unplug();
      disk.heal();
      var _ = assertStaysOut(Duration.ofSeconds(2L << i));
      awaitReturn();
    }
    unplug();
    disk.heal();
    assertThat(assertStaysOut(Duration.ofSeconds(70)).cause()).isEqualTo(DiskFailureCause.FLAPPING);
    assertThat(remedy()).isEqualTo(DiskRemedy.FIX_CONNECTION);
  }

  @Test
  void readErrorsOfTheInSyncDiskProtectTheOldCopy() {
    unplug();
    SimulatedSharedDisk source = world.disks().get(1);
    source.inject(SimFault.reads(SectorRange.ofLength(DATA.start(), 1), IoFailure.MEDIUM));
    run(
        last,
        array ->
            assertThatThrownBy(() -> array.device().read(0, ByteBuffer.allocate(512)))
                .isInstanceOf(IOException.class));
    assertThat(assertNeedsOperator().cause()).isEqualTo(DiskFailureCause.SOURCE_ERRORS);
    assertThat(remedy()).isEqualTo(DiskRemedy.KEEP_AND_ADD_NEW);
  }

  @Test
  void aFullDiskReturnsOnlyAfterATrialWriteSucceeds() {
    failWith(SimFault.writes(DATA, IoFailure.NO_SPACE));
    ReAddStatus status = assertStaysOut(LONG_ENOUGH);
    assertThat(status.cause()).isEqualTo(DiskFailureCause.NO_SPACE);
    assertThat(status.state()).isEqualTo(ReAddStatus.State.WAITING);
    disk.heal();
    awaitReturn();
    world.recoverAndVerify();
  }
}
