package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ArrayClients;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.cluster.LateWriteRegistry;
import io.mirrorctl.cluster.LocalInSyncRecordStore;
import io.mirrorctl.cluster.PathPolicy;
import io.mirrorctl.cluster.PeerAddedDiskFinder;
import io.mirrorctl.cluster.reconcile.StartPermission;
import io.mirrorctl.cluster.simulation.SimulationFaultTriggers.TriggerPoint;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.Lease;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * A simulated host with one node. Like a {@code mirrorctl node} process, the node joins the cluster
 * and rejoins after losing its membership. The production reconciler starts and restarts the array;
 * see {@link SimulatedArrayHost}.
 */
final class SimulatedHost {
  /** The cluster membership settings for a session timeout of 1.2 s. */
  static final MemberSettings SETTINGS = MemberSettings.of(1).with(new Heartbeat(100, 3, 4));

  /**
   * The maximum clock drift in microseconds per second. With this limit, the rates of any two
   * clocks differ by less than one percent.
   */
  private static final int MAX_DRIFT = 4000;

  private static final Duration POLL_INTERVAL = Duration.ofMillis(200);

  /** The maximum time that a node waits for another node. */
  private static final Duration PEER_TIMEOUT = Duration.ofSeconds(35);

  /** The pattern that recognizes the value of {@link #PEER_TIMEOUT} in a node's halt message. */
  private static final Pattern PEER_TIMEOUT_PATTERN = Pattern.compile("\\b35(000 ms| s)\\b");

  private final int number;
  private final SimulatedCluster cluster;
  private final HostDiskConnectivity connectivity = new HostDiskConnectivity();
  private final SyncSpeed speed;
  private final UnprovableDisks unprovableDisks;
  private SimulatedNode process;
  private Env env;
  private LateWriteRegistry postLeaseWrites = new LateWriteRegistry();
  private PastIncarnationIoTracker pastIo = new PastIncarnationIoTracker();
  private int processes;

  /** The node incarnation that might currently be using the array. */
  private Optional<Incarnation> incarnation = Optional.empty();

  /** The killed incarnations whose requests may still be in flight. */
  private final List<Incarnation> killed = new ArrayList<>();

  private boolean arrayWanted = true;
  private boolean served;
  private boolean earlierRelease;
  private boolean usesDiskServers = true;
  private int clientCount;
  private boolean clientsCanFailOver = true;

  private SimulatedArrayHost arrays;

  /** The array that last ran on this host, which the host remembers across restarts. */
  private Optional<UUID> lastArray = Optional.empty();

  private final LocalInSyncRecordStore inSyncRecords = new SimulatedInSyncRecordStore();
  private boolean needsSafetyCheck;

  SimulatedHost(int number, SimulatedCluster cluster) {
    this.number = number;
    this.cluster = cluster;
    this.unprovableDisks = new UnprovableDisks(cluster);
    // Copying is slowed down so that many faults can occur during a copy.
    this.speed =
        new SyncSpeed(
            (long) cluster.profile().timing().minCopyRate()
                << cluster.simulation().random().nextInt(8),
            0);
    start();
  }

  private void start() {
    processes++;

    process = cluster.simulation().node("n" + number + "." + processes);
    process.drift((int) cluster.simulation().randomBetween(-MAX_DRIFT, MAX_DRIFT));
    env = process.threadedEnv();
    postLeaseWrites = new LateWriteRegistry();
    pastIo = new PastIncarnationIoTracker();
    arrays = new SimulatedArrayHost(this, cluster, env);
    env.io().execute(this::runNode);
  }

  SimulatedNode process() {
    return process;
  }

  Env env() {
    return env;
  }

  /**
   * Returns the node incarnation that might currently be using the array, even if that incarnation
   * is about to end.
   */
  Optional<Incarnation> incarnation() {
    return incarnation;
  }

  Optional<ClusterArray> array() {
    return process.isRunning() ? incarnation.flatMap(one -> one.array) : Optional.empty();
  }

  /** Kills the process. Its clients see their connections close. */
  void kill() {
    cluster.trace().log("%s is killed", this);
    process.kill();
    incarnation.ifPresent(Incarnation::failPendingRequests);
    incarnation.ifPresent(killed::add);
    incarnation = Optional.empty();
  }

  /** Crashes the whole host. Requests in transit may never reach their disks. */
  void crash() {
    incarnation.ifPresent(one -> one.crashed = true);
    kill();
  }

