package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A component that injects faults and operator actions into a simulation run. Each fault ends after
 * some time.
 */
final class SimulationFaultInjector {
  private static final long MILLI = 1_000_000;

  /**
   * The maximum time, in milliseconds, that a connection may still appear healthy after its network
   * path has failed.
   */
  private static final int MAX_UNNOTICED_MILLIS = 1500;

  private final SimulatedCluster cluster;
  private final Simulation simulation;
  private final SplittableRandom random;
  private final AllHostsCrashScenario blackouts;
  private final List<ClusterArray> addsInProgress = new ArrayList<>();
  private int count;
  private boolean restartsDisabled;

  SimulationFaultInjector(SimulatedCluster cluster) {
    this.cluster = cluster;
    this.simulation = cluster.simulation();
    this.random = simulation.random().split();
    this.blackouts =
        new AllHostsCrashScenario(
            cluster, host -> runCommand(host, "fail", this::failRandomMember));
  }

  int count() {
    return count;
  }

  /** Stops this injector from restarting dead nodes. */
  void disableRestarts() {
    restartsDisabled = true;
  }

  private void restart(SimulatedHost host) {
    if (!restartsDisabled) {
      host.restart();
    }
  }

  /** Injects one more randomly chosen fault. */
  void injectNext() {
    count++;
    SimulatedHost host = pickRandom(cluster.hosts());
    SimulatedFaultType type = pickRandom(cluster.profile().faults());
    switch (type) {
      case KILL -> kill(host);
      case PAUSE -> pause(host);
      case CUT -> cut(host);
      case EXPIRE -> expire(host);
      case ZOOKEEPER_OUTAGE -> stopServers();
      case STOP_ARRAY -> stopArray(host);
      case LEAVE -> {
        cluster.trace().log("operator at %s: leave", host.toString());
        host.leave();
      }
      case SLOW_DISK -> slow(pickRandom(cluster.disks()));
      case POWER_CUT -> {
        cluster.powerCut();
        afterRandomDelay(() -> cluster.hosts().forEach(this::restart));
      }
      case HANGING_DISK -> hang(pickRandom(cluster.disks()), randomDuration());
      case SILENT_DISK ->
          hang(pickRandom(cluster.disks()), Duration.ofSeconds(20 + random.nextInt(100)));
      case LOST_DISK -> breakDisk(pickRandom(cluster.disks()));
      case BAD_SECTORS -> scheduleBadSectors(pickRandom(cluster.disks()));
      case SLOW_WRITES -> slowDownWrites(pickRandom(cluster.disks()), 0);
      case SLOW_DATA ->
          slowDownWrites(pickRandom(cluster.disks()), SimulatedCluster.DATA_OFFSET / 512);
      case NO_STORAGE -> loseStorage();
      case NO_SPACE -> exhaustSpace();
      case BAD_EVERYWHERE -> injectBadSectorsEverywhere();
      case LOST_SECTORS -> loseSectors(host);
      case LOST_PATH -> losePath(host, pickRandom(cluster.disks()));
      case STALLED_PATH -> stallPath(host, pickRandom(cluster.disks()));
      case SHORT_DISCONNECT -> disconnectBriefly(host, pickRandom(cluster.disks()));
      case LONG_DISCONNECT -> disconnectPaths(host, pickRandom(cluster.disks()));
      case SWAPPED_DISK -> new SwappedDiskFault(cluster, pickRandom(cluster.disks())).begin();
      case FAIL_MEMBER -> failMember(host);
      case CHECK ->
          runCommand(
              host,
              "check",
              array -> {
                var _ = array.sync().scrub(new Scrubbing.Correction.Off());
              });
      case REPAIRING_CHECK -> startRepairingCheck();
      case CORRUPTION -> {
        ChecksumInvariantChecker check = cluster.checksums().orElseThrow();
        if (check.corrupt()) {
          afterRandomDelay(() -> runCommand(host, "read corrupt blocks", check::readUnwritten));
        }
      }
      case TOGGLE_CHECKSUMS ->
          runCommand(host, "grow --checksums", ChecksumInvariantChecker::toggle);
      case CONVERT_CHECKSUMS ->
          runCommand(host, "check --convert", cluster.checksums().orElseThrow()::convert);
      case MOVE_CHECKSUMS -> runCommand(host, "grow", cluster.checksums().orElseThrow()::grow);
      case CORRUPT_CHECKSUM_PAGE ->
          cluster.checksums().orElseThrow().corruptPage(pickRandom(cluster.disks()));
      case RE_ADD -> runCommand(host, "re-add", this::reAddAll);
      case ADD -> add(host);
      case REMOVE -> runCommand(host, "remove", this::removeFaulty);
      case GROW ->
          runCommand(
              host,
              "grow",
              array -> {
                if (random.nextBoolean()) {
                  array.array().members().growSize(SimulatedCluster.ARRAY_SECTORS, false, true);
                } else {
                  array.array().members().growWithResync(SimulatedCluster.ARRAY_SECTORS);
                }
              });
      case REPLACE -> replace(host);
      case BLACKOUT -> blackouts.run();
      case OUTAGE -> outage(pickRandom(cluster.disks()));
      case PAIRWISE_PARTITION, ONE_WAY_PARTITION, BLACK_HOLE, HOST_DEATH ->
          new LastingFaults(cluster, random).run(type);
    }
  }

