package io.mirrorctl.node.simulation;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.Streams;
import com.google.common.io.MoreFiles;
import com.google.errorprone.annotations.FormatMethod;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolSuccession;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.Wait;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * A simulated cluster or single host with pools and volumes, and its operator. A seed determines
 * the schedule. The simulation knows what each volume must contain, and fails the run if a needed
 * file is removed or stale data is served.
 */
public final class SimulatedVolumes {
  public static final long SIZE = 256 << 10;
  static final Duration REPLACE_AFTER = Duration.ofSeconds(15);

  static final int BLOCK = 4096;
  private static final int RECENT_EVENTS = 8;
  private static final boolean TRACE = Boolean.getBoolean("test.trace");
  static final long DATA_OFFSET =
      new VolumeLayout(SIZE, 1).preallocatedRanges().getFirst().lengthBytes();
  private static final Duration TIMEOUT = Duration.ofSeconds(150);

  /** The nodes' timeouts for their ZooKeeper sessions and for their disks. */
  public record Timing(Duration session, Duration disk) {
    static final Timing SHORT = new Timing(Duration.ofSeconds(6), Duration.ofSeconds(2));
    public static final Timing DEFAULT =
        new Timing(Duration.ofSeconds(10), ArrayOptions.DISK_TIMEOUT);

    /** Returns the time after which a node stops waiting for a write, even to the last copy. */
    public Duration request() {
      return disk.multipliedBy(3);
    }
  }

  /** A point before or after a change of a record or a pool. */
  record Step(SimulatedNodeProcess node, String what, Optional<SimulatedPool> pool) {}

  /** An operator's command. */
  @FunctionalInterface
  public interface Command<T> {
    T run(SimulatedNodeProcess node) throws IOException, InterruptedException;
  }

  /** An operator's command without a result. */
  @FunctionalInterface
  public interface Action {
    void run(SimulatedNodeProcess node) throws IOException, InterruptedException;
  }

  private final Simulation simulation;
  private final SimulatedZooKeeper zooKeeper;
  private final boolean clustered;
  private final Timing timing;
  private final Set<String> isolated = new HashSet<>();
  private final ClientWrites clientWrites = new ClientWrites(this);
  private final SimulatedZooKeeperBackup emptyZooKeeper;
  private final Map<Integer, Path> stateDirectories = new HashMap<>();
  private final List<SimulatedPool> pools = new ArrayList<>();
  private final List<SimulatedNodeProcess> nodes = new ArrayList<>();

  /** All pools that have ever existed. */
  private final Map<String, SimulatedPool> locations = new HashMap<>();

  /** The values that each written block of each array may have. Other blocks contain zeroes. */
  private final Map<UUID, Map<Long, Set<Long>>> contents = new HashMap<>();

  /** The array that the operator has created last under each name. */
  private final Map<String, UUID> latest = new HashMap<>();

  /** The arrays and files that the operator has tried to delete. */
  private final Set<Object> released = new HashSet<>();

  /** The arrays that a command may delete if it finds no client. */
  private final Set<UUID> deletions = new HashSet<>();

  private final List<String> recentEvents = new ArrayList<>();
  private Optional<Duration> replaceAfter = Optional.of(REPLACE_AFTER);
  private SyncSpeed syncSpeed = SyncSpeed.DEFAULT;
  private Consumer<Step> stepListener = _ -> {};
  private Runnable recordListener = () -> {};
  private Optional<SimulatedSites> sites = Optional.empty();
  private boolean countsFileWrites;
  private boolean restored;
  private long lastValue;

  private SimulatedVolumes(long seed, int poolCount, boolean clustered, Timing timing) {
    this(new Simulation(seed), poolCount, clustered, timing);
  }

