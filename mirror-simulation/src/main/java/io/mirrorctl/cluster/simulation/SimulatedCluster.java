package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;

/**
 * A complete simulated cluster: its hosts, disks, servers and clients, and the invariants that they
 * must satisfy.
 */
final class SimulatedCluster {
  static final int CLIENTS = 6;

  /**
   * The size, in sectors, of the region that the clients access. The region moves from time to
   * time.
   */
  static final int REGION_SECTORS = 96;

  /**
   * The first sector of the region that clients access initially. The region spans a boundary at
   * which reads switch from one member to another.
   */
  private static final int INITIAL_REGION_START = 2048 / CLIENTS * CLIENTS - REGION_SECTORS / 2;

  private static final long DISK_BYTES = (2 << 20) + (64 << 10);
  static final int ARRAY_SECTORS = (int) ((DISK_BYTES - (1 << 20)) / 512);

  /**
   * The initial size of an array that will grow. Some client writes address sectors beyond this
   * initial size.
   */
  private static final int SMALL_SECTORS = 2048;

  /**
   * The number of sectors at the end of the array that all clients write concurrently. These shared
   * sectors are never assigned to a single client.
   */
  private static final int CONTENDED_SECTORS = 2;

  static final int SLOTS = 4;
  static final int CHUNK = 4096;

  /** The byte offset of the superblock on a disk. The bitmap slots and the data follow it. */
  static final long SUPERBLOCK_OFFSET = 4096;

  static final long SLOT_0 = 8192;
  static final long SLOT_BYTES = 4096;
  static final long DATA_OFFSET = 1 << 20;

  /**
   * The offset near the end of the disk at which other md metadata versions store their superblock.
   * In the simulated array, this offset holds ordinary data.
   */
  static final long LAST_SUPERBLOCK = DISK_BYTES - (8 << 10);

  /**
   * The latency in the final phase of a run, when the only remaining work is to bring the members
   * into sync.
   */
  private static final int FINAL_LATENCY_MICROS = 500;

  private static final Duration START_TIMEOUT = Duration.ofSeconds(10);
  private static final long RECENT_COPY_NANOS = 300_000_000;
  private static final Duration AWAIT_TIMEOUT = Duration.ofMinutes(10);

  /** The offset of the bitmap header field that holds the seconds between two sweeps. */
  private static final int DAEMON_SLEEP = 56;

  private final SimulationProfile profile;
  private final Simulation simulation;
  private final SimulationEventTrace trace;
  private final SimulatedZooKeeper zooKeeper;
  private final InterruptedJoinTracker interruptedJoins;
  private final LeaseRenewalTracker leases;

  /** The size of the array as clients see it. */
  private final int sectors;

  private final SectorOracle oracle;
  private final List<SimulatedSharedDisk> disks = new ArrayList<>();
  private final BitmapInvariantChecker bitmapChecker;
  private final List<SimulatedHost> hosts = new ArrayList<>();
  private final List<SimulatedClient> clients = new ArrayList<>();

  /**
   * The request history of each sector that is shared by all clients. Only a coherent array has
   * such shared sectors.
   */
  private final List<SectorLinearizabilityChecker> contendedSectors = new ArrayList<>();

  /**
   * The block that all clients write atomically, or empty if the profile does not test atomic
   * writes.
   */
  private Optional<AtomicWriteTestRegion> atomicRegion = Optional.empty();

  private final RequestErrorChecker requestErrors = new RequestErrorChecker(this);
  private Optional<ChecksumInvariantChecker> checksums = Optional.empty();

  private final SimulationFaultTriggers triggers;
  private final SimulationFaultInjector faults;
  private boolean finalPhase;
  private volatile boolean commandInterrupted;
  private boolean ending;
  private int copyPosition;
  private long copiedAt = Long.MIN_VALUE;
  private int powerCuts;

  /** An operation that a client requests from a node. */
  interface Request<T> {
    T run() throws IOException;
  }