  /** Restarts the process after {@link #kill}. */
  void restart() {
    if (process.isKilled()) {
      cluster.trace().log("%s starts again", this);
      start();
    }
  }

  /** Restarts the killed process, which then starts the array from the given disk alone. */
  void restartWithOnly(SimulatedSharedDisk disk) {
    restart();
    arrays.useOnly(disk);
  }

  /**
   * Treats all further starts of the array as automatic starts, which require a {@link
   * DegradedStartSafetyCheck}.
   */
  void requireSafetyCheck() {
    needsSafetyCheck = true;
  }

  boolean needsSafetyCheck() {
    return needsSafetyCheck;
  }

  /** Returns the UUID of the array if this host has a record of its in-sync disks. */
  Optional<UUID> recordedArray() {
    return lastArray.filter(array -> inSyncRecords.load(array).isPresent());
  }

  /** Returns the array's {@link DegradedStartSafetyCheck} as the current incarnation sees it. */
  DegradedStartSafetyCheck safetyCheck(UUID array) {
    return new DegradedStartSafetyCheck(
        incarnation.orElseThrow().node.lockspaceContext(), array, inSyncRecords);
  }

  /** Returns the reason why the current process last refused to assemble the array. */
  Optional<String> refusal() {
    return arrays.refusal();
  }

  /**
   * Sets whether the node behaves like an earlier release, which neither records failures nor
   * re-adds disks. The setting takes effect with the next assembly.
   */
  void actAsEarlierRelease(boolean earlier) {
    earlierRelease = earlier;
  }

  /** Makes the host open its disks without a server that can end its sessions, from now on. */
  void bypassDiskServers() {
    usesDiskServers = false;
  }

  /** Sets the clients that the node reports when a partition is decided. */
  void reportClients(int count, boolean canFailOver) {
    clientCount = count;
    clientsCanFailOver = canFailOver;
  }

  UnprovableDisks unprovableDisks() {
    return unprovableDisks;
  }

  /** Returns the host's paths to the disks. */
  HostDiskConnectivity connectivity() {
    return connectivity;
  }

  /** Sets whether the operator wants the array to be running on this host. */
  void setArrayWanted(boolean next) {
    arrayWanted = next;
  }

  boolean isStartingArray() {
    return arrays.isStarting();
  }

  boolean isArrayWanted() {
    return arrayWanted;
  }

  /**
   * Makes the node leave the cluster while the array is running. The next incarnation then joins.
   */
  void leave() {
    incarnation.ifPresent(one -> one.leaveRequested = true);
  }

  /**
   * Clears the flag that shows that this host has served clients, so that the simulation can check
   * whether the host serves clients again.
   */
  void resetServed() {
    served = false;
  }

  /** Records that a client has received the response to a write. */
  void markServed() {
    served = true;
  }

  boolean hasServed() {
    return served;
  }

  private void runNode() {
    try {
      while (true) {
        try {
          var next = new Incarnation();
          next.join();
          incarnation = Optional.of(next);
          next.run();
        } catch (IOException e) {
          cluster.trace().log("%s is not in the cluster: %s", this, e.getMessage());
        }
        env.sleep(POLL_INTERVAL);
      }
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt", e);
    }
  }

  /**
   * Checks that a hung disk never causes one node to time out waiting for another. As an exception,
   * the timeout is accepted if all disks hang. Only profiles with {@link
   * SimulatedFaultType#SILENT_DISK} are checked. In other profiles, writes can take seconds on
   * several disks at the same time.
   */
  private void checkNoPeerTimeout(String reason) {
    if (cluster.profile().faults().contains(SimulatedFaultType.SILENT_DISK)
        && PEER_TIMEOUT_PATTERN.matcher(reason).find()
        && !cluster.disks().stream().allMatch(disk -> disk.hasHung(PEER_TIMEOUT.toNanos()))) {
      cluster
          .simulation()
          .fail(
              new AssertionError(
                  "I9: %s was forced out of the cluster: %s".formatted(this, reason)));
    }
  }

  /** Checks that no other node writes this host's bitmap slot while this host's lease is valid. */
  private void checkSlotNotLeased(int slot, Incarnation writer) {
    if (incarnation.isPresent()
        && incarnation.get() != writer
        && array().filter(one -> one.slot() == slot).isPresent()
        && incarnation.get().isLeased()) {
      cluster
          .simulation()
          .fail(
              new AssertionError(
                  "I4: %s takes over slot %d of %s, whose lease is valid"
                      .formatted(writer, slot, this)));
    }
  }

