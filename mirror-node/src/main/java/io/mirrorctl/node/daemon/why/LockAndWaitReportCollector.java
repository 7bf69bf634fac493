package io.mirrorctl.node.daemon.why;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncProgress;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.ArrayLockReport;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Collects the data for the {@code locks} and {@code why} commands: which locks each node holds,
 * and what each request or command is waiting for.
 *
 * <p>Threading: may be used from any thread. Methods may block for a bounded time.
 */
public final class LockAndWaitReportCollector implements AutoCloseable {
  /**
   * The sampling interval, which is also the precision with which the age of a request is known.
   */
  private static final long SAMPLE_INTERVAL_MILLIS = 500;

  private static final System.Logger LOG =
      System.getLogger(LockAndWaitReportCollector.class.getName());

  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;

  private final PeerAddedDiskLocator peerDiskLocator;
  private final Supplier<List<ForwardedCommandWait>> forwardedCommands;
  private final RunningAdminCommandTracker commands;
  private final Env env;

  /** The time at which this node first noticed that a slot was waiting for a takeover, by slot. */
  private final Map<AbandonedSlot, Long> awaitingTakeoverSince = new ConcurrentHashMap<>();

  private Future<?> samplingTask = CompletableFuture.completedFuture(null);

  private record AbandonedSlot(String array, int slot, long generation) {}

  public LockAndWaitReportCollector(
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      PeerAddedDiskLocator peerDiskLocator,
      Supplier<List<ForwardedCommandWait>> forwardedCommands,
      Env env) {
    this.slots = slots;
    this.forwardedCommands = forwardedCommands;
    this.peerDiskLocator = peerDiskLocator;

    this.arrays = arrays;
    this.commands = new RunningAdminCommandTracker(env);
    this.env = env;
  }

  /** Starts the periodic sampling that measures how long waits last. */
  public void start() {
    samplingTask =
        env.timer()
            .scheduleAtFixedRate(
                this::sample,
                SAMPLE_INTERVAL_MILLIS,
                SAMPLE_INTERVAL_MILLIS,
                TimeUnit.MILLISECONDS);
  }

  @Override
  public void close() {
    samplingTask.cancel(false);
  }