  SimulatedCluster(SimulationProfile profile, Simulation simulation, SimulationEventTrace trace) {
    this.profile = profile;
    this.simulation = simulation;
    this.trace = trace;
    boolean isAtomic = profile.load().pattern() == SimulationProfile.AccessPattern.ATOMIC;
    this.sectors = ARRAY_SECTORS - (isAtomic ? AtomicWriteTestRegion.redoSectors() : 0);
    this.oracle = new SectorOracle(sectors);
    this.bitmapChecker =
        new BitmapInvariantChecker(
            disks,
            CHUNK,
            SLOTS,
            oracle,
            (change, isExcluded) ->
                hosts().forEach(host -> host.checkQuiesced(change, isExcluded)));
    this.zooKeeper = new SimulatedZooKeeper(simulation);
    this.interruptedJoins = new InterruptedJoinTracker(zooKeeper);
    this.leases = new LeaseRenewalTracker(simulation, zooKeeper, this::onLeaseRenewed);
    this.triggers = new SimulationFaultTriggers(simulation);
    this.faults = new SimulationFaultInjector(this);
  }

  Simulation simulation() {
    return simulation;
  }

  SimulationEventTrace trace() {
    return trace;
  }

  SimulatedZooKeeper zooKeeper() {
    return zooKeeper;
  }

  SectorOracle oracle() {
    return oracle;
  }

  List<SimulatedSharedDisk> disks() {
    return disks;
  }

  List<SimulatedHost> hosts() {
    return hosts;
  }

  SimulationProfile profile() {
    return profile;
  }

  /** Returns whether fault injection has ended and the clients are stopping. */
  boolean isEnding() {
    return ending;
  }

  /** Makes the clients stop after their current requests. */
  void stopClients() {
    ending = true;
  }

  /** Records that a node died while it was executing an operator's command. */
  void onCommandInterrupted() {
    commandInterrupted = true;
  }

  /**
   * Returns whether the simulated operator is allowed to force a degraded start. A forced start is
   * allowed in the final phase if a node died during an operator's command.
   */
  boolean needsOperator() {
    return finalPhase && commandInterrupted;
  }

  /**
   * Returns whether the simulation is in its final phase. That phase does not need heavy client
   * load or artificially slow copying.
   */
  boolean isFinalPhase() {
    return finalPhase;
  }

  LeaseRenewalTracker leases() {
    return leases;
  }

  SimulationFaultTriggers triggers() {
    return triggers;
  }

  /** Returns the first sector of the region that clients currently use on the given host. */
  int regionStart(SimulatedHost host) {
    SimulationProfile.Load load = profile.load();
    long period = simulation.nanos() / 1_000_000 / load.regionMillis();
    if (load.pattern() == SimulationProfile.AccessPattern.SEPARATE_REGIONS) {
      period = period * hosts.size() + hosts.indexOf(host);
    }
    int places = (sectors - REGION_SECTORS) / CLIENTS;
    return period == 0
        ? INITIAL_REGION_START
        : new SplittableRandom(simulation.seed() ^ period).nextInt(places) * CLIENTS;
  }

  private void onLeaseRenewed(long session) {
    hosts.stream()
        .filter(host -> host.incarnation().filter(life -> life.session() == session).isPresent())
        .forEach(host -> triggers.onReached(host, TriggerPoint.RENEWAL));
  }

  /** Records that a node is copying data between members, starting at the given sector. */
  void recordCopy(int sector) {
    copyPosition = sector;
    copiedAt = simulation.nanos();
  }

  /**
   * Returns a sector at or just before the position at which a node is copying between members, or
   * empty if no node is copying.
   */
  OptionalInt copyPosition() {
    return copiedAt + RECENT_COPY_NANOS < simulation.nanos()
        ? OptionalInt.empty()
        : OptionalInt.of(Math.min(copyPosition, sectors - REGION_SECTORS) / CLIENTS * CLIENTS);
  }