  private SimulatedVolumes(Simulation simulation, int poolCount, boolean clustered, Timing timing) {
    this.timing = timing;
    this.simulation = simulation;
    this.zooKeeper = new SimulatedZooKeeper(simulation);
    this.clustered = clustered;
    this.emptyZooKeeper = new SimulatedZooKeeperBackup(zooKeeper);
    for (int pool = 1; pool <= poolCount; pool++) {
      install(clustered ? "h" + pool : "h1", clustered ? "p" : "p" + pool, blankDisk());
    }
    while (nodes.size() < (clustered ? Math.max(3, poolCount) : 1)) {
      addHost();
    }
  }

  /**
   * Returns a cluster of at least three hosts, with the pools {@code h1:p}, {@code h2:p} and so on.
   */
  public static SimulatedVolumes cluster(long seed, int poolCount) {
    return cluster(seed, poolCount, Timing.SHORT);
  }

  public static SimulatedVolumes cluster(long seed, int poolCount, Timing timing) {
    return new SimulatedVolumes(seed, poolCount, true, timing);
  }

  /** Returns a single host with the pools {@code h1:p1}, {@code h1:p2} and so on. */
  public static SimulatedVolumes singleHost(long seed, int poolCount) {
    return new SimulatedVolumes(seed, poolCount, false, Timing.SHORT);
  }

  /** Returns an independent single host in the same simulation. */
  SimulatedVolumes secondSite(int poolCount) {
    return new SimulatedVolumes(simulation, poolCount, false, timing);
  }

  void setSites(SimulatedSites next) {
    sites = Optional.of(next);
  }

  SimulatedSites sites() {
    return sites.orElseThrow();
  }

  public Simulation simulation() {
    return simulation;
  }

  public SimulatedZooKeeper zooKeeper() {
    return zooKeeper;
  }

  public Timing timing() {
    return timing;
  }

  public ClientWrites clientWrites() {
    return clientWrites;
  }

  boolean isClustered() {
    return clustered;
  }

  public List<SimulatedPool> pools() {
    return pools;
  }

  public List<SimulatedNodeProcess> nodes() {
    return nodes;
  }

  boolean hasAnyNodeHalted() {
    return nodes.stream().anyMatch(SimulatedNodeProcess::hasHalted);
  }

  Path stateDirectory(int host) {
    return stateDirectories.computeIfAbsent(host, _ -> StateDirectories.create());
  }

  /** Returns whether any node has seen an incarnation leave, and has therefore fenced it. */
  boolean hasDeparted(long incarnation) {
    return nodes.stream()
        .anyMatch(node -> !node.process().isKilled() && node.hasSeenDeparture(incarnation));
  }

  Optional<Duration> replaceAfter() {
    return replaceAfter;
  }

  public void setReplaceAfter(Optional<Duration> next) {
    replaceAfter = next;
  }

  SyncSpeed syncSpeed() {
    return syncSpeed;
  }

  /** Sets the speed of rebuilds in the arrays that start from now on. */
  void setSyncSpeed(SyncSpeed next) {
    syncSpeed = next;
  }

  /** Notes an event for the message of a timeout. {@code -Dtest.trace=true} prints all events. */
  @FormatMethod
  public void log(String format, Object... arguments) {
    if (recentEvents.size() == RECENT_EVENTS) {
      recentEvents.removeFirst();
    }
    recentEvents.add(simulation.time() + " " + format.formatted(arguments));
    if (TRACE) {
      System.out.println(recentEvents.getLast());
    }
  }

  // Hosts and pools.

  SimulatedPool.Disk blankDisk() {
    return new SimulatedPool.Disk(
        new UUID(simulation.random().nextLong(), simulation.random().nextLong()), new TreeMap<>());
  }

  void addPool(String host, String name) {
    addPool(host, name, blankDisk());
  }

  /** Adds a pool, and starts or restarts the node of its host as {@code setup} does. */
  void addPool(String host, String name, SimulatedPool.Disk disk) {
    install(host, name, disk);
    reconfigure(host);
  }

  void removePool(SimulatedPool pool) {
    pool.setReachable(false);
    pools.remove(pool);
    reconfigure(pool.host());
  }