  /**
   * Checks that no I/O is in flight when the set of members changes. I/O to a member that the
   * change excludes is allowed.
   */
  void checkQuiesced(String change, Predicate<SimulatedSharedDisk> isExcluded) {
    if (incarnation.isEmpty() || incarnation.get().isFenced()) {
      return;
    }
    Set<DataRequest> dataRequests = incarnation.get().dataRequests;
    // The data of these reads is never used, even if the disk returns.
    dataRequests.removeIf(request -> request.isRead() && isExcluded.test(request.disk));
    dataRequests.stream()
        .map(request -> request.disk)
        .filter(disk -> !isExcluded.test(disk))
        .findFirst()
        .ifPresent(disk -> {
          long held = dataRequests.stream().filter(request -> request.disk.equals(disk)).count();
          throw new AssertionError(
              "I11: %s while %d requests of %s to %s are in flight"
                  .formatted(change, held, this, disk.name()));
        });
  }

  /**
   * Checks that writes of different nodes do not overlap. With overlapping writes, each disk could
   * end up with a different write, or with parts of both. The check ignores a write that has timed
   * out, because its node marks the disk as failed before acknowledging that write.
   */
  private void checkNoOverlappingWrite(DataRequest next, Incarnation writer) {
    killed.removeIf(one -> one.dataRequests.isEmpty());
    Stream.concat(incarnation.stream(), killed.stream())
        .filter(one -> !one.dataRequests.isEmpty() && !one.isFenced())
        .flatMap(one -> one.dataRequests.stream())
        .filter(request -> request.disk.equals(next.disk) && request.changes.overlaps(next.changes))
        .filter(request -> !request.disk.isOverdue(request.since))
        .findFirst()
        .ifPresent(request ->
            cluster
                .simulation()
                .fail(
                    new AssertionError(
                        "I12: %s writes sectors %s of %s while a write of %s to %s is in flight"
                            .formatted(
                                writer, next.changes, next.disk.name(), this, request.changes))));
  }

  /**
   * Checks that no other node changes data while this host's node is the sole writer. Copying
   * between the members is allowed, and is recognized by its window.
   */
  private void checkSoleWriter(SectorRange onDisk, Incarnation writer) {
    Incarnation own = incarnation.filter(one -> one != writer).orElse(null);
    ClusterArray array = own == null ? null : own.array.orElse(null);
    if (own == null || array == null || onDisk.isEmpty() || !array.isSoleWriter()) {
      return;
    }
    var range =
        SectorRange.ofLength(onDisk.start() - SimulatedCluster.DATA_OFFSET / 512, onDisk.length());
    boolean isCopy =
        array.array().windows().values().stream().flatMap(List::stream).anyMatch(range::overlaps);
    if (!isCopy && own.isLeased()) {
      cluster
          .simulation()
          .fail(
              new AssertionError(
                  "I19: %s writes sectors %s while %s is the sole writer"
                      .formatted(writer, range, this)));
    }
  }

  /** The clients that {@link #reportClients} has set. */
  private final class ReportedClients implements ArrayClients {
    @Override
    public int count() {
      return clientCount;
    }

    @Override
    public boolean canUse(int node) {
      return clientsCanFailOver;
    }
  }

  /** A request in flight that reads or writes client data. */
  private static final class DataRequest {
    private final SimulatedSharedDisk disk;
    private final long since;
    private final SectorRange changes;

    DataRequest(SimulatedSharedDisk disk, long since, SectorRange changes) {
      this.disk = disk;
      this.since = since;
      this.changes = changes;
    }

    boolean isRead() {
      return changes.isEmpty();
    }
  }

  @Override
  public String toString() {
    return "n" + number;
  }

  /** One incarnation of the host's node. */
  final class Incarnation implements SimulatedDiskPath.NodeIncarnation {
    private final SimulatedNode ownProcess = process;
    private final CompletableFuture<String> ended = new CompletableFuture<>();
    private final List<CompletableFuture<?>> requests = new ArrayList<>();
    private ClusterNode node;
    private Optional<ClusterArray> array = Optional.empty();
    private Optional<List<String>> assemblyDisks = Optional.empty();
    private long session;
    private long since;
    private int inFlight;
    private final Set<DataRequest> dataRequests = new LinkedHashSet<>();
    private final SimulatedRequestBatcher batcher =
        new SimulatedRequestBatcher(env, cluster.simulation(), this::isLeased);
    private boolean crashed;
    private boolean leaveRequested;