  private <T> T pickRandom(List<T> all) {
    return all.get(random.nextInt(all.size()));
  }

  /** Returns a random duration that is usually short and occasionally very long. */
  private Duration randomDuration() {
    return Duration.ofNanos(MILLI << random.nextInt(14)).plusNanos(random.nextLong(MILLI));
  }

  private void afterRandomDelay(Runnable end) {
    simulation.after(randomDuration(), end);
  }

  private void kill(SimulatedHost host) {
    atTriggerPoint(host, "dies", this::killOrCrash);
  }

  private void killOrCrash(SimulatedHost host) {
    if (random.nextInt(4) == 0) {
      host.kill();
    } else {
      host.crash();
    }
    scheduleRecovery(() -> restart(host));
  }

  /**
   * Runs a recovery action after a random delay. This method also picks one of the profile's fault
   * injection points at random. If that point is not a frequent one, the action also runs when a
   * node reaches it, so the action can run twice.
   */
  private void scheduleRecovery(Runnable recovery) {
    afterRandomDelay(recovery);
    TriggerPoint point = pickRandom(cluster.profile().triggerPoints());
    if (!point.isFrequent()) {
      cluster.triggers().schedule(Optional.empty(), point, 1, _ -> recovery.run());
    }
  }

  /**
   * Schedules a fault at one of the profile's injection points, for example between two disk
   * requests of the node.
   */
  private void atTriggerPoint(SimulatedHost host, String what, Consumer<SimulatedHost> fault) {
    TriggerPoint point = pickRandom(cluster.profile().triggerPoints());
    int times = 1 + random.nextInt(point == TriggerPoint.REQUEST ? 40 : 10);
    if (point.isFrequent()) {
      cluster.trace().log("FAULT: %s %s at %s number %d", host.toString(), what, point, times);
      cluster.triggers().schedule(Optional.of(host), point, times, fault);
    } else {
      boolean another = random.nextBoolean();
      cluster
          .trace()
          .log(
              "FAULT: %s reaches %s number %d %s",
              another ? "a node that writes after another" : "the node that", point, times, what);
      cluster
          .triggers()
          .schedule(
              Optional.empty(),
              point,
              times,
              another
                  ? triggeringHost -> atNextWrite(randomOtherHost(triggeringHost), fault)
                  : fault);
      provoke(point);
    }
  }

  private void atNextWrite(SimulatedHost host, Consumer<SimulatedHost> fault) {
    cluster
        .triggers()
        .schedule(Optional.of(host), TriggerPoint.WRITE, 1 + random.nextInt(4), fault);
  }

  private SimulatedHost randomOtherHost(SimulatedHost host) {
    return pickRandom(cluster.hosts().stream().filter(other -> other != host).toList());
  }

  /** Increases the chance that some node reaches the given fault injection point. */
  private void provoke(TriggerPoint point) {
    SimulatedHost host = pickRandom(cluster.hosts());
    if (point == TriggerPoint.CHANGE || point == TriggerPoint.FILLING) {
      failMember(host);
    } else {
      cluster
          .triggers()
          .schedule(
              Optional.of(host), TriggerPoint.REQUEST, 1 + random.nextInt(40), this::killOrCrash);
    }
  }