  private void sample() {
    try {
      sampleAll();
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "checking for long waits failed because of a bug", e);
    }
  }

  private void sampleAll() {
    arrays.advanceInFlightGenerations();
    Set<AbandonedSlot> abandoned = new HashSet<>();
    for (ClusterArray array : shared()) {
      List<SlotState> states = array.lockspace().view().slots();
      for (int slot = 0; slot < states.size(); slot++) {
        if (states.get(slot) instanceof SlotState.NeedsTakeover dead) {
          abandoned.add(new AbandonedSlot(array.name(), slot, dead.generation()));
        }
      }
    }
    awaitingTakeoverSince.keySet().retainAll(abandoned);
    abandoned.forEach(slot -> awaitingTakeoverSince.putIfAbsent(slot, env.millis()));
  }

  /** Registers the request as running until the returned object is closed. */
  public RunningAdminCommandTracker.RunningCommand trackCommand(NodeRequest<?> request) {
    return commands.begin(request);
  }

  /** Returns the locks of the named shared array, or of all shared arrays if no name is given. */
  public List<ArrayLockReport> locks(Optional<String> name) throws IOException {
    ClusterMembership membership =
        slots
            .membership()
            .orElseThrow(() ->
                ArrayException.failed(
                    "node %s belongs to no cluster, so its arrays have no locks; start it with --cluster and --zookeeper to share them"
                        .formatted(slots.self())));
    List<ArrayLockReport> all = new ArrayList<>();
    for (ClusterArray array : name.isPresent() ? List.of(shared(name.get())) : shared()) {
      all.add(locksOf(array, membership));
    }
    return all;
  }

  private ArrayLockReport locksOf(ClusterArray array, ClusterMembership membership)
      throws IOException {
    return ArrayLockReport.of(
        array.name(),
        array.lockspace().name(),
        membership.locks(array),
        membership::nameOf,
        env.wallClock().instant());
  }

  /**
   * Returns the blocked operations and their causes. If a name is given, the result covers only the
   * named array. If no name is given, the result covers all arrays and the node.
   */
  public List<BlockedOperation> blockedOperations(Optional<String> name) throws IOException {
    List<NotRunningArray> notRunning =
        arrays.notRunningArrays().stream()
            .filter(stopped -> isSelected(stopped.array(), name))
            .toList();
    List<RunningArray> all =
        name.isEmpty()
            ? List.copyOf(arrays.all())
            : notRunning.isEmpty() ? List.of(arrays.find(name.get())) : List.of();
    Optional<ClusterSnapshot> cluster = Optional.empty();
    Optional<String> membershipFailure = Optional.empty();
    if (slots.membership().isPresent()) {
      try {
        cluster = Optional.of(slots.membership().get().snapshot());
      } catch (IOException e) {
        membershipFailure = Optional.of(e.getMessage());
      }
    }
    List<BlockedIoStateSnapshot.ArraySnapshot> snapshots = new ArrayList<>();
    for (RunningArray array : all) {
      snapshots.add(snapshot(array, cluster));
    }
    return WaitChainBuilder.of(
        new BlockedIoStateSnapshot(
            slots.self(),
            cluster,
            membershipFailure,
            snapshots,
            notRunning,
            commands.all().stream()
                .filter(command -> command.array.isEmpty() || isSelected(command.array.get(), name))
                .map(command ->
                    new BlockedIoStateSnapshot.Command(
                        command.text,
                        command.array,
                        command.array.flatMap(this::diskWithPendingWrites),
                        env.millis() - command.startMillis))
                .toList(),
            forwardedCommands.get().stream()
                .map(wait -> new BlockedIoStateSnapshot.Forwarded(nameOf(wait.array()), wait))
                .filter(forwarded -> name.isEmpty() || name.equals(forwarded.array()))
                .toList()));
  }

  private Optional<String> nameOf(UUID array) {
    return arrays.all().stream()
        .filter(running -> running.uuid().equals(array))
        .map(RunningArray::name)
        .findFirst();
  }

  /**
   * Returns a disk on which a stopping array still has outstanding writes. This method finds the
   * array through the cluster layer, because a stopping array is no longer in the node's list of
   * arrays.
   */
  private Optional<String> diskWithPendingWrites(String array) {
    try {
      return slots.membership().isEmpty()
          ? Optional.empty()
          : slots.membership().get().node().arrays().stream()
              .filter(one -> one.name().equals(array))
              .findFirst()
              .flatMap(ClusterArray::diskWithOutstandingWrites);
    } catch (CommandException e) {
      return Optional.empty(); // The node is out of its cluster, which is reported separately.
    }
  }

  private static boolean isSelected(String array, Optional<String> name) {
    return name.isEmpty() || name.get().equals(array);
  }

  private BlockedIoStateSnapshot.ArraySnapshot snapshot(
      RunningArray array, Optional<ClusterSnapshot> cluster) {
    return new BlockedIoStateSnapshot.ArraySnapshot(
        array.name(),
        array.clientDevice().inFlight().oldest(),
        array.mirror().waits(),
        array.status().members().stream().flatMap(m -> disk(m.disk()).stream()).toList(),
        array.status().members().stream()
            .filter(member -> member.state() instanceof MemberState.InSync)
            .map(ArrayStatus.MemberStatus::disk)
            .filter(this::responds)
            .toList(),
        array.sync().progress().map(SyncProgress::action),
        array.sync().isPaused() && !array.sync().isSettled(),
        peerDiskLocator.pendingDisks(array.name()),
        array.shared().map(shared -> snapshot(shared, cluster)));
  }

  private boolean responds(String name) {
    return arrays
        .disk(name)
        .filter(disk ->
            disk.isConnected()
                && disk.inFlight().oldestMillis() < WaitChainBuilder.MIN_REPORTED_MILLIS)
        .isPresent();
  }

  private Optional<BlockedIoStateSnapshot.Disk> disk(String name) {
    return arrays
        .disk(name)
        .flatMap(disk -> disk.inFlight().oldest())
        .map(oldest -> new BlockedIoStateSnapshot.Disk(name, oldest));
  }

  private BlockedIoStateSnapshot.ClusterState snapshot(
      ClusterArray array, Optional<ClusterSnapshot> cluster) {
    ClusterMembership membership = slots.membership().orElseThrow();
    boolean zooKeeperResponds =
        cluster
            .flatMap(ClusterSnapshot::lease)
            .filter(lease -> !lease.zookeeperSilent())
            .isPresent();
    Map<Integer, String> nodes = new HashMap<>();
    List<BlockedIoStateSnapshot.SlotAwaitingTakeover> pendingTakeovers = new ArrayList<>();
    List<SlotState> states = array.lockspace().view().slots();
    for (int slot = 0; slot < states.size(); slot++) {
      switch (states.get(slot)) {
        case SlotState.Free _ -> {}
        case SlotState.Member(int node, var _) -> nodes.put(slot, membership.nameOf(node));
        case SlotState.NeedsTakeover(int node, var _, long generation) -> {
          nodes.put(slot, membership.nameOf(node));
          long now = env.millis();
          long since =
              awaitingTakeoverSince.getOrDefault(
                  new AbandonedSlot(array.name(), slot, generation), now);
          pendingTakeovers.add(
              new BlockedIoStateSnapshot.SlotAwaitingTakeover(
                  slot, nodes.get(slot), now - since, array.takeoverFailure()));
        }
      }
    }
    return new BlockedIoStateSnapshot.ClusterState(
        array.slot(),
        nodes,
        zooKeeperResponds ? locks(array, membership) : Optional.empty(),
        pendingTakeovers);
  }

  /**
   * Returns the array's locks, or empty if they cannot be read, so that the rest of the report can
   * still be produced.
   */
  private Optional<ArrayLockReport> locks(ClusterArray array, ClusterMembership membership) {
    try {
      return Optional.of(locksOf(array, membership));
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}", e.getMessage());
      return Optional.empty();
    }
  }

  private List<ClusterArray> shared() {
    return arrays.all().stream().flatMap(array -> array.shared().stream()).toList();
  }

  private ClusterArray shared(String name) throws ArrayException {
    return arrays
        .find(name)
        .shared()
        .orElseThrow(() ->
            ArrayException.failed(
                ("%s has no locks: it is local to this node; only arrays with a"
                        + " clustered bitmap are shared")
                    .formatted(name)));
  }
}