    private void join() throws IOException {
      node =
          ClusterNode.join(
              new ClusterNode.NodeContext(
                  "c", SimulatedHost.this.toString(), postLeaseWrites, pastIo),
              MemberSettings.of(number).with(SETTINGS.heartbeat()),
              loop -> timeout -> cluster.zooKeeper().connectAsync(ownProcess, loop, timeout),
              ClusterNode.FailurePolicy.NONE,
              cluster.profile().hasLastingFaults() && !earlierRelease
                  ? PathPolicy.DEFAULT
                  : PathPolicy.LEAVE,
              env,
              new ClusterNode.Listener() {
                @Override
                public void halted(String reason) {
                  checkNoPeerTimeout(reason);
                  ended.complete(reason);
                }
              });
      session = node.membership().store().sessionId();
      cluster
          .trace()
          .log("%s has joined, incarnation %d", SimulatedHost.this, node.self().number());
    }

    private void run() throws IOException, InterruptedException {
      try {
        DegradedStartSafetyCheck.followRecords(node.lockspaceContext(), inSyncRecords);
        arrays.onJoined();
        while (isMember()) {
          arrays.operate();
          array.ifPresent(this::setSyncSpeed);
          env.sleep(POLL_INTERVAL);
        }
        if (leaveRequested) {
          while (arrays.isStarting()) {
            env.sleep(POLL_INTERVAL);
          }
          withdraw();
          node.leave(); // Leaving the cluster stops the array.
        }
      } finally {
        String reason = node.endReason().orElse("it left");
        cluster.trace().log("%s is out: %s", SimulatedHost.this, reason);
        arrays.onHalted(reason);
        node.close();
      }
    }

    private void setSyncSpeed(ClusterArray running) {
      // The simulated clients are too light to slow a copy down by their load.
      running.sync().yieldToEveryRequest();
      running.sync().speed(cluster.isFinalPhase() ? SyncSpeed.DEFAULT : speed);
    }

    /** Returns whether this incarnation is in the cluster and is not about to leave it. */
    boolean isMember() {
      return !leaveRequested && node.endReason().isEmpty();
    }

    ClusterArray assemble(String name, List<String> disks, StartPermission permission)
        throws IOException {
      assemblyDisks = Optional.of(disks);
      try {
        return assembleOnNode(name, disks, permission);
      } finally {
        assemblyDisks = Optional.empty();
      }
    }

    private ClusterArray assembleOnNode(String name, List<String> disks, StartPermission permission)
        throws IOException {
      return node.assemble(
          name,
          cluster.disks().stream()
              .filter(disk -> disks.contains(disk.name()))
              .map(disk -> new SimulatedDiskPath(disk, this))
              .toList(),
          ArrayOptions.DEFAULT
              .withRun(permission.degraded() != StartPermission.Degraded.REFUSED)
              .withForce(permission.force())
              .withDiskTimeout(Duration.ofMillis(cluster.profile().timing().diskTimeoutMillis())),
          cluster.profile().coherence(),
          this::find,
          new ClusterNode.StartOptions(
              inSyncRecords,
              permission.degraded() == StartPermission.Degraded.IF_PROVEN,
              reAddsAutomatically() ? Optional.of(_ -> true) : Optional.empty()));
    }

    private boolean reAddsAutomatically() {
      return cluster.profile().reAddsAutomatically() && !earlierRelease;
    }

    /** Makes an assembled array available to the simulated clients. */
    void serve(ClusterArray assembled, UUID uuid) {
      cluster.trace().log("%s has the array in use, slot %d", SimulatedHost.this, assembled.slot());
      cluster.checksums().ifPresent(check -> check.watch(SimulatedHost.this, assembled));
      if (reAddsAutomatically()) {
        assembled
            .array()
            .reAdd()
            .start(new SimulatedDiskLocator(cluster.disks(), this, assembled), true);
      }
      unprovableDisks.forgetInSync();
      assembled.setClients(new ReportedClients());
      array = Optional.of(assembled);
      lastArray = Optional.of(uuid);
      since = cluster.simulation().nanos();
      setSyncSpeed(assembled);
    }

    void withdraw() {
      array = Optional.empty();
    }

    private PeerAddedDiskFinder.Result find(PeerAddedDiskFinder.Announcement announcement) {
      return cluster.disks().stream()
          .filter(disk -> disk.name().equals(announcement.disk()) && !connectivity.isCut(disk))
          .findFirst()
          .<PeerAddedDiskFinder.Result>map(
              disk -> new PeerAddedDiskFinder.Found(new SimulatedDiskPath(disk, this)))
          .orElseGet(PeerAddedDiskFinder.NotFound::new);
    }