  private void pause(SimulatedHost host) {
    atTriggerPoint(
        host,
        "is paused",
        victim -> {
          SimulatedNode process = victim.process();
          process.pause();
          afterRandomDelay(() -> {
            cluster.trace().log("%s resumes", victim.toString());
            process.resume();
          });
        });
  }

  private void cut(SimulatedHost host) {
    atTriggerPoint(
        host,
        "cannot reach the ZooKeeper servers",
        victim -> {
          SimulatedNode process = victim.process();
          process.cut();
          afterRandomDelay(process::restore);
        });
  }

  /**
   * Expires a node's ZooKeeper session. The node is either notified of the expiry, or keeps running
   * unaware of it until its lease expires.
   */
  private void expire(SimulatedHost host) {
    atTriggerPoint(
        host,
        "loses its session",
        victim -> {
          if (random.nextBoolean()) {
            SimulatedNode process = victim.process();
            process.cut();
            afterRandomDelay(process::restore);
          }
          victim.incarnation().ifPresent(life -> cluster.zooKeeper().expire(life.session()));
        });
  }

  private void stopServers() {
    cluster.trace().log("FAULT: the servers are down");
    cluster.zooKeeper().stop();
    afterRandomDelay(cluster.zooKeeper()::start);
  }

  private void stopArray(SimulatedHost host) {
    cluster.trace().log("%s is asked to stop the array", host.toString());
    host.setArrayWanted(false);
    scheduleRecovery(() -> host.setArrayWanted(true));
  }

  private void slow(SimulatedSharedDisk disk) {
    int times = 2 + random.nextInt(100);
    cluster.trace().log("FAULT: %s is %d times slower", disk.name(), times);
    disk.slowDown(times);
    afterRandomDelay(disk::heal);
  }

  private void hang(SimulatedSharedDisk disk, Duration time) {
    cluster.trace().log("FAULT: %s hangs", disk.name());
    disk.hang();
    simulation.after(time, disk::heal);
  }

  private void breakDisk(SimulatedSharedDisk disk) {
    cluster.trace().log("FAULT: %s is gone", disk.name());
    disk.inject(SimFault.everything(IoFailure.GONE));
    afterRandomDelay(disk::heal);
  }

  private void outage(SimulatedSharedDisk disk) {
    if (random.nextInt(4) == 0) {
      cluster.trace().log("FAULT: %s is full", disk.name());
      disk.inject(
          SimFault.writes(
              SectorRange.ofLength(
                  SimulatedCluster.DATA_OFFSET / 512, SimulatedCluster.ARRAY_SECTORS),
              IoFailure.NO_SPACE));
      afterRandomDelay(disk::heal);
    } else {
      breakDisk(disk);
    }
    cluster
        .triggers()
        .schedule(
            Optional.empty(), TriggerPoint.FILLING, 1 + random.nextInt(8), this::interruptRebuild);
  }

  private void interruptRebuild(SimulatedHost rebuilding) {
    cluster.trace().log("FAULT: a second failure while %s rebuilds a disk", rebuilding.toString());
    switch (random.nextInt(3)) {
      case 0 -> killOrCrash(rebuilding);
      case 1 -> killOrCrash(randomOtherHost(rebuilding));
      default -> breakDisk(pickRandom(cluster.disks()));
    }
  }

  private void scheduleBadSectors(SimulatedSharedDisk disk) {
    TriggerPoint point = pickRandom(cluster.profile().triggerPoints());
    cluster.trace().log("FAULT: %s has bad sectors at the next %s", disk.name(), point);
    cluster
        .triggers()
        .schedule(Optional.empty(), point, 1 + random.nextInt(4), _ -> injectBadSectors(disk));
  }

  private void slowDownWrites(SimulatedSharedDisk disk, long sector) {
    cluster
        .trace()
        .log("FAULT: %s is very slow for some writes from sector %d onward", disk.name(), sector);
    disk.slowDownWrites(sector);
    simulation.after(Duration.ofSeconds(5), disk::heal);
  }

