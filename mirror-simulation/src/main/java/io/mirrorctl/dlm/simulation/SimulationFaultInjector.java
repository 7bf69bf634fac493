package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.dlm.simulation.SimulationFaultTriggers.Moment;
import java.io.IOException;
import java.time.Duration;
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

  private final SimulatedCluster world;
  private final Simulation simulation;
  private final SplittableRandom random;
  private final AllHostsCrashScenario blackouts;
  private int count;
  private boolean deadStay;

  SimulationFaultInjector(SimulatedCluster world) {
    this.world = world;
    this.simulation = world.simulation();
    this.random = simulation.random().split();
    this.blackouts = new AllHostsCrashScenario(world, host -> operate(host, "fail", this::failAny));
  }

  int count() {
    return count;
  }

  /** Stops this injector from restarting dead nodes. */
  void deadStay() {
    deadStay = true;
  }

  private void restart(SimulatedHost host) {
    if (!deadStay) {
      host.restart();
    }
  }

  /** Injects one more randomly chosen fault. */
  void next() {
    count++;
    SimulatedHost host = any(world.hosts());
    switch (any(world.profile().faults())) {
      case KILL -> kill(host);
      case PAUSE -> pause(host);
      case CUT -> cut(host);
      case EXPIRE -> expire(host);
      case NO_SERVERS -> stopServers();
      case STOP_ARRAY -> stopArray(host);
      case LEAVE -> {
        world.trace().log("operator at %s: leave", host.toString());
        host.leave();
      }
      case SLOW_DISK -> slow(any(world.disks()));
      case POWER_CUT -> {
        world.powerCut();
        later(() -> world.hosts().forEach(this::restart));
      }
      case HANGING_DISK -> hang(any(world.disks()), randomDuration());
      case SILENT_DISK -> hang(any(world.disks()), Duration.ofSeconds(20 + random.nextInt(100)));
      case LOST_DISK -> breakDisk(any(world.disks()));
      case BAD_SECTORS -> badSectors(any(world.disks()));
      case WEAK_DISK -> weaken(any(world.disks()), 0);
      case SLOW_DATA -> weaken(any(world.disks()), SimulatedCluster.DATA / 512);
      case NO_STORAGE -> loseStorage();
      case NO_SPACE -> fill();
      case BAD_EVERYWHERE -> spoilAll();
      case LOST_SECTORS -> loseSectors(host);
      case LOST_PATH -> losePath(host, any(world.disks()));
      case CLOGGED_PATH -> clogPath(host, any(world.disks()));
      case LOST_WAY -> loseWay(host, any(world.disks()));
      case CUT_WAY -> cutWays(host, any(world.disks()));
      case OTHER_DISK -> new SwappedDiskFault(world, any(world.disks())).begin();
      case FAIL_MEMBER -> failMember(host);
      case CHECK ->
          operate(
              host,
              "check",
              array -> {
                var _ = array.sync().scrub(new Scrubbing.Correction.Off());
              });
      case MEND -> startRepairingCheck();
      case CORRUPTION -> {
        ChecksumInvariantChecker check = world.checksums().orElseThrow();
        if (check.corrupt()) {
          later(() -> operate(host, "read corrupt blocks", check::readUnwritten));
        }
      }
      case SWITCH_CHECKSUMS -> operate(host, "grow --checksums", ChecksumInvariantChecker::toggle);
      case MOVE_CHECKSUMS -> operate(host, "grow", world.checksums().orElseThrow()::grow);
      case WRONG_PAGE -> world.checksums().orElseThrow().corruptPage(any(world.disks()));
      case RE_ADD -> operate(host, "re-add", this::reAddAll);
      case ADD -> add(host);
      case REMOVE -> operate(host, "remove", this::removeFaulty);
      case GROW ->
          operate(
              host,
              "grow",
              array ->
                  array
                      .array()
                      .members()
                      .growSize(SimulatedCluster.ARRAY_SECTORS, false, random.nextBoolean()));
      case REPLACE -> replace(host);
      case BLACKOUT -> blackouts.run();
      case OUTAGE -> outage(any(world.disks()));
    }
  }

  private <T> T any(List<T> all) {
    return all.get(random.nextInt(all.size()));
  }

  /** Returns a random duration that is usually short and occasionally very long. */
  private Duration randomDuration() {
    return Duration.ofNanos(MILLI << random.nextInt(14)).plusNanos(random.nextLong(MILLI));
  }

  private void later(Runnable end) {
    simulation.after(randomDuration(), end);
  }

  private void kill(SimulatedHost host) {
    atCriticalMoment(host, "dies", this::die);
  }

  private void die(SimulatedHost host) {
    if (random.nextInt(4) == 0) {
      host.kill();
    } else {
      host.crash();
    }
    scheduleRecovery(() -> restart(host));
  }

  /**
   * Runs a recovery action after a random delay. The action runs earlier if another node first
   * reaches one of the profile's fault injection points.
   */
  private void scheduleRecovery(Runnable back) {
    later(back);
    Moment moment = any(world.profile().moments());
    if (!moment.isFrequent()) {
      world.moments().await(Optional.empty(), moment, 1, _ -> back.run());
    }
  }

  /**
   * Schedules a fault at one of the profile's injection points, for example between two disk
   * requests of the node.
   */
  private void atCriticalMoment(SimulatedHost host, String what, Consumer<SimulatedHost> fate) {
    Moment moment = any(world.profile().moments());
    int times = 1 + random.nextInt(moment == Moment.REQUEST ? 40 : 10);
    if (moment.isFrequent()) {
      world.trace().log("FAULT: %s %s at %s number %d", host.toString(), what, moment, times);
      world.moments().await(Optional.of(host), moment, times, fate);
    } else {
      boolean another = random.nextBoolean();
      world
          .trace()
          .log(
              "FAULT: %s reaches %s number %d %s",
              another ? "a node that writes after another" : "the node that", moment, times, what);
      world
          .moments()
          .await(
              Optional.empty(),
              moment,
              times,
              another ? who -> atNextWrite(anyBut(who), fate) : fate);
      provoke(moment);
    }
  }

  private void atNextWrite(SimulatedHost host, Consumer<SimulatedHost> fate) {
    world.moments().await(Optional.of(host), Moment.WRITE, 1 + random.nextInt(4), fate);
  }

  private SimulatedHost anyBut(SimulatedHost host) {
    return any(world.hosts().stream().filter(other -> other != host).toList());
  }

  /** Increases the chance that some node reaches the given fault injection point. */
  private void provoke(Moment moment) {
    SimulatedHost host = any(world.hosts());
    if (moment == Moment.CHANGE || moment == Moment.FILLING) {
      failMember(host);
    } else {
      world.moments().await(Optional.of(host), Moment.REQUEST, 1 + random.nextInt(40), this::die);
    }
  }

  private void pause(SimulatedHost host) {
    atCriticalMoment(
        host,
        "is paused",
        victim -> {
          SimulatedNode process = victim.process();
          process.pause();
          later(() -> {
            world.trace().log("%s resumes", victim.toString());
            process.resume();
          });
        });
  }

  private void cut(SimulatedHost host) {
    atCriticalMoment(
        host,
        "cannot reach the ZooKeeper servers",
        victim -> {
          SimulatedNode process = victim.process();
          process.cut();
          later(process::restore);
        });
  }

  /**
   * Expires a node's ZooKeeper session. The node either receives a notification, or keeps running
   * without one until its lease expires.
   */
  private void expire(SimulatedHost host) {
    atCriticalMoment(
        host,
        "loses its session",
        victim -> {
          if (random.nextBoolean()) {
            SimulatedNode process = victim.process();
            process.cut();
            later(process::restore);
          }
          victim.life().ifPresent(life -> world.servers().expire(life.session()));
        });
  }

  private void stopServers() {
    world.trace().log("FAULT: the servers are down");
    world.servers().stop();
    later(world.servers()::start);
  }

  private void stopArray(SimulatedHost host) {
    world.trace().log("%s is asked to stop the array", host.toString());
    host.want(false);
    scheduleRecovery(() -> host.want(true));
  }

  private void slow(SimulatedSharedDisk disk) {
    int times = 2 + random.nextInt(100);
    world.trace().log("FAULT: %s is %d times slower", disk.name(), times);
    disk.slow(times);
    later(disk::heal);
  }

  private void hang(SimulatedSharedDisk disk, Duration time) {
    world.trace().log("FAULT: %s hangs", disk.name());
    disk.hang();
    simulation.after(time, disk::heal);
  }

  private void breakDisk(SimulatedSharedDisk disk) {
    world.trace().log("FAULT: %s is gone", disk.name());
    disk.fail(SimFault.everything(IoFailure.GONE));
    later(disk::heal);
  }

  private void outage(SimulatedSharedDisk disk) {
    if (random.nextInt(4) == 0) {
      world.trace().log("FAULT: %s is full", disk.name());
      disk.fail(
          SimFault.writes(
              SectorRange.ofLength(SimulatedCluster.DATA / 512, SimulatedCluster.ARRAY_SECTORS),
              IoFailure.NO_SPACE));
      later(disk::heal);
    } else {
      breakDisk(disk);
    }
    world
        .moments()
        .await(Optional.empty(), Moment.FILLING, 1 + random.nextInt(8), this::interruptRebuild);
  }

  private void interruptRebuild(SimulatedHost rebuilding) {
    world.trace().log("FAULT: a second failure while %s rebuilds a disk", rebuilding.toString());
    switch (random.nextInt(3)) {
      case 0 -> die(rebuilding);
      case 1 -> die(anyBut(rebuilding));
      default -> breakDisk(any(world.disks()));
    }
  }

  private void badSectors(SimulatedSharedDisk disk) {
    Moment moment = any(world.profile().moments());
    world.trace().log("FAULT: %s has bad sectors at the next %s", disk.name(), moment);
    world.moments().await(Optional.empty(), moment, 1 + random.nextInt(4), _ -> spoil(disk));
  }

  private void weaken(SimulatedSharedDisk disk, long sector) {
    world
        .trace()
        .log("FAULT: %s is very slow for some writes from sector %d onward", disk.name(), sector);
    disk.weaken(sector);
    simulation.after(Duration.ofSeconds(5), disk::heal);
  }

  private void spoil(SimulatedSharedDisk disk) {
    long first =
        SimulatedCluster.DATA / 512 + busySector() + random.nextInt(3 * SimulatedCluster.CLIENTS);
    var range = new SectorRange(first, first + 1 + random.nextInt(16));
    boolean reads = random.nextInt(4) == 0;
    world
        .trace()
        .log(
            "%s cannot %s sectors %d to %d",
            disk.name(), reads ? "read" : "write", range.start(), range.end());
    disk.fail(
        reads
            ? SimFault.reads(range, IoFailure.MEDIUM).healedByRewrite()
            : SimFault.writes(range, IoFailure.MEDIUM));
    later(disk::heal);
  }

  /** Makes all disks unavailable. The outage is usually no longer than a single disk request. */
  private void loseStorage() {
    Duration time =
        random.nextInt(4) == 0 ? randomDuration() : Duration.ofMillis(1 + random.nextInt(30));
    onAllDisks("are gone", time, () -> List.of(SimFault.everything(IoFailure.GONE)));
  }

  private void fill() {
    onAllDisks(
        "have no space",
        Duration.ofMillis(1 + random.nextInt(300)),
        () -> List.of(SimFault.writes(someSectors(), IoFailure.NO_SPACE)));
  }

  private void spoilAll() {
    onAllDisks(
        "have bad sectors",
        Duration.ofMillis(100 + random.nextInt(900)),
        () -> {
          SectorRange range = someSectors();
          return List.of(
              SimFault.reads(range, IoFailure.MEDIUM), SimFault.writes(range, IoFailure.MEDIUM));
        });
  }

  /**
   * Makes sectors unreadable on all disks. The sectors are in a rarely accessed region, because
   * each client read error delays copying.
   */
  private void loseSectors(SimulatedHost host) {
    long first =
        SimulatedCluster.DATA / 512
            + world.regionStart(host)
            + SimulatedCluster.REGION_SECTORS / 2
            + random.nextInt(SimulatedCluster.REGION_SECTORS / 2);
    var range = SectorRange.ofLength(first, 1 + random.nextInt(2));
    world.trace().log("FAULT: no disk can read sectors %s", range);
    world.disks().forEach(disk -> disk.fail(SimFault.reads(range, IoFailure.MEDIUM)));
    failMember(host);
  }

  /**
   * Returns the sector that is being copied between members. If no copy is in progress, this method
   * returns a sector where clients are currently writing.
   */
  private int busySector() {
    return world.copied().orElse(world.regionStart(any(world.hosts())));
  }

  private SectorRange someSectors() {
    long first = SimulatedCluster.DATA / 512 + busySector();
    return SectorRange.ofLength(
        first + random.nextInt(SimulatedCluster.REGION_SECTORS / 2),
        SimulatedCluster.REGION_SECTORS / 4);
  }

  private void onAllDisks(String what, Duration time, Supplier<List<SimFault>> faults) {
    Moment moment = any(world.profile().moments());
    world.trace().log("FAULT: all disks %s at the next %s", what, moment);
    world
        .moments()
        .await(
            Optional.empty(),
            moment,
            1 + random.nextInt(4),
            _ -> {
              world.trace().log("all disks %s", what);
              List<SimFault> same = faults.get();
              world.disks().forEach(disk -> same.forEach(disk::fail));
              simulation.after(time, () -> world.disks().forEach(SimulatedSharedDisk::heal));
            });
  }

  private void losePath(SimulatedHost host, SimulatedSharedDisk disk) {
    world.trace().log("FAULT: %s cannot reach %s", host.toString(), disk.name());
    host.ways().cut(disk);
    later(() -> host.ways().restore(disk));
  }

  private void clogPath(SimulatedHost host, SimulatedSharedDisk disk) {
    world.trace().log("FAULT: %s waits for %s", host.toString(), disk.name());
    host.ways().clog(disk);
    simulation.after(
        Duration.ofMillis(200 + random.nextInt(10_000)), () -> host.ways().restore(disk));
  }

  /** Interrupts the path from a host to a disk, usually for longer than the disk timeout. */
  private void loseWay(SimulatedHost host, SimulatedSharedDisk disk) {
    world.trace().log("FAULT: %s loses its path to %s", host.toString(), disk.name());
    host.ways().clog(disk);
    simulation.after(
        Duration.ofMillis(random.nextInt(MAX_UNNOTICED_MILLIS)),
        () -> host.ways().detectDisconnection(disk));
    simulation.after(Duration.ofMillis(random.nextInt(3000)), () -> host.ways().restore(disk));
  }

  /**
   * Disconnects the host from the disk. Occasionally, this method instead disconnects the host from
   * all disks, or all hosts from the disk.
   */
  private void cutWays(SimulatedHost host, SimulatedSharedDisk disk) {
    int millis = 2000 + random.nextInt(random.nextInt(8) == 0 ? 30_000 : 6000);
    switch (random.nextInt(6)) {
      case 0 -> world.disks().forEach(each -> cutWay(host, each, millis));
      case 1 -> world.hosts().forEach(each -> cutWay(each, disk, millis));
      default -> cutWay(host, disk, millis);
    }
  }

  private void cutWay(SimulatedHost host, SimulatedSharedDisk disk, int leastMillis) {
    world.trace().log("FAULT: the path from %s to %s is cut", host.toString(), disk.name());
    HostConnectivity ways = host.ways();
    ways.clog(disk);
    simulation.after(
        Duration.ofMillis(random.nextInt(MAX_UNNOTICED_MILLIS)),
        () -> ways.detectDisconnection(disk));
    if (random.nextInt(3) == 0) {
      ways.inDisk(disk, true);
      simulation.after(Duration.ofMillis(random.nextInt(8000)), () -> ways.inDisk(disk, false));
    }
    simulation.after(
        Duration.ofMillis(leastMillis + random.nextInt(1000)), () -> ways.restore(disk));
  }

  // ---- operators

  private interface Command {
    void run(ClusterArray array) throws IOException;
  }

  private void operate(SimulatedHost host, String what, Command command) {
    operate(host, what, command, () -> {});
  }

  /**
   * Runs an operator command on a host.
   *
   * @param next runs when the command has ended, whatever its outcome
   */
  private void operate(SimulatedHost host, String what, Command command, Runnable next) {
    Optional<ClusterArray> array = host.array();
    if (array.isPresent()) {
      world.trace().log("operator at %s: %s", host.toString(), what);
      CompletableFuture<Void> done =
          host.life()
              .orElseThrow()
              .ask(() -> {
                command.run(array.get());
                return null;
              });
      BackgroundTasks.onCompletion(
          done,
          (_, failure) -> {
            world
                .trace()
                .log(
                    "operator at %s: %s %s",
                    host.toString(),
                    what,
                    failure == null ? "done" : "failed: " + failure.getMessage());
            if (failure != null && host.process().isKilled()) {
              world.commandDied();
            }
            next.run();
          });
    }
  }

  /** Fails a member and re-adds it later. */
  private void failMember(SimulatedHost host) {
    operate(host, "fail", this::failAny, () -> later(this::repair));
  }

  private void failAny(ClusterArray array) throws IOException {
    array.array().members().fail(any(array.array().status().members()).disk());
  }

  private interface OnDisk {
    void run(ClusterArray array, BlockDevice disk) throws IOException;
  }

  private void add(SimulatedHost host) {
    withUnusedDisk(
        host, "add", (array, disk) -> array.add(disk, true, SearchTime.limited(host.env())));
  }

  private void replace(SimulatedHost host) {
    withUnusedDisk(
        host,
        "replace",
        (array, disk) ->
            array.replace(
                any(array.array().status().members()).disk(),
                disk,
                true,
                SearchTime.limited(host.env())));
  }

  /** Starts a check on a random node to repair checksum errors. */
  void startRepairingCheck() {
    operate(
        any(world.hosts()), "check --mend", world.checksums().orElseThrow()::startRepairingCheck);
  }

  /**
   * Injects a second fault at a time when a disk holds incorrect data. The fault is either a node
   * crash during a repair, or a disk replacement. The fault must not damage the correct copies.
   */
  void disturbWhileDataIsWrong() {
    SimulatedHost host = any(world.hosts());
    if (random.nextBoolean()) {
      startRepairingCheck();
      simulation.run(Duration.ofMillis(random.nextInt(300)));
      host.crash();
      host.restart();
    } else {
      operate(host, "remove", this::removeFaulty, () -> replace(host));
      simulation.run(Duration.ofSeconds(1));
    }
  }

  /**
   * Runs a command on a disk that is not in the array. Does nothing if the array uses every disk.
   */
  private void withUnusedDisk(SimulatedHost host, String what, OnDisk command) {
    operate(
        host,
        what,
        array -> {
          List<String> known =
              array.array().status().members().stream().map(MemberStatus::disk).toList();
          Optional<SimulatedSharedDisk> free =
              world.disks().stream().filter(disk -> !known.contains(disk.name())).findFirst();
          if (free.isPresent()) {
            command.run(array, host.life().orElseThrow().open(free.get()));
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
   * Re-adds the disks that automatic re-add has excluded because they were flapping. Disks that
   * were not flapping should be re-added automatically.
   */
  private void reAddFlapping(ClusterArray array) throws IOException {
    for (ReAddStatus disk : array.array().reAdd().status()) {
      if (disk.cause() == DiskFailureCause.FLAPPING) {
        array.array().members().reAdd(disk.disk());
      }
    }
  }

  /** Ends all faults, except that dead nodes stay dead. */
  void heal() {
    world.moments().end();
    world.servers().start();
    world.disks().forEach(SimulatedSharedDisk::heal);
    for (SimulatedHost host : world.hosts()) {
      host.want(true);
      host.process().restore();
      host.process().resume();
      host.beginToServe();
      world.disks().forEach(disk -> host.ways().restore(disk));
    }
  }

  /**
   * Performs the operator actions that return all members to the array. The actions run on every
   * node, because a node may have joined with a member missing.
   */
  void repair() {
    world.hosts().stream()
        .filter(host -> host.array().isPresent())
        .forEach(host -> {
          operate(
              host,
              "re-add",
              world.profile().isUnattended() ? this::reAddFlapping : this::reAddAll);
          if (world.profile().faults().contains(SimulatedFaultType.ADD)) {
            add(host);
          }
        });
  }
}
