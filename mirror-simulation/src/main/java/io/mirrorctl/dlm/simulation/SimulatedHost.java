package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.dlm.cluster.DiskFinder;
import io.mirrorctl.dlm.cluster.LocalInSyncRecordStore;
import io.mirrorctl.dlm.cluster.PathPolicy;
import io.mirrorctl.dlm.cluster.PostLeaseWriteRegistry;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.Lease;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.simulation.SimulationFaultTriggers.Moment;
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
import org.jspecify.annotations.Nullable;

/**
 * A simulated host with one node. Like a {@code mirrorctl node} process, the node joins the
 * cluster, starts the array, and rejoins after losing its membership.
 */
final class SimulatedHost {
  /** The settings for a session timeout of 1.2 s. */
  static final MemberSettings SETTINGS = MemberSettings.of(1).with(new Heartbeat(100, 3, 4));

  /**
   * The maximum clock drift in microseconds per second. With this limit, the rates of any two
   * clocks differ by less than one percent.
   */
  private static final int MAX_DRIFT = 4000;

  private static final Duration REST = Duration.ofMillis(200);

  /** The time that nodes wait for each other. */
  private static final Duration PEER_TIMEOUT = Duration.ofSeconds(35);

  /** The pattern that recognizes the value of {@link #PEER_TIMEOUT} in a node's halt message. */
  private static final Pattern TOO_LONG = Pattern.compile("\\b35(000 ms| s)\\b");

  private final int number;
  private final SimulatedCluster world;
  private final HostConnectivity ways = new HostConnectivity();
  private final SyncSpeed speed;
  private SimulatedNode process;
  private Env env;
  private PostLeaseWriteRegistry late = new PostLeaseWriteRegistry();
  private PastIncarnationIoTracker past = new PastIncarnationIoTracker();
  private int processes;

  /** The incarnation that may be using the array. */
  private Optional<Life> life = Optional.empty();

  /** The killed incarnations whose requests may still be in flight. */
  private final List<Life> killed = new ArrayList<>();

  private boolean wanted = true;
  private boolean served;
  private boolean earlierRelease;

  /**
   * Whether the next attempt to start the array allows a degraded start. A start can be refused,
   * with the advice to start degraded, even though all disks are available. The simulated operator
   * follows that advice by setting this flag.
   */
  private boolean runs;

  /**
   * The only disk from which the current process starts the array, as with {@code --run}, or null
   * for a normal start.
   */
  private @Nullable SimulatedSharedDisk onlyDisk;

  private @Nullable String refusal;
  private final LocalInSyncRecordStore witness = new SimulatedInSyncRecordStore();
  private boolean needsProof;

  SimulatedHost(int number, SimulatedCluster world) {
    this.number = number;
    this.world = world;
    // Copying is slowed down so that many faults can occur during a copy.
    this.speed =
        new SyncSpeed(
            (long) world.profile().pace().slowestCopying()
                << world.simulation().random().nextInt(8),
            0);
    start();
  }

  private void start() {
    processes++;
    onlyDisk = null;
    refusal = null;
    process = world.simulation().node("n" + number + "." + processes);
    process.drift((int) world.simulation().between(-MAX_DRIFT, MAX_DRIFT));
    env = process.threadedEnv();
    late = new PostLeaseWriteRegistry();
    past = new PastIncarnationIoTracker();
    env.io().execute(this::live);
  }

  SimulatedNode process() {
    return process;
  }

  Env env() {
    return env;
  }

  /** Returns the incarnation that may be using the array, even if it is about to end. */
  Optional<Life> life() {
    return life;
  }

  Optional<ClusterArray> array() {
    return process.isRunning() ? life.flatMap(one -> one.array) : Optional.empty();
  }

  /** Kills the process. Its clients see their connections close. */
  void kill() {
    world.trace().log("%s is killed", this);
    process.kill();
    life.ifPresent(Life::over);
    life.ifPresent(killed::add);
    life = Optional.empty();
  }

  /** Crashes the whole host. Requests in transit may never reach their disks. */
  void crash() {
    life.ifPresent(one -> one.crashed = true);
    kill();
  }

  /** Restarts the process after {@link #kill}. */
  void restart() {
    if (process.isKilled()) {
      world.trace().log("%s starts again", this);
      start();
    }
  }