    SimulatedHost host() {
      return SimulatedHost.this;
    }

    long session() {
      return session;
    }

    /** Returns the time at which this incarnation started the array. */
    long startedAt() {
      return since;
    }

    boolean isLeased() {
      return node.membership().lease().isValid();
    }

    BlockDevice open(SimulatedSharedDisk disk) {
      return SimulatedDiskPath.forNewDisk(disk, this);
    }

    /**
     * Runs a client request on this node. The request fails if the node's process is killed first.
     */
    <T> CompletableFuture<T> submit(SimulatedCluster.Request<T> request) {
      var response = new CompletableFuture<T>();
      requests.add(response);
      env.io()
          .execute(() -> {
            try {
              response.complete(request.run());
            } catch (IOException e) {
              response.completeExceptionally(e);
            } finally {
              requests.removeIf(CompletableFuture::isDone);
            }
          });
      return response;
    }

    /**
     * Like {@link #submit}, runs a client read or write on this node, but starts the request in a
     * batch.
     */
    CompletableFuture<Void> start(long offset, ByteBuffer buffer, boolean write, boolean durable) {
      var response = new CompletableFuture<Void>();
      requests.removeIf(CompletableFuture::isDone);
      requests.add(response);
      batcher.add(array.orElseThrow().device(), offset, buffer, write, durable, response);
      return response;
    }

    private void failPendingRequests() {
      List.copyOf(requests)
          .forEach(request -> request.completeExceptionally(new IOException("the node died")));
    }

    Optional<ClusterArray> array() {
      return array;
    }

    /** Returns whether none of this incarnation's disk requests can still take effect. */
    boolean isDrained() {
      return inFlight == 0;
    }

    @Override
    public SimulatedNode process() {
      return ownProcess;
    }

    @Override
    public void beforeSubmit(String operation, SimulatedSharedDisk disk, long offset, long length) {
      Lease lease = node.membership().lease();
      // A thrown exception would look like a disk error.
      if (!lease.isValid() || cluster.leases().hasExpired(session, lease.length())) {
        cluster
            .simulation()
            .fail(
                new AssertionError(
                    "I4: %s submits a %s to %s without a lease"
                        .formatted(SimulatedHost.this, operation, disk.name())));
      }
      if (assemblyDisks.isPresent() && lastArray.isPresent()) {
        unprovableDisks.onAssembling(
            postLeaseWrites.rangesOf(lastArray.get()), assemblyDisks.get());
      }
      OptionalInt slot = slot(operation, offset);
      if (slot.isPresent() && cluster.bitmapChecker().isInSync(disk)) {
        cluster.hosts().forEach(host -> host.checkSlotNotLeased(slot.getAsInt(), this));
      }
      if (offset >= SimulatedCluster.DATA_OFFSET && length >= SimulatedCluster.CHUNK) {
        cluster.recordCopy((int) ((offset - SimulatedCluster.DATA_OFFSET) / 512));
      }
      cluster
          .triggers()
          .onReached(SimulatedHost.this, triggerPoint(operation, disk, offset, length));
      cluster
          .trace()
          .log(
              "%s: %s of %d bytes at %d of %s",
              SimulatedHost.this, operation, length, offset, disk.name());
    }

    private TriggerPoint triggerPoint(
        String operation, SimulatedSharedDisk disk, long offset, long length) {
      if (operation.equals("read") || operation.equals("flush")) {
        return TriggerPoint.REQUEST;
      }
      if (offset >= SimulatedCluster.DATA_OFFSET) {
        if (length < SimulatedCluster.CHUNK) {
          return TriggerPoint.WRITE;
        }
        return cluster.bitmapChecker().isInSync(disk) ? TriggerPoint.COPYING : TriggerPoint.FILLING;
      }
      if (offset == SimulatedCluster.SUPERBLOCK_OFFSET) {
        return TriggerPoint.CHANGE;
      }
      OptionalInt slot = slot(operation, offset);
      boolean another =
          slot.isPresent() && array.filter(one -> one.slot() != slot.getAsInt()).isPresent();
      return another ? TriggerPoint.TAKEOVER : TriggerPoint.REQUEST;
    }

    /** Returns the bitmap slot that a request writes, if any. */
    private static OptionalInt slot(String operation, long offset) {
      long slot = Math.floorDiv(offset - SimulatedCluster.SLOT_0, SimulatedCluster.SLOT_BYTES);
      return operation.equals("write") && slot >= 0 && slot < SimulatedCluster.SLOTS
          ? OptionalInt.of((int) slot)
          : OptionalInt.empty();
    }