  private void injectBadSectors(SimulatedSharedDisk disk) {
    long first =
        SimulatedCluster.DATA_OFFSET / 512
            + busySector()
            + random.nextInt(3 * SimulatedCluster.CLIENTS);
    var range = new SectorRange(first, first + 1 + random.nextInt(16));
    boolean reads = random.nextInt(4) == 0;
    cluster
        .trace()
        .log(
            "%s cannot %s sectors %d to %d",
            disk.name(), reads ? "read" : "write", range.start(), range.end());
    cluster.requestErrors().allowMediumErrors();
    disk.inject(
        reads
            ? SimFault.reads(range, IoFailure.MEDIUM).healedByRewrite()
            : SimFault.writes(range, IoFailure.MEDIUM));
    afterRandomDelay(disk::heal);
  }

  /**
   * Makes all disks unavailable. The outage usually lasts no longer than a single disk request
   * takes.
   */
  private void loseStorage() {
    Duration time =
        random.nextInt(4) == 0 ? randomDuration() : Duration.ofMillis(1 + random.nextInt(30));
    onAllDisks("are gone", time, () -> List.of(SimFault.everything(IoFailure.GONE)));
  }

  private void exhaustSpace() {
    onAllDisks(
        "have no space",
        Duration.ofMillis(1 + random.nextInt(300)),
        () -> List.of(SimFault.writes(randomBusyRange(), IoFailure.NO_SPACE)));
  }

  private void injectBadSectorsEverywhere() {
    cluster.requestErrors().allowMediumErrors();
    onAllDisks(
        "have bad sectors",
        Duration.ofMillis(100 + random.nextInt(900)),
        () -> {
          SectorRange range = randomBusyRange();
          return List.of(
              SimFault.reads(range, IoFailure.MEDIUM), SimFault.writes(range, IoFailure.MEDIUM));
        });
  }

  /**
   * Makes sectors unreadable on all disks. The method picks sectors that clients rarely access,
   * because each failed client read delays copying between members.
   */
  private void loseSectors(SimulatedHost host) {
    long first =
        SimulatedCluster.DATA_OFFSET / 512
            + cluster.regionStart(host)
            + SimulatedCluster.REGION_SECTORS / 2
            + random.nextInt(SimulatedCluster.REGION_SECTORS / 2);
    var range = SectorRange.ofLength(first, 1 + random.nextInt(2));
    cluster.trace().log("FAULT: no disk can read sectors %s", range);
    cluster.requestErrors().allowMediumErrors();
    cluster.disks().forEach(disk -> disk.inject(SimFault.reads(range, IoFailure.MEDIUM)));
    failMember(host);
  }

  /**
   * Returns the sector that is being copied between members. If no copy is in progress, this method
   * returns a sector where clients are currently writing.
   */
  private int busySector() {
    return cluster.copyPosition().orElse(cluster.regionStart(pickRandom(cluster.hosts())));
  }

  private SectorRange randomBusyRange() {
    long first = SimulatedCluster.DATA_OFFSET / 512 + busySector();
    return SectorRange.ofLength(
        first + random.nextInt(SimulatedCluster.REGION_SECTORS / 2),
        SimulatedCluster.REGION_SECTORS / 4);
  }

  private void onAllDisks(String what, Duration time, Supplier<List<SimFault>> faults) {
    TriggerPoint point = pickRandom(cluster.profile().triggerPoints());
    cluster.trace().log("FAULT: all disks %s at the next %s", what, point);
    cluster
        .triggers()
        .schedule(
            Optional.empty(),
            point,
            1 + random.nextInt(4),
            _ -> {
              cluster.trace().log("all disks %s", what);
              List<SimFault> same = faults.get();
              cluster.disks().forEach(disk -> same.forEach(disk::inject));
              simulation.after(time, () -> cluster.disks().forEach(SimulatedSharedDisk::heal));
            });
  }

  private void losePath(SimulatedHost host, SimulatedSharedDisk disk) {
    cluster.trace().log("FAULT: %s cannot reach %s", host.toString(), disk.name());
    host.connectivity().cut(disk);
    afterRandomDelay(() -> host.connectivity().restore(disk));
  }