  /** Restarts the killed process, which then starts the array from the given disk alone. */
  void restartWithOnly(SimulatedSharedDisk disk) {
    restart();
    onlyDisk = disk;
  }

  /**
   * Treats all further starts as automatic starts, which require a {@link
   * DegradedStartSafetyCheck}.
   */
  void requireProof() {
    needsProof = true;
  }

  /** Returns the array's {@link DegradedStartSafetyCheck} as the current incarnation sees it. */
  DegradedStartSafetyCheck proof(UUID array) {
    return new DegradedStartSafetyCheck(life.orElseThrow().node.lockspaces(), array, witness);
  }

  /** Returns the reason for the current process's most recent refusal to assemble the array. */
  Optional<String> refusal() {
    return Optional.ofNullable(refusal);
  }

  /**
   * Sets whether the node behaves like an earlier release, which neither records failures nor
   * re-adds disks. The setting takes effect with the next assembly.
   */
  void actAsEarlierRelease(boolean earlier) {
    earlierRelease = earlier;
  }

  /** Returns the host's paths to the disks. */
  HostConnectivity ways() {
    return ways;
  }

  /** Sets whether the array should be running on this host. */
  void want(boolean next) {
    wanted = next;
  }

  /**
   * Makes the node leave the cluster while the array is running. The next incarnation then joins.
   */
  void leave() {
    life.ifPresent(one -> one.leaves = true);
  }

  /**
   * Forgets that this host has served clients, so that the simulation can check whether it does so
   * again.
   */
  void beginToServe() {
    served = false;
  }

  /** Records that a client has received the response to a write. */
  void serve() {
    served = true;
  }

  boolean hasServed() {
    return served;
  }

  private void live() {
    while (true) {
      try {
        var next = new Life();
        next.join();
        life = Optional.of(next);
        next.run();
      } catch (IOException e) {
        world.trace().log("%s is not in the cluster: %s", this, e.getMessage());
      }
      rest();
    }
  }

  private void rest() {
    try {
      env.sleep(REST);
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt", e);
    }
  }

  /**
   * Checks that a hung disk never causes one node to time out waiting for another. The test accepts
   * such a timeout only if all disks hang, or if several disks at once take seconds for a write.
   */
  private void checkNoPeerTimeout(String reason) {
    if (world.profile().faults().contains(SimulatedFaultType.SILENT_DISK)
        && TOO_LONG.matcher(reason).find()
        && !world.disks().stream().allMatch(disk -> disk.hasHung(PEER_TIMEOUT.toNanos()))) {
      world
          .simulation()
          .fail(
              new AssertionError(
                  "I9: %s was forced out of the cluster: %s".formatted(this, reason)));
    }
  }