  /** Gives a blank disk the name and the location of a pool, as {@code setup} does. */
  void replacePool(SimulatedPool dead) {
    var fresh =
        new SimulatedPool(
            this,
            dead.host(),
            dead.config().name(),
            dead.location(),
            new SimulatedPool.Disk(
                PoolSuccession.successorOf(dead.uuid(), dead.location()), new TreeMap<>()));
    pools.set(pools.indexOf(dead), fresh);
    locations.replaceAll((_, pool) -> pool == dead ? fresh : pool);
    reconfigure(dead.host());
  }

  private void install(String host, String name, SimulatedPool.Disk disk) {
    String location =
        clustered
            ? "nbd://%s.invalid:%d".formatted(host, 10900 + locations.size())
            : "/simulated-pools/" + name;
    pools.add(new SimulatedPool(this, host, name, location, disk));
    locations.put(location, pools.getLast());
    locations.put(pools.getLast().config().location(), pools.getLast());
  }

  private void reconfigure(String host) {
    int number = Integer.parseInt(host.substring(1));
    if (number > nodes.size()) {
      addHost();
    } else {
      node(number).stop();
      restart(number);
      awaitStart(number);
    }
  }

  public void addHost() {
    nodes.add(new SimulatedNodeProcess(nodes.size() + 1, this));
    awaitStart(nodes.size());
  }

  private void awaitStart(int number) {
    await("node " + number + " has started", () -> node(number).isLive());
    run(Duration.ofMillis(200)); // The others learn its pools.
  }

  SimulatedPool poolAt(String location) {
    return requireNonNull(locations.get(location), location);
  }

  public SimulatedPool pool(String label) {
    return pools.stream().filter(pool -> pool.label().equals(label)).findFirst().orElseThrow();
  }

  public SimulatedNodeProcess node(int number) {
    return nodes.get(number - 1);
  }

  /** Returns a node that is running and is in the cluster. */
  public SimulatedNodeProcess anyNode() {
    await("a node is up", () -> !liveNodes().isEmpty());
    return liveNodes().get(simulation.random().nextInt(liveNodes().size()));
  }

  public List<SimulatedNodeProcess> liveNodes() {
    return nodes.stream().filter(SimulatedNodeProcess::isLive).toList();
  }

  public void restart(int number) {
    if (node(number).process().isKilled()) {
      nodes.set(number - 1, new SimulatedNodeProcess(number, this));
    }
  }

  /** Cuts the node and the pools of a host off from ZooKeeper and from the other hosts. */
  void isolate(int host) {
    isolated.add("h" + host);
    node(host).process().cut();
  }

  void reconnect(int host) {
    isolated.remove("h" + host);
    node(host).process().restore();
  }

  boolean isIsolated(String host) {
    return isolated.contains(host);
  }

  /** Ends all faults of nodes, pools and ZooKeeper, except for swapped disks. */
  public void heal() {
    pools.forEach(SimulatedPool::heal);
    startNodes();
  }

  public void startNodes() {
    if (zooKeeper.isStopped()) {
      zooKeeper.start();
    }
    for (int number = 1; number <= nodes.size(); number++) {
      node(number).process().resume();
      restart(number);
    }
    run(Duration.ofMillis(500));
    awaitMembers();
  }

  private void awaitMembers() {
    await("all nodes are members", () -> liveNodes().size() == nodes.size());
  }

  public void stopNodes() {
    nodes.forEach(node -> node.process().kill());
    run(Duration.ofSeconds(15));
  }

  SimulatedZooKeeperBackup backUp() {
    return new SimulatedZooKeeperBackup(zooKeeper);
  }

  /** Stops the nodes, and replaces the data of ZooKeeper. */
  void restore(SimulatedZooKeeperBackup backup) {
    stopNodes();
    replaceData(backup);
  }

  private void replaceData(SimulatedZooKeeperBackup backup) {
    backup.restore();
    clientWrites.fenceAll();
    restored = true;
    pools.forEach(SimulatedPool::resetFences);
  }

  void eraseZooKeeper() {
    restore(emptyZooKeeper);
  }