  private void stallPath(SimulatedHost host, SimulatedSharedDisk disk) {
    cluster.trace().log("FAULT: %s waits for %s", host.toString(), disk.name());
    host.connectivity().stall(disk);
    simulation.after(
        Duration.ofMillis(200 + random.nextInt(10_000)), () -> host.connectivity().restore(disk));
  }

  /** Interrupts the path from a host to a disk, usually for longer than the disk timeout. */
  private void disconnectBriefly(SimulatedHost host, SimulatedSharedDisk disk) {
    cluster.trace().log("FAULT: %s loses its path to %s", host.toString(), disk.name());
    host.connectivity().stall(disk);
    simulation.after(
        Duration.ofMillis(random.nextInt(MAX_UNNOTICED_MILLIS)),
        () -> host.connectivity().detectDisconnection(disk));
    simulation.after(
        Duration.ofMillis(random.nextInt(3000)), () -> host.connectivity().restore(disk));
  }

  /**
   * Disconnects the host from the disk. Occasionally, this method instead disconnects the host from
   * all disks, or all hosts from the disk.
   */
  private void disconnectPaths(SimulatedHost host, SimulatedSharedDisk disk) {
    int millis = 2000 + random.nextInt(random.nextInt(8) == 0 ? 30_000 : 6000);
    switch (random.nextInt(6)) {
      case 0 -> cluster.disks().forEach(each -> disconnectPath(host, each, millis));
      case 1 -> cluster.hosts().forEach(each -> disconnectPath(each, disk, millis));
      default -> disconnectPath(host, disk, millis);
    }
  }

  private void disconnectPath(SimulatedHost host, SimulatedSharedDisk disk, int minMillis) {
    cluster.trace().log("FAULT: the path from %s to %s is cut", host.toString(), disk.name());
    HostDiskConnectivity connectivity = host.connectivity();
    connectivity.stall(disk);
    simulation.after(
        Duration.ofMillis(random.nextInt(MAX_UNNOTICED_MILLIS)),
        () -> connectivity.detectDisconnection(disk));
    if (random.nextInt(3) == 0) {
      connectivity.setDiskBusy(disk, true);
      simulation.after(
          Duration.ofMillis(random.nextInt(8000)), () -> connectivity.setDiskBusy(disk, false));
    }
    simulation.after(
        Duration.ofMillis(minMillis + random.nextInt(1000)), () -> connectivity.restore(disk));
  }

  // ---- operators

  private interface Command {
    void run(ClusterArray array) throws IOException;
  }

  private void runCommand(SimulatedHost host, String what, Command command) {
    runCommand(host, what, command, () -> {});
  }

  /**
   * Runs an operator command on a host.
   *
   * @param next runs when the command has ended, whatever its outcome
   */
  private void runCommand(SimulatedHost host, String what, Command command, Runnable next) {
    Optional<ClusterArray> array = host.array();
    if (array.isPresent()) {
      cluster.trace().log("operator at %s: %s", host.toString(), what);
      CompletableFuture<Void> done =
          host.incarnation()
              .orElseThrow()
              .submit(() -> {
                command.run(array.get());
                return null;
              });
      BackgroundTasks.onCompletion(
          done,
          (_, failure) -> {
            cluster
                .trace()
                .log(
                    "operator at %s: %s %s",
                    host.toString(),
                    what,
                    failure == null ? "done" : "failed: " + failure.getMessage());
            if (failure != null && host.process().isKilled()) {
              cluster.onCommandInterrupted();
            }
            next.run();
          });
    }
  }

  /** Fails a member and re-adds it later. */
  private void failMember(SimulatedHost host) {
    runCommand(host, "fail", this::failRandomMember, () -> afterRandomDelay(this::repair));
  }

  private void failRandomMember(ClusterArray array) throws IOException {
    array.array().members().fail(pickRandom(array.array().status().members()).disk());
  }

  private interface DiskCommand {
    void run(ClusterArray array, BlockDevice disk) throws IOException;
  }

  private void add(SimulatedHost host) {
    withUnusedDisk(
        host,
        "add",
        (array, disk) -> {
          addsInProgress.add(array);
          try {
            array.add(disk, true, SearchTime.limited(host.env()));
          } finally {
            addsInProgress.remove(array);
          }
        });
  }

