package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * A simulation scenario that crashes all hosts during or after a membership change, and then
 * restarts one host with a single disk and {@code --run}.
 *
 * <p>The array must refuse to start from a disk that lacks an acknowledged write. The array must be
 * able to start from a disk that has the newest superblock. Starting from such a disk must succeed
 * even if ZooKeeper was restored from a backup that lists the disk as stale. The scenario derives
 * the expected results from the contents of the disks, not from the cluster's record in ZooKeeper.
 */
final class AllHostsCrashScenario {
  /**
   * The time for which the hosts stay down. It is long enough for all sessions to expire and all
   * pending requests to reach the disks.
   */
  private static final Duration DOWNTIME = Duration.ofSeconds(3);

  private static final Duration CHANGE_TIME = Duration.ofMillis(300);
  private static final Duration START_TIMEOUT = Duration.ofMinutes(2);

  private final SimulatedCluster cluster;
  private final Simulation simulation;
  private final Consumer<SimulatedHost> failMember;
  private boolean crashAtCommit;

  /**
   * Creates the scenario.
   *
   * @param failMember simulates an operator who fails an arbitrary member from the given host
   */
  AllHostsCrashScenario(SimulatedCluster cluster, Consumer<SimulatedHost> failMember) {
    this.cluster = cluster;
    this.simulation = cluster.simulation();
    this.failMember = failMember;
    cluster.zooKeeper().onCommit(this::onCommit);
  }

  private void onCommit(SimulatedZooKeeper.Commit commit) {
    if (crashAtCommit && commit.ops().stream().anyMatch(op -> op.path().startsWith("/in-sync/"))) {
      crashAtCommit = false;
      cluster.trace().log("FAULT: all hosts crash at the commit of the in-sync record");
      simulation.after(Duration.ZERO, this::crashAll);
    }
  }

  /** Crashes and restarts all hosts once. All hosts are running again when this method returns. */
  void run() {
    SimulatedZooKeeperBackup backup =
        simulation.random().nextInt(3) == 0 ? backUpWhileDegraded() : null;
    crashAroundChange();
    recover(backup);
    cluster.hosts().forEach(SimulatedHost::restart);
  }

  private SimulatedZooKeeperBackup backUpWhileDegraded() {
    cluster.await("all members are in sync before a backup", cluster::isInSyncOnAllNodes);
    failMember.accept(pickRandom(cluster.hosts()));
    simulation.run(CHANGE_TIME);
    return new SimulatedZooKeeperBackup(cluster.zooKeeper());
  }

  private void crashAroundChange() {
    cluster.await("all members are in sync before a blackout", cluster::isInSyncOnAllNodes);
    switch (simulation.random().nextInt(3)) {
      case 0 -> crashAtCommit = true;
      case 1 ->
          cluster.triggers().schedule(Optional.empty(), TriggerPoint.CHANGE, 1, _ -> crashAll());
      default -> simulation.after(CHANGE_TIME, this::crashAll);
    }
    failMember.accept(pickRandom(cluster.hosts()));
    await("all hosts have crashed", this::areAllDown);
    simulation.run(DOWNTIME);
  }

  private void recover(@Nullable SimulatedZooKeeperBackup backup) {
    if (backup == null) {
      checkStaleDisks();
    } else {
      cluster.trace().log("FAULT: ZooKeeper is restored from a backup");
      backup.restore();
    }
    if (simulation.random().nextInt(4) == 0) {
      return; // All disks return together.
    }
    SimulatedSharedDisk current = pickRandom(cluster.bitmapChecker().inSync());
    crashAtCommit = simulation.random().nextInt(4) == 0;
    Optional<String> refusal = startFrom(current);
    crashAtCommit = false;
    Invariant.check(
        refusal.isEmpty(),
        "I9: %s is current and was refused: %s",
        current.name(),
        refusal.orElse(""));
    checkStaleDisks();
  }

  private void checkStaleDisks() {
    for (SimulatedSharedDisk disk : cluster.disks()) {
      if (lacksWrites(disk)) {
        Invariant.check(
            startFrom(disk).isPresent(),
            "I1: the array started from %s, which lacks acknowledged writes",
            disk.name());
      }
    }
  }

  private boolean lacksWrites(SimulatedSharedDisk disk) {
    try {
      cluster
          .oracle()
          .checkMember(
              0,
              disk.storage()
                  .peek(SimulatedCluster.DATA_OFFSET, 512 * SimulatedCluster.ARRAY_SECTORS));
      return false;
    } catch (AssertionError _) {
      return true;
    }
  }

  /**
   * Starts the array on one host using only the given disk, and then crashes the host. Returns the
   * reason if the start was refused.
   */
  private Optional<String> startFrom(SimulatedSharedDisk disk) {
    SimulatedHost host = pickRandom(cluster.hosts());
    cluster.trace().log("%s returns with only %s", host.toString(), disk.name());
    host.restartWithOnly(disk);
    host.resetServed();
    await(
        "the start succeeds or fails",
        () -> host.hasServed() || host.refusal().isPresent() || areAllDown());
    Optional<String> refusal = host.refusal();
    crashAll();
    simulation.run(DOWNTIME);
    return refusal;
  }

  private void crashAll() {
    cluster.hosts().stream()
        .filter(host -> !host.process().isKilled())
        .forEach(SimulatedHost::crash);
  }

  private boolean areAllDown() {
    return cluster.hosts().stream().allMatch(host -> host.process().isKilled());
  }

  private void await(String what, BooleanSupplier condition) {
    Invariant.check(
        simulation.runUntil(condition, START_TIMEOUT), "I9: timed out waiting until %s", what);
  }

  private <T> T pickRandom(List<T> all) {
    return all.get(simulation.random().nextInt(all.size()));
  }
}