    @Override
    public boolean shouldDropRequest() {
      return crashed && cluster.simulation().random().nextBoolean();
    }

    /**
     * Returns how many bytes of a write reach the disk. A host crash truncates a write only in
     * simulations that test atomic writes. An ordinary write may be torn, because only individual
     * sectors are written atomically.
     */
    @Override
    public int bytesStored(long offset, int bytes) {
      boolean isCutOff =
          crashed && cluster.atomicRegion().isPresent() && offset >= SimulatedCluster.DATA_OFFSET;
      return isCutOff ? 512 * cluster.simulation().random().nextInt(bytes / 512 + 1) : bytes;
    }

    @Override
    public boolean shouldApplyFailedWrite() {
      return cluster.simulation().random().nextBoolean();
    }

    @Override
    public boolean isFenced() {
      Duration longest = node.membership().lease().length().plus(SETTINGS.ioMargin());
      boolean hasEnded = ended.isDone() || !cluster.zooKeeper().isAlive(session);
      return hasEnded && cluster.leases().isRenewalOlderThan(session, longest);
    }

    @Override
    public boolean isData(String operation, SimulatedSharedDisk disk, long offset, long length) {
      return offset >= SimulatedCluster.DATA_OFFSET
          && offset < SimulatedCluster.DATA_OFFSET + 512L * SimulatedCluster.ARRAY_SECTORS
          && length > 0
          && !isProbe(operation, disk, offset, length)
          && cluster.bitmapChecker().isInUse(disk);
    }

    /**
     * Returns whether a request is a probe: a read that looks for another array's superblock or for
     * a redo area's label. A node sends these probes before it joins the array or re-adds a disk.
     * Other nodes are allowed to change the array's members during a probe. Such changes are
     * harmless, because further member changes are blocked before the node acts on the probe's
     * result.
     */
    private boolean isProbe(String operation, SimulatedSharedDisk disk, long offset, long length) {
      return (array.isEmpty() || !cluster.bitmapChecker().isInSync(disk))
          && operation.equals("read")
          && offset >= SimulatedCluster.LAST_SUPERBLOCK
          && length == SuperblockCodec.BLOCK_BYTES;
    }

    @Override
    public Runnable registerInFlight(
        SimulatedSharedDisk disk, long since, SectorRange changes, boolean isData) {
      var request = new DataRequest(disk, since, changes);
      inFlight++;
      if (isData) {
        cluster.hosts().forEach(host -> host.checkNoOverlappingWrite(request, this));
        cluster.hosts().forEach(host -> host.checkSoleWriter(changes, this));
        dataRequests.add(request);
      }
      return () -> {
        inFlight--;
        dataRequests.remove(request);
      };
    }

    @Override
    public boolean isRemote() {
      return cluster.profile().faults().contains(SimulatedFaultType.SWAPPED_DISK)
          || cluster.profile().faults().contains(SimulatedFaultType.SHORT_DISCONNECT)
          || cluster.profile().hasSessions();
    }

    @Override
    public boolean isOnThisHost(SimulatedSharedDisk disk) {
      return cluster.disks().indexOf(disk) == number - 1;
    }

    @Override
    public Optional<SimulatedDiskServerSessions> sessionsWith(SimulatedSharedDisk disk) {
      return cluster.profile().hasSessions() && usesDiskServers
          ? Optional.of(
              new SimulatedDiskServerSessions(disk, connectivity, env, cluster.simulation()))
          : Optional.empty();
    }

    @Override
    public boolean isConnectedTo(SimulatedSharedDisk disk) {
      return connectivity.isConnected(disk);
    }

    @Override
    public boolean isCutFrom(SimulatedSharedDisk disk) {
      return connectivity.failsRequests(disk);
    }

    @Override
    public void send(SimulatedSharedDisk disk, Runnable request) {
      connectivity.deliver(disk, request);
    }

    @Override
    public boolean canStartAsync() {
      return cluster.profile().batchesRequests() && cluster.simulation().random().nextInt(8) > 0;
    }

    @Override
    public boolean wouldWait() {
      return cluster.simulation().random().nextInt(16) == 0;
    }

    @Override
    public void reportCompletion(Runnable end) {
      batcher.reportCompletion(end);
    }

    @Override
    public long now() {
      return cluster.simulation().nanos();
    }

    @Override
    public String toString() {
      return SimulatedHost.this.toString();
    }
  }
}