  private void replace(SimulatedHost host) {
    withUnusedDisk(
        host,
        "replace",
        (array, disk) ->
            array.replace(
                pickRandom(array.array().status().members()).disk(),
                disk,
                true,
                SearchTime.limited(host.env())));
  }

  /** Starts a check on a random node to repair checksum errors. */
  void startRepairingCheck() {
    runCommand(
        pickRandom(cluster.hosts()),
        "check --mend",
        cluster.checksums().orElseThrow()::startRepairingCheck);
  }

  /**
   * Injects a second fault at a time when a disk holds incorrect data. The fault is either a node
   * crash during a repair, or a disk replacement. The correct copies of the data must survive this
   * fault.
   */
  void injectFaultDuringCorruption() {
    SimulatedHost host = pickRandom(cluster.hosts());
    if (random.nextBoolean()) {
      startRepairingCheck();
      simulation.run(Duration.ofMillis(random.nextInt(300)));
      host.crash();
      host.restart();
    } else {
      runCommand(host, "remove", this::removeFaulty, () -> replace(host));
      simulation.run(Duration.ofSeconds(1));
    }
  }

  /**
   * Runs a command on a disk that is not in the array. Does nothing if the array uses every disk.
   */
  private void withUnusedDisk(SimulatedHost host, String what, DiskCommand command) {
    runCommand(
        host,
        what,
        array -> {
          List<String> known =
              array.array().status().members().stream().map(MemberStatus::disk).toList();
          Optional<SimulatedSharedDisk> free =
              cluster.disks().stream().filter(disk -> !known.contains(disk.name())).findFirst();
          if (free.isPresent()) {
            command.run(array, host.incarnation().orElseThrow().open(free.get()));
          }
        });
  }

  private void removeFaulty(ClusterArray array) throws IOException {
    for (MemberStatus member : array.array().status().members()) {
      if (!member.state().receives()) {
        array.array().members().remove(member.disk());
      }
    }
  }

  /** Re-adds all faulty members. */
  private void reAddAll(ClusterArray array) throws IOException {
    for (MemberStatus member : array.array().status().members()) {
      if (member.state() instanceof MemberState.Faulty) {
        array.array().members().reAdd(member.disk());
      }
    }
  }

  /**
   * Re-adds flapping disks and {@link UnprovableDisks}, as an operator would. The nodes are
   * expected to re-add all other disks automatically.
   */
  private void reAddRefused(ClusterArray array) throws IOException {
    for (UnusedDisk disk : array.array().reAdd().unusedDisks()) {
      if (disk.cause() == DiskFailureCause.FLAPPING || isRefusedAfterLateWrite(disk)) {
        array.array().members().reAdd(disk.disk());
      }
    }
  }

  private boolean isRefusedAfterLateWrite(UnusedDisk disk) {
    return disk.cause().isTransient()
        && disk.needsFullRebuild()
        && cluster.hosts().stream().anyMatch(host -> host.unprovableDisks().contains(disk.disk()));
  }

  /** Ends all faults, except that dead nodes stay dead. */
  void heal() {
    cluster.triggers().cancelAll();
    cluster.zooKeeper().start();
    cluster.disks().forEach(SimulatedSharedDisk::heal);
    for (SimulatedHost host : cluster.hosts()) {
      host.setArrayWanted(true);
      host.process().restore();
      host.process().resume();
      host.resetServed();
      cluster.disks().forEach(disk -> host.connectivity().restore(disk));
    }
  }

  /**
   * Performs the operator actions that return all members to the array. The actions run on every
   * node, because a node might have joined the array without one of the members.
   */
  void repair() {
    cluster.hosts().stream()
        .filter(host -> host.array().isPresent())
        .forEach(host -> {
          runCommand(
              host,
              "re-add",
              cluster.profile().isUnattended() ? this::reAddRefused : this::reAddAll);
          // Each attempt to add a disk supersedes the earlier ones, so none would succeed
          // if attempts were started faster than they finish.
          if (cluster.profile().faults().contains(SimulatedFaultType.ADD)
              && host.array().filter(addsInProgress::contains).isEmpty()) {
            add(host);
          }
        });
  }
}