  /** Returns a linearizability checker for each sector that all clients may write concurrently. */
  List<SectorLinearizabilityChecker> contendedSectors() {
    return contendedSectors;
  }

  Optional<AtomicWriteTestRegion> atomicRegion() {
    return atomicRegion;
  }

  /** Returns the checker for checksums, or empty if the array has no checksums. */
  RequestErrorChecker requestErrors() {
    return requestErrors;
  }

  Optional<ChecksumInvariantChecker> checksums() {
    return checksums;
  }

  InterruptedJoinTracker interruptedJoins() {
    return interruptedJoins;
  }

  BitmapInvariantChecker bitmapChecker() {
    return bitmapChecker;
  }

  /** Cuts the power to all hosts and disks. */
  void powerCut() {
    trace.log("FAULT: all hosts and disks lose power");
    powerCuts++;
    hosts.forEach(SimulatedHost::kill);
    Map<SimulatedSharedDisk, List<Long>> failedFlushSectors = new LinkedHashMap<>();
    for (SimulatedSharedDisk disk : disks) {
      if (bitmapChecker.isInSync(disk)) {
        failedFlushSectors.put(disk, disk.storage().failedFlushSectors());
      }
    }
    bitmapChecker.beforePowerCut();
    disks.forEach(SimulatedSharedDisk::powerCut);
    oracle.onPowerCut();
    contendedSectors.forEach(SectorLinearizabilityChecker::onPowerCut);
    failedFlushSectors.forEach(this::recordLossDespiteFlush);
    var everything = new SectorRange(0, DISK_BYTES / 512);
    disks.forEach(disk -> bitmapChecker.onSectorsChanged(disk, everything));
    checksums.ifPresent(ChecksumInvariantChecker::onPowerCut);
  }

  /**
   * Notifies the test oracle of sectors whose flush failed on one node but succeeded on other
   * nodes. This applies when the power was cut before the node with the failed flush could notify
   * the other nodes. The sectors are lost as if the disk had acknowledged a flush without
   * performing it.
   */
  private void recordLossDespiteFlush(SimulatedSharedDisk disk, List<Long> sectors) {
    for (long sector : sectors) {
      int number = (int) (sector - DATA_OFFSET / 512);
      if (number >= 0 && number < this.sectors) {
        oracle.onFlushedDataLost(number, disk.storage().peek(sector * 512, 512));
      }
    }
  }

  int powerCuts() {
    return powerCuts;
  }