  /** Kills the nodes and erases ZooKeeper, without waiting for their sessions to time out. */
  public void eraseZooKeeperImmediately() {
    for (SimulatedNodeProcess node : nodes) {
      node.process().kill();
      node.session().ifPresent(zooKeeper::expire);
    }
    run(Duration.ofMillis(100));
    replaceData(emptyZooKeeper);
  }

  // Time and faults.

  public void run(Duration time) {
    simulation.run(time);
  }

  /** Runs until a condition holds, and returns whether it did so within the time. */
  public boolean runUntil(Duration time, BooleanSupplier condition) {
    long end = simulation.nanos() + time.toNanos();
    while (!condition.getAsBoolean()) {
      if (simulation.nanos() >= end) {
        return false;
      }
      run(Duration.ofMillis(100));
    }
    return true;
  }

  public void await(String what, BooleanSupplier condition) {
    if (!runUntil(TIMEOUT, condition)) {
      throw new AssertionError(
          "%s: timed out waiting until %s%nfiles: %s%n%s%n%s"
              .formatted(
                  simulation,
                  what,
                  files(),
                  String.join("\n", recentEvents),
                  liveNodes().stream()
                      .limit(1)
                      .flatMap(node -> query(node, node.volumes()::report).stream())
                      .map(report -> report.volumes() + "\n" + report.strayFiles())
                      .toList()));
    }
  }

  void setStepListener(Consumer<Step> listener) {
    stepListener = listener;
  }

  void setRecordListener(Runnable listener) {
    recordListener = listener;
  }

  /** Sets whether each write to a member file is a {@link Step} too. */
  void setCountsFileWrites(boolean next) {
    countsFileWrites = next;
  }

  boolean countsFileWrites() {
    return countsFileWrites;
  }

  void onStep(Step step) {
    log(
        "%s: %s %s",
        step.node().process(), step.what(), step.pool().map(SimulatedPool::label).orElse(""));
    stepListener.accept(step);
  }

  void onRecordStored() {
    recordListener.run();
  }

  // Commands.

  /** Starts a command. The result never completes if the node is killed. */
  public <T> CompletableFuture<T> submit(SimulatedNodeProcess node, Command<T> command) {
    var result = new CompletableFuture<T>();
    node.env()
        .io()
        .execute(() -> {
          try {
            result.complete(command.run(node));
          } catch (IOException | InterruptedException e) {
            log("%s: the command fails: %s", node.process(), e);
            result.completeExceptionally(e);
          }
        });
    return result;
  }

  public <T> T call(SimulatedNodeProcess node, Command<T> command) throws IOException {
    CompletableFuture<T> result = submit(node, command);
    await("the command has ended", () -> result.isDone() || node.process().isKilled());
    if (!result.isDone()) {
      throw new IOException("the node died");
    }
    return Await.join(result);
  }

  public void execute(Action action) throws IOException {
    boolean _ =
        call(
            anyNode(),
            node -> {
              action.run(node);
              return true;
            });
  }

  /** Returns the command that creates a volume, in the given pools if there are any. */
  public Command<CreatedVolume> creating(String name, String... labels) {
    return node -> {
      CreatedVolume created =
          node.volumes().create(new VolumeRequest(name, SIZE, 2, 0, List.of(labels), false), false);
      contents.putIfAbsent(created.record().uuid(), new TreeMap<>());
      latest.put(name, created.record().uuid());
      return created;
    };
  }

  /** Creates a volume, waits until it runs, and writes to it. */
  public UUID create(String name, String... labels) throws IOException {
    UUID uuid = call(anyNode(), creating(name, labels)).record().uuid();
    awaitInSync(name);
    write(name);
    return uuid;
  }

  /** Returns the command that deletes a volume, if it is the given array. */
  Command<VolumeRecord> deleting(String name, UUID array) {
    return node -> {
      released.add(array);
      return node.volumes().delete(name, array);
    };
  }