  /** Checks that no other node writes this host's bitmap slot while its lease is valid. */
  private void checkLeft(int slot, Life writer) {
    if (life.isPresent()
        && life.get() != writer
        && array().filter(one -> one.slot() == slot).isPresent()
        && life.get().isLeased()) {
      world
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
  void checkHeld(String change, Predicate<SimulatedSharedDisk> leavesOut) {
    if (life.isEmpty() || life.get().isOut()) {
      return;
    }
    Set<Data> data = life.get().data;
    // The data of these reads is never used, even if the disk returns.
    data.removeIf(request -> request.isRead() && leavesOut.test(request.disk));
    data.stream()
        .map(request -> request.disk)
        .filter(disk -> !leavesOut.test(disk))
        .findFirst()
        .ifPresent(disk -> {
          long held = data.stream().filter(request -> request.disk.equals(disk)).count();
          throw new AssertionError(
              "I11: %s while %d requests of %s to %s are in flight"
                  .formatted(change, held, this, disk.name()));
        });
  }

  /**
   * Checks that writes of different nodes do not overlap. With overlapping writes, each disk could
   * end up with a different write, or with parts of both. The check ignores a write if its node has
   * stopped waiting for the disk, because the disk is then failed before the write is acknowledged.
   */
  private void checkOrdered(Data next, Life writer) {
    killed.removeIf(one -> one.data.isEmpty());
    Stream.concat(life.stream(), killed.stream())
        .filter(one -> !one.data.isEmpty() && !one.isOut())
        .flatMap(one -> one.data.stream())
        .filter(request -> request.disk.equals(next.disk) && request.changes.overlaps(next.changes))
        .filter(request -> !request.disk.isLate(request.since))
        .findFirst()
        .ifPresent(request ->
            world
                .simulation()
                .fail(
                    new AssertionError(
                        "I12: %s writes sectors %s of %s while a write of %s to %s is in flight"
                            .formatted(
                                writer, next.changes, next.disk.name(), this, request.changes))));
  }

  /** A request in flight that reads or writes client data. */
  private static final class Data {
    private final SimulatedSharedDisk disk;
    private final long since;
    private final SectorRange changes;

    Data(SimulatedSharedDisk disk, long since, SectorRange changes) {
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
  final class Life implements SimulatedDiskPath.NodeIncarnation {
    private final SimulatedNode own = process;
    private final CompletableFuture<String> ended = new CompletableFuture<>();
    private final List<CompletableFuture<?>> requests = new ArrayList<>();
    private ClusterNode node;
    private Optional<ClusterArray> array = Optional.empty();
    private long session;
    private long since;
    private int inFlight;
    private final Set<Data> data = new LinkedHashSet<>();
    private final SimulatedRequestBatcher line =
        new SimulatedRequestBatcher(env, world.simulation(), this::isLeased);
    private boolean crashed;
    private boolean leaves;

    private void join() throws IOException {
      node =
          ClusterNode.join(
              new ClusterNode.Self("c", SimulatedHost.this.toString(), late, past),
              MemberSettings.of(number).with(SETTINGS.heartbeat()),
              loop -> timeout -> world.servers().begin(own, loop, timeout),
              ClusterNode.Judges.NONE,
              PathPolicy.LEAVE,
              env,
              new ClusterNode.Listener() {
                @Override
                public void halted(String reason) {
                  checkNoPeerTimeout(reason);
                  ended.complete(reason);
                }
              });
      session = node.membership().store().sessionId();
      world.trace().log("%s has joined, incarnation %d", SimulatedHost.this, node.self().number());
    }

    private void run() throws IOException {
      try {
        while (!leaves && node.ended().isEmpty()) {
          if (wanted) {
            use();
          }
          rest();
        }
        if (leaves) {
          node.leave();
        }
      } finally {
        world.trace().log("%s is out: %s", SimulatedHost.this, node.ended().orElse("it left"));
        node.close();
      }
    }

    private void use() {
      try {
        List<SimulatedDiskPath> disks =
            world.disks().stream()
                .filter(disk -> !isCutFrom(disk) && world.bitmaps().isKnown(disk))
                .filter(disk -> onlyDisk == null || disk.equals(onlyDisk))
                .map(disk -> new SimulatedDiskPath(disk, this))
                .toList();
        ClusterArray taken =
            node.assemble(
                "vol",
                disks,
                ArrayOptions.DEFAULT
                    .withRun(runs || onlyDisk != null)
                    .withDiskTimeout(Duration.ofMillis(world.profile().pace().diskTimeoutMillis())),
                world.profile().coherence(),
                this::find,
                new ClusterNode.Start(witness, needsProof));
        world.trace().log("%s has the array in use, slot %d", SimulatedHost.this, taken.slot());
        world.checksums().ifPresent(check -> check.watch(SimulatedHost.this, taken));
        if (world.profile().reAddsAutomatically() && !earlierRelease) {
          taken
              .array()
              .reAdd()
              .start(
                  taken.failureStore(), new SimulatedDiskLocator(world.disks(), this, taken), true);
        }
        array = Optional.of(taken);
        runs = false;
        since = world.simulation().nanos();
        while (wanted && !leaves && taken.halted().isEmpty()) {
          taken.sync().speed(world.isCalm() ? SyncSpeed.DEFAULT : speed);
          rest();
        }
        array = Optional.empty();
        if (leaves) {
          return; // Leaving the cluster stops the array.
        }
        taken.stop();
        world.trace().log("%s has stopped the array", SimulatedHost.this);
      } catch (IOException e) {
        world.trace().log("%s cannot use the array: %s", SimulatedHost.this, e.getMessage());
        if (e instanceof ArrayException) {
          refusal = e.getMessage();
        }
        runs =
            world.needsOperator()
                && ArrayException.remedyOf(e) == ArrayException.Remedy.DEGRADED_START;
      } finally {
        array = Optional.empty();
      }
    }

    private DiskFinder.Result find(DiskFinder.Announcement announcement) {
      return world.disks().stream()
          .filter(disk -> disk.name().equals(announcement.disk()) && !isCutFrom(disk))
          .findFirst()
          .<DiskFinder.Result>map(disk -> new DiskFinder.Found(new SimulatedDiskPath(disk, this)))
          .orElseGet(DiskFinder.NotFound::new);
    }

    SimulatedHost host() {
      return SimulatedHost.this;
    }

    long session() {
      return session;
    }

    /** Returns the time at which this incarnation started the array. */
    long since() {
      return since;
    }

    boolean isLeased() {
      return node.membership().lease().isValid();
    }

    BlockDevice open(SimulatedSharedDisk disk) {
      return SimulatedDiskPath.incoming(disk, this);
    }

    /**
     * Runs a client request on this node. The request fails if the node's process is killed first.
     */
    <T> CompletableFuture<T> ask(SimulatedCluster.Request<T> request) {
      var answer = new CompletableFuture<T>();
      requests.add(answer);
      env.io()
          .execute(() -> {
            try {
              answer.complete(request.run());
            } catch (IOException e) {
              answer.completeExceptionally(e);
            } finally {
              requests.removeIf(CompletableFuture::isDone);
            }
          });
      return answer;
    }

    /**
     * Runs a client read or write on this node like {@link #ask}, but starts the request in a
     * batch.
     */
    CompletableFuture<Void> start(long offset, ByteBuffer buffer, boolean write, boolean durable) {
      var answer = new CompletableFuture<Void>();
      requests.removeIf(CompletableFuture::isDone);
      requests.add(answer);
      line.add(array.orElseThrow().device(), offset, buffer, write, durable, answer);
      return answer;
    }

    private void over() {
      List.copyOf(requests)
          .forEach(request -> request.completeExceptionally(new IOException("the node died")));
    }

    Optional<ClusterArray> array() {
      return array;
    }

    /** Returns whether none of this incarnation's disk requests can still take effect. */
    boolean isSilent() {
      return inFlight == 0;
    }

    @Override
    public SimulatedNode process() {
      return own;
    }

    @Override
    public void submits(String what, SimulatedSharedDisk disk, long offset, long length) {
      Lease lease = node.membership().lease();
      // A thrown exception would look like a disk error.
      if (!lease.isValid() || world.leases().isOver(session, lease.length())) {
        world
            .simulation()
            .fail(
                new AssertionError(
                    "I4: %s submits a %s to %s without a lease"
                        .formatted(SimulatedHost.this, what, disk.name())));
      }
      OptionalInt slot = slot(what, offset);
      if (slot.isPresent() && world.bitmaps().isInSync(disk)) {
        world.hosts().forEach(host -> host.checkLeft(slot.getAsInt(), this));
      }
      if (offset >= SimulatedCluster.DATA && length >= SimulatedCluster.CHUNK) {
        world.recordCopy((int) ((offset - SimulatedCluster.DATA) / 512));
      }
      world.moments().happens(SimulatedHost.this, moment(what, disk, offset, length));
      world
          .trace()
          .log(
              "%s: %s of %d bytes at %d of %s",
              SimulatedHost.this, what, length, offset, disk.name());
    }

    private Moment moment(String what, SimulatedSharedDisk disk, long offset, long length) {
      if (what.equals("read") || what.equals("flush")) {
        return Moment.REQUEST;
      }
      if (offset >= SimulatedCluster.DATA) {
        if (length < SimulatedCluster.CHUNK) {
          return Moment.WRITE;
        }
        return world.bitmaps().isInSync(disk) ? Moment.COPYING : Moment.FILLING;
      }
      if (offset == SimulatedCluster.SUPERBLOCK) {
        return Moment.CHANGE;
      }
      OptionalInt slot = slot(what, offset);
      boolean another =
          slot.isPresent() && array.filter(one -> one.slot() != slot.getAsInt()).isPresent();
      return another ? Moment.TAKEOVER : Moment.REQUEST;
    }

    /** Returns the bitmap slot that a request writes, if any. */
    private static OptionalInt slot(String what, long offset) {
      long slot = Math.floorDiv(offset - SimulatedCluster.SLOT_0, SimulatedCluster.SLOT_BYTES);
      return what.equals("write") && slot >= 0 && slot < SimulatedCluster.SLOTS
          ? OptionalInt.of((int) slot)
          : OptionalInt.empty();
    }

    @Override
    public boolean getsLost() {
      return crashed && world.simulation().random().nextBoolean();
    }

    /**
     * Returns how many bytes of a write reach the disk. Only simulations that test atomic writes
     * cut a write short when the host crashes. An ordinary write may be torn, because only
     * individual sectors are written atomically.
     */
    @Override
    public int takes(long offset, int bytes) {
      boolean isCutOff = crashed && world.atomic().isPresent() && offset >= SimulatedCluster.DATA;
      return isCutOff ? 512 * world.simulation().random().nextInt(bytes / 512 + 1) : bytes;
    }

    @Override
    public boolean isErrorWrong() {
      return world.simulation().random().nextBoolean();
    }

    @Override
    public boolean isOut() {
      Duration longest = node.membership().lease().length().plus(SETTINGS.ioMargin());
      boolean isOver = ended.isDone() || !world.servers().isAlive(session);
      return isOver && world.leases().isOlder(session, longest);
    }

    @Override
    public boolean isData(String what, SimulatedSharedDisk disk, long offset, long length) {
      return offset >= SimulatedCluster.DATA
          && offset < SimulatedCluster.DATA + 512L * SimulatedCluster.ARRAY_SECTORS
          && length > 0
          && !isProbe(what, disk, offset, length)
          && world.bitmaps().isInUse(disk);
    }

    /**
     * Returns whether a request is a probe: a read that looks for another array's superblock or for
     * a redo area's label. A node sends these probes before it joins the array or re-adds a disk.
     * Other nodes are allowed to change the array's members during a probe. A concurrent change is
     * harmless, because the node does not act on what it has read until the set of members can no
     * longer change.
     */
    private boolean isProbe(String what, SimulatedSharedDisk disk, long offset, long length) {
      return (array.isEmpty() || !world.bitmaps().isInSync(disk))
          && what.equals("read")
          && offset >= SimulatedCluster.LAST_SUPERBLOCK
          && length == SuperblockCodec.BLOCK_BYTES;
    }

    @Override
    public Runnable inFlight(
        SimulatedSharedDisk disk, long since, SectorRange changes, boolean isData) {
      var request = new Data(disk, since, changes);
      inFlight++;
      if (isData) {
        world.hosts().forEach(host -> host.checkOrdered(request, this));
        data.add(request);
      }
      return () -> {
        inFlight--;
        data.remove(request);
      };
    }

    @Override
    public boolean isRemote() {
      return world.profile().faults().contains(SimulatedFaultType.OTHER_DISK)
          || world.profile().faults().contains(SimulatedFaultType.LOST_WAY)
          || world.profile().faults().contains(SimulatedFaultType.CUT_WAY);
    }

    @Override
    public Optional<SimulatedDiskServerSessions> sessionsWith(SimulatedSharedDisk disk) {
      return world.profile().faults().contains(SimulatedFaultType.CUT_WAY)
          ? Optional.of(new SimulatedDiskServerSessions(disk, ways, env, world.simulation()))
          : Optional.empty();
    }

    @Override
    public boolean isConnectedTo(SimulatedSharedDisk disk) {
      return ways.isConnected(disk);
    }

    @Override
    public boolean isCutFrom(SimulatedSharedDisk disk) {
      return ways.isCut(disk);
    }

    @Override
    public void sends(SimulatedSharedDisk disk, Runnable request) {
      ways.deliver(disk, request);
    }

    @Override
    public boolean takesStarts() {
      return world.profile().startsRequests() && world.simulation().random().nextInt(8) > 0;
    }

    @Override
    public boolean wouldWait() {
      return world.simulation().random().nextInt(16) == 0;
    }

    @Override
    public void reportCompletion(Runnable end) {
      line.reportCompletion(end);
    }

    @Override
    public long now() {
      return world.simulation().nanos();
    }

    @Override
    public String toString() {
      return SimulatedHost.this.toString();
    }
  }
}