  /** Creates the array and starts all hosts and clients. */
  void start() throws IOException {
    int members = 2 + simulation.random().nextInt(2);
    int all = profile.faults().contains(SimulatedFaultType.ADD) ? members + 1 : members;
    Duration timeout = Duration.ofMillis(profile.timing().diskTimeoutMillis());
    if (profile.faults().contains(SimulatedFaultType.REPAIRING_CHECK)) {
      checksums = Optional.of(new ChecksumInvariantChecker(this));
    }
    long bytes = DISK_BYTES + (checksums.isPresent() ? ChecksumInvariantChecker.RESERVED_BYTES : 0);
    for (int i = 0; i < all; i++) {
      disks.add(
          new SimulatedSharedDisk("disk" + i, bytes, timeout, simulation, oracle::onMemberLost));
    }
    setLatencies(profile.timing().diskMicros(), profile.timing().serverMicros());
    disks.forEach(disk -> disk.onChange(range -> onSectorsChanged(disk, range)));
    List<SimDisk> storage =
        disks.stream().limit(members).map(SimulatedSharedDisk::storage).toList();
    int size = checksums.isPresent() ? ARRAY_SECTORS : 0;
    var request =
        new ArrayCreation.Request(
            "any:vol",
            storage,
            List.of(),
            List.of(),
            BitmapKind.CLUSTERED,
            SLOTS,
            "c",
            CHUNK,
            profile.faults().contains(SimulatedFaultType.GROW) ? SMALL_SECTORS : size,
            !profile.isNew(),
            false,
            false);
    ArrayCreation creation =
        ArrayCreation.plan(
            checksums.isPresent() ? request.withChecksums(Checksums.Verify.CACHED) : request,
            simulation.node("operator").threadedEnv());
    creation.write();
    if (checksums.isPresent()) {
      storage.forEach(
          member -> ChecksumInvariantChecker.prepare(member, creation.setUuid(), profile));
    }
    disks.forEach(SimulatedCluster::shortenSweepInterval);
    int nodes = 2 + simulation.random().nextInt(3);
    for (int i = 1; i <= nodes; i++) {
      hosts.add(new SimulatedHost(i, this));
    }
    if (profile.load().pattern() == SimulationProfile.AccessPattern.ATOMIC) {
      storage.forEach(AtomicWriteTestRegion::prepare);
      atomicRegion =
          Optional.of(
              new AtomicWriteTestRegion(
                  new SectorLinearizabilityChecker(sectors - AtomicWriteTestRegion.SECTORS)));
    }
    for (int i = CONTENDED_SECTORS;
        profile.load().pattern() == SimulationProfile.AccessPattern.CONTENDED && i > 0;
        i--) {
      contendedSectors.add(new SectorLinearizabilityChecker(sectors - i, oracle::losses));
    }
    for (int i = 0; i < CLIENTS; i++) {
      clients.add(new SimulatedClient(i, this));
    }
  }

  private void onSectorsChanged(SimulatedSharedDisk disk, SectorRange range) {
    bitmapChecker.onSectorsChanged(disk, range);
    checksums.ifPresent(check -> check.onSectorsChanged(disk, range));
  }

  private void setLatencies(int diskMicros, int serverMicros) {
    disks.forEach(disk -> disk.setMaxLatency(diskMicros));
    zooKeeper.latency(Duration.ofNanos(25L * serverMicros), Duration.ofNanos(1000L * serverMicros));
  }

  private static void shortenSweepInterval(SimulatedSharedDisk disk) {
    SimDisk storage = disk.storage();
    for (int at = 4096; at < storage.sizeBytes(); at += 4096) {
      byte[] block = storage.peek(at, 512);
      if (new String(block, 0, 4, StandardCharsets.ISO_8859_1).equals("bitm")) {
        block[DAEMON_SLEEP] = 1;
        storage.corrupt(at, block);
      }
    }
  }

  /** Injects faults one after another. */
  void injectFaults() {
    boolean _ =
        simulation.runUntil(
            () -> hosts.stream().allMatch(host -> host.array().isPresent()), START_TIMEOUT);
    simulation.run(Duration.ofMillis(simulation.random().nextInt(300)));
    int faultCount = 3 + simulation.random().nextInt(1 + simulation.random().nextInt(6));
    boolean disableRestarts = simulation.random().nextBoolean();
    for (int i = 0; i < faultCount; i++) {
      if (disableRestarts && i == faultCount - 1) {
        faults.disableRestarts();
      }
      faults.injectNext();
      simulation.run(Duration.ofMillis(1L << simulation.random().nextInt(12)));
    }
    simulation.run(Duration.ofMillis(profile.timing().tailMillis()));
  }

  int faultCount() {
    return faults.count();
  }