  /** Returns the whole command {@code delete}, which first checks for clients. */
  public Command<Object> deletingIfUnused(String name) {
    return node -> {
      node.volumes().find(name).ifPresent(volume -> deletions.add(volume.uuid()));
      return node.execute(new VolumeChange.Delete(name));
    };
  }

  /** Returns whether the operator has deleted an array. A refused deletion does not count. */
  public boolean isReleased(UUID array) {
    if (deletions.contains(array) && nodes.stream().anyMatch(node -> node.knowsAsDeleted(array))) {
      released.add(array);
    }
    return released.contains(array);
  }

  void delete(String name) throws IOException {
    var _ = call(anyNode(), deleting(name, record(name).orElseThrow().uuid()));
  }

  public void assertDeletionIsRefused(String name) {
    CompletableFuture<?> deletion = submit(anyNode(), deletingIfUnused(name));
    await("the deletion has ended", deletion::isDone);
    run(Duration.ofSeconds(1));
    assertThatThrownBy(() -> Await.join(deletion)).isInstanceOf(ArrayException.class);
  }

  /** Checks that a volume regains its copies, has lost no write, and has no clients left. */
  public void verifyAndDelete(String name) {
    try {
      awaitInSync(name);
      verify(name);
      var _ = call(anyNode(), deletingIfUnused(name));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  void deleteFile(StrayFile stray) throws IOException {
    released.add(stray.file().fileName());
    execute(node -> node.volumes().deleteFile(stray.pool(), stray.file().name(), false));
  }

  public void adopt(String name, Optional<UUID> array) throws IOException {
    UUID uuid = call(anyNode(), node -> node.volumes().adopt(name, array)).orElseThrow().uuid();
    released.remove(uuid);
    latest.put(name, uuid);
  }

  Optional<VolumeRecord> record(String name) throws IOException {
    return call(anyNode(), node -> node.volumes().find(name));
  }

  // Data.

  /** Returns the command that checks some blocks of a volume, and writes new values to them. */
  Command<Boolean> writing(String name) {
    return node -> {
      var volume = node.running(name).orElseThrow(() -> new IOException(name + " is not running"));
      long blocks = volume.clientDevice().sizeBytes() / BLOCK;
      for (long block : List.of(0L, simulation.randomBetween(0, blocks), blocks - 1)) {
        if (!clientWrites.isReserved(volume.uuid(), block)) {
          check(volume, block);
          write(volume.uuid(), volume.clientDevice(), block, nextValue());
        }
      }
      return true;
    };
  }

  long nextValue() {
    return ++lastValue;
  }

  /** Writes a value durably, and records what the block may contain from now on. */
  void write(UUID array, BlockDevice device, long block, long value) throws IOException {
    Set<Long> allowed =
        contents
            .computeIfAbsent(array, _ -> new TreeMap<>())
            .computeIfAbsent(block, _ -> new HashSet<>(Set.of(0L)));
    allowed.add(value);
    device.write(
        block * BLOCK, ByteBuffer.allocate(BLOCK).putLong(0, value), WriteOption.ONLY_DURABLE);
    allowed.removeIf(older -> older < value);
  }

  void write(String name) throws IOException {
    boolean _ = call(nodeRunning(name), writing(name));
  }

  /** Reads the whole volume, and compares it with what was written. */
  void verify(String name) throws IOException {
    boolean _ =
        call(
            nodeRunning(name),
            node -> {
              var volume =
                  node.running(name).orElseThrow(() -> new IOException(name + " has stopped"));
              ByteBuffer all =
                  ByteBuffer.allocate(Math.toIntExact(volume.clientDevice().sizeBytes()));
              ClientWrites.read(volume.clientDevice(), 0, all);
              for (int block = 0; block < all.capacity() / BLOCK; block++) {
                check(volume.uuid(), block, all.slice(block * BLOCK, BLOCK));
              }
              return true;
            });
  }

  private void check(RunningArray volume, long block) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(BLOCK);
    ClientWrites.read(volume.clientDevice(), block * BLOCK, data);
    check(volume.uuid(), block, data.flip());
  }

  private void check(UUID array, long block, ByteBuffer data) {
    Invariant.check(
        isAllowed(array, block, data.getLong(0))
            && data.position(Long.BYTES).equals(ByteBuffer.allocate(BLOCK - Long.BYTES)),
        "stale or foreign data was served in block %d",
        block);
  }

  /** Returns the last acknowledged value at each offset of an array. Later values are greater. */
  Map<Long, Long> acknowledgedValues(UUID array) {
    Map<Long, Long> values = new TreeMap<>();
    contents
        .getOrDefault(array, Map.of())
        .forEach((block, allowed) -> values.put(block * BLOCK, Collections.min(allowed)));
    return values;
  }

  private boolean isAllowed(UUID array, long block, long value) {
    return contents.getOrDefault(array, Map.of()).getOrDefault(block, Set.of(0L)).contains(value);
  }

  /** Returns whether an offset of a member file is in its sparse part. */
  static boolean isData(long offset, long fileBytes) {
    return offset >= DATA_OFFSET && offset < Math.min(fileBytes, DATA_OFFSET + SIZE);
  }

  // Checks.

  /** A pool that was lost within the time limit of a removal still counts. */
  void onRemoved(MemberFileName file, SimulatedPoolFile removed) {
    UUID array = file.array();
    if (!contents.containsKey(array) || isReleased(array) || released.contains(file)) {
      return;
    }
    long copies =
        pools.stream()
            .filter(SimulatedPool::wasJustAvailable)
            .flatMap(pool -> pool.disk().files().entrySet().stream())
            .filter(
                entry -> entry.getKey().array().equals(array) && isCurrent(array, entry.getValue()))
            .count();
    if (copies < (isFailedAttempt(removed) ? 1 : 2)) {
      simulation.fail(
          new AssertionError(
              "a needed file was removed: %s leaves %d current copies".formatted(file, copies)));
    }
  }

  /** Returns whether a file has no data, or has never finished its rebuild. */
  private static boolean isFailedAttempt(SimulatedPoolFile file) {
    try {
      return Arrays.equals(file.peek(DATA_OFFSET, (int) SIZE), new byte[(int) SIZE])
          || MemberMetadata.readSuperblock(file.local())
              .examinable()
              .filter(own ->
                  own.has(SuperblockFeature.RECOVERY_OFFSET)
                      && !own.has(SuperblockFeature.RECOVERY_BITMAP))
              .isPresent();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private boolean isCurrent(UUID array, SimulatedPoolFile file) {
    return contents.get(array).keySet().stream()
        .allMatch(block ->
            isAllowed(
                array,
                block,
                ByteBuffer.wrap(file.peek(DATA_OFFSET + block * BLOCK, Long.BYTES)).getLong()));
  }

  /** A deleted volume can have an unknown successor, whose create the loop has finished. */
  private boolean isLatest(String name, UUID array) {
    UUID wanted = latest.getOrDefault(name, array);
    return wanted.equals(array) || isReleased(wanted);
  }

  void onServed(String name, UUID array) {
    if (restored && !isLatest(name, array)) {
      simulation.fail(
          new AssertionError(
              "the old volume named %s was served instead of the new one".formatted(name)));
    }
  }

  /** Returns whether ZooKeeper, or else the state directory, has no entry named after an array. */
  boolean isPurged(UUID array) {
    return storedEntries()
        .noneMatch(path -> path.contains(array.toString()) || path.contains(MdUuid.format(array)));
  }

  private Stream<String> storedEntries() {
    return clustered ? entriesBelow("") : stateFiles(1);
  }

  private Stream<String> stateFiles(int host) {
    return Streams.stream(MoreFiles.fileTraverser().breadthFirst(stateDirectory(host)))
        .filter(Files::isRegularFile)
        .map(Path::toString);
  }

  private Stream<String> entriesBelow(String parent) {
    return zooKeeper.peekChildren(parent.isEmpty() ? "/" : parent).stream()
        .map(name -> parent + "/" + name)
        .flatMap(path -> Stream.concat(Stream.of(path), entriesBelow(path)));
  }

  public SimulatedNodeProcess nodeRunning(String name) {
    Supplier<List<SimulatedNodeProcess>> running =
        () -> liveNodes().stream().filter(node -> node.running(name).isPresent()).toList();
    await(name + " runs", () -> !running.get().isEmpty());
    return running.get().get(simulation.random().nextInt(running.get().size()));
  }

  /** Returns the status of a volume on a node that runs it. */
  Optional<ArrayStatus> status(String name) {
    return liveNodes().stream().flatMap(node -> status(node, name).stream()).findFirst();
  }

  Optional<ArrayStatus> status(SimulatedNodeProcess node, String name) {
    return node.running(name).flatMap(volume -> query(node, volume.mirror()::status));
  }

  /** Evaluates a query in a node, because the simulation's own thread must not wait for a lock. */
  private <T> Optional<T> query(SimulatedNodeProcess node, Supplier<T> query) {
    CompletableFuture<T> result = submit(node, _ -> query.get());
    return simulation.runUntil(result::isDone, Duration.ofSeconds(1))
        ? Optional.of(result.join())
        : Optional.empty();
  }

  /** Waits until every live node runs a volume with all its copies. */
  public void awaitInSync(String name) {
    await(
        name + " is in sync",
        () ->
            !liveNodes().isEmpty()
                && liveNodes().stream()
                    .allMatch(node ->
                        status(node, name)
                            .filter(status -> isLatest(name, status.uuid()))
                            .filter(status -> !status.degraded())
                            .isPresent()));
  }

  /** Returns all files as {@code HOST:POOL/FILE}. */
  List<String> files() {
    return pools.stream()
        .flatMap(
            pool -> pool.disk().files().keySet().stream().map(file -> pool.label() + "/" + file))
        .toList();
  }

  /** Returns the pool of each file of an array. */
  List<String> poolsOf(UUID array) {
    return files().stream()
        .filter(file -> file.contains(array.toString()))
        .map(file -> file.substring(0, file.indexOf('/')))
        .toList();
  }

  /** Returns the path or URL of the file that an array has in a pool. */
  String fileOf(UUID array, String label) {
    SimulatedPool pool = pool(label);
    return pool.location()
        + "/"
        + pool.disk().files().keySet().stream()
            .filter(file -> file.array().equals(array))
            .findFirst()
            .orElseThrow();
  }

  boolean hasRecords() {
    return clustered
        ? !zooKeeper.peekChildren("/remembered").isEmpty()
        : !anyNode().volumes().records().isEmpty();
  }

  VolumeReport report() {
    SimulatedNodeProcess node = anyNode();
    return query(node, node.volumes()::report).orElseThrow();
  }

  List<WaitKind> waits(String name) {
    return report().volumes().stream()
        .filter(volume -> volume.record().name().equals(name))
        .flatMap(volume -> volume.waits().stream())
        .map(Wait::kind)
        .toList();
  }

  List<StrayFile> strays(StrayKind kind) {
    return report().strayFiles().stream().filter(file -> file.kind() == kind).toList();
  }

  /**
   * Waits until the pools hold the members of the volumes and nothing else, and no work remains.
   */
  void awaitTidy() {
    await(
        "nothing is left over",
        () -> {
          List<VolumeRecord> records = anyNode().volumes().records();
          List<String> members =
              records.stream()
                  .flatMap(record -> record.memberFiles().stream())
                  .map(VolumeFile::name)
                  .sorted()
                  .toList();
          return records.stream()
                  .allMatch(record ->
                      record.state() == State.READY
                          && record.owner() == VolumeRecord.NO_OWNER
                          && record.trash().isEmpty()
                          && record.files().size() == 2)
              && files().stream()
                  .map(file -> file.substring(file.indexOf('/') + 1))
                  .sorted()
                  .toList()
                  .equals(members);
        });
  }
}