  /** Ends all faults, waits for the cluster to recover, and checks that no data was lost. */
  void recoverAndVerify() {
    trace.log("fault injection has ended");
    faults.heal();
    finalPhase = true;
    if (hosts.stream().anyMatch(host -> !host.process().isKilled())) {
      await(
          "the surviving nodes serve requests without the dead nodes",
          () -> hosts.stream().allMatch(host -> host.process().isKilled() || host.hasServed()));
    }
    hosts.forEach(SimulatedHost::restart);
    setLatencies(FINAL_LATENCY_MICROS, FINAL_LATENCY_MICROS);
    await("all members are in sync again while clients write", this::isInSyncOnAllNodes);
    checksums.ifPresent(ChecksumInvariantChecker::saveContent);
    stopClients();
    await(
        "all client requests have completed",
        () -> clients.stream().allMatch(SimulatedClient::isIdle));
    await("all members are in sync again", this::isInSyncOnAllNodes);
    checkMembers();
    if (disks.stream().noneMatch(SimulatedSharedDisk::hasEverFailed)) {
      await("all bits are clear", bitmapChecker::areAllBitsClear);
      if (checksums.isPresent()) {
        checksums.get().runFinalPhase(faults);
        checkMembers();
      }
    }
    trace.log("all held");
  }

  void await(String what, BooleanSupplier condition) {
    long limit = simulation.nanos() + AWAIT_TIMEOUT.toNanos();
    while (!condition.getAsBoolean()) {
      Invariant.check(simulation.nanos() < limit, "I9: timed out waiting until %s", what);
      simulation.run(Duration.ofMillis(200));
      faults.repair();
    }
  }

  /**
   * Returns whether the array is fully in sync on all nodes. The check runs on the nodes' simulated
   * threads, because the simulation's own thread would block forever on a lock that a simulated
   * thread holds.
   */
  boolean isInSyncOnAllNodes() {
    List<CompletableFuture<Boolean>> answers =
        hosts.stream()
            .flatMap(host ->
                host.array().stream()
                    .map(array ->
                        host.incarnation().orElseThrow().submit(() -> isFullyInSync(array))))
            .toList();
    simulation.run(Duration.ofMillis(20));
    return answers.size() == hosts.size()
        && answers.stream()
            .allMatch(answer -> answer.state() == Future.State.SUCCESS && answer.resultNow());
  }

  private static boolean isFullyInSync(ClusterArray array) {
    ArrayStatus status = array.array().status();
    return array.sync().isIdle() && !status.degraded() && status.neededChunks() == 0;
  }

  private void checkMembers() {
    byte[] first = new byte[ARRAY_SECTORS * 512];
    var held = new BitSet();
    for (SimulatedSharedDisk disk : disks.stream().filter(bitmapChecker::isInSync).toList()) {
      byte[] data = data(disk);
      for (SectorRange part : bitmapChecker.validRanges(disk, 0, ARRAY_SECTORS)) {
        for (int sector = (int) part.start(); sector < part.end(); sector++) {
          int at = 512 * sector;
          Invariant.check(
              !held.get(sector) || Arrays.equals(first, at, at + 512, data, at, at + 512),
              "I2: %s differs from another member in sector %d",
              disk.name(),
              sector);
          System.arraycopy(data, at, first, at, 512);
          held.set(sector);
        }
      }
    }
    for (SectorLinearizabilityChecker history : contendedSectors) {
      int sector = history.sector();
      history.onRead(history.begin(), oracle.version(sector, first, sector * 512));
      history.check();
    }
    atomicRegion.ifPresent(block -> {
      SectorLinearizabilityChecker history = block.history();
      history.onRead(history.begin(), block.version(oracle, first, 512 * block.firstSector()));
      history.check();
    });
    int[] minVersions = oracle.minReadVersions(0, sectors);
    // Reads fail for sectors that no member holds.
    Arrays.setAll(minVersions, sector -> held.get(sector) ? minVersions[sector] : 0);
    oracle.check(first, minVersions);
  }

  private static byte[] data(SimulatedSharedDisk disk) {
    SimDisk storage = disk.storage();
    long dataOffset =
        java.nio.ByteBuffer.wrap(storage.peek(4096, 256))
                .order(java.nio.ByteOrder.LITTLE_ENDIAN)
                .getLong(128)
            * 512;
    return storage.peek(dataOffset, ARRAY_SECTORS * 512);
  }
}
