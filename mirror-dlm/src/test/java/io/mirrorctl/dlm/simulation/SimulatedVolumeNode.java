package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.array.ChecksumSupport;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.dlm.cluster.LateWriteRegistry;
import io.mirrorctl.dlm.cluster.PathPolicy;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.volume.KnownPool;
import io.mirrorctl.dlm.volume.RunningVolume;
import io.mirrorctl.dlm.volume.VolumeFile;
import io.mirrorctl.dlm.volume.VolumeHost;
import io.mirrorctl.dlm.volume.VolumeRecord;
import io.mirrorctl.dlm.volume.Volumes;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;

/**
 * One process of a node that runs volumes, in a cluster or on a single host. The volume logic, the
 * reconciler of arrays and the arrays are those of the product.
 */
final class SimulatedVolumeNode implements VolumeHost {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(200);

  private final int number;
  private final SimulatedVolumes world;
  private final SimulatedNode process;
  private final Env env;
  private final SimulatedVolumeArrays arrays;
  private final SimulatedSnapshotStore snapshotStore;
  private final Volumes volumes;
  private Incarnation current = new Incarnation(null);

  SimulatedVolumeNode(
      int number, SimulatedVolumes world, SimulatedVolumeArrays.StateDirectory state) {
    this.number = number;
    this.world = world;
    process = world.simulation().node("n" + number);
    env = process.threadedEnv();
    var store = new SimulatedVolumeStore(world.store(), world, () -> current);
    snapshotStore = store.snapshots();
    volumes = new Volumes(store, this, world::replaceAfter, env);
    arrays = new SimulatedVolumeArrays(this, world, state);
    env.io().execute(this::run);
  }

  SimulatedNode process() {
    return process;
  }

  Env env() {
    return env;
  }

  Volumes volumes() {
    return volumes;
  }

  SimulatedVolumeArrays arrays() {
    return arrays;
  }

  Incarnation current() {
    return current;
  }

  boolean isMember() {
    return !process.isKilled()
        && (!world.isClustered() || (current.node != null && current.node.endReason().isEmpty()));
  }

  private void run() {
    var context =
        new ClusterNode.NodeContext(
            "c", "n" + number, new LateWriteRegistry(), new PastIncarnationIoTracker());
    boolean started = false;
    while (true) {
      try {
        if (world.isClustered()) {
          join(context);
        }
        if (!started) {
          volumes.start();
        }
        arrays.onJoined(started);
        started = true;
        while (isMember()) {
          arrays.follow(volumes.records());
          sleep(POLL_INTERVAL);
        }
      } catch (IOException e) {
        world.log("n%d is not in the cluster: %s", number, e.getMessage());
      }
      current
          .cluster()
          .ifPresent(node -> {
            arrays.onHalted();
            node.close();
          });
      sleep(POLL_INTERVAL);
    }
  }

  private void join(ClusterNode.NodeContext context) throws IOException {
    ClusterNode node =
        ClusterNode.join(
            context,
            MemberSettings.of(number).with(new Heartbeat(500, 3, 4)),
            loop -> timeout -> world.zooKeeper().connectAsync(process, loop, timeout),
            ClusterNode.FailurePolicy.NONE,
            PathPolicy.DEFAULT,
            env,
            new ClusterNode.Listener() {});
    current = new Incarnation(node);
    world.incarnations().add(current);
    DegradedStartSafetyCheck.followRecords(node.lockspaceContext(), arrays.state().inSync());
    var _ =
        Await.uninterruptibly(
            current.records().orElseThrow().watch(volumes::onRecordsChanged), "watching");
    snapshotStore.watch(volumes::onRecordsChanged);
    volumes.onRecordsChanged();
  }

  void sleep(Duration time) {
    var elapsed = new CompletableFuture<Void>();
    Future<?> _ = env.after(time, () -> elapsed.complete(null));
    elapsed.join();
  }

  @Override
  public Optional<String> cluster() {
    return world.isClustered() ? Optional.of("c") : Optional.empty();
  }

  @Override
  public List<KnownPool> pools() {
    return world.pools().stream().map(pool -> pool.seenBy(() -> current)).toList();
  }

  @Override
  public long incarnation() {
    return current.number();
  }

  @Override
  public boolean hasDeparted(long incarnation) {
    return current
        .cluster()
        .filter(node -> node.membership().standing().isGone(incarnation))
        .isPresent();
  }

  @Override
  public Map<Integer, Long> departedNodes() {
    Map<Integer, Long> departed = new TreeMap<>();
    world.incarnations().stream()
        .filter(other -> hasDeparted(other.number()))
        .forEach(other -> departed.merge(other.nodeNumber(), other.number(), Math::max));
    return departed;
  }

  /** The oldest member coordinates, which is the order in which a lock would be granted. */
  @Override
  public boolean isCoordinator() {
    return !world.isClustered()
        || (isMember()
            && current
                .cluster()
                .map(node -> node.membership().standing())
                .filter(standing ->
                    standing.hasLease()
                        && standing.view().stream().allMatch(other -> other >= incarnation()))
                .isPresent());
  }

  @Override
  public boolean mayAct() {
    return isMember()
        && current.cluster().map(node -> node.membership().standing().hasLease()).orElse(true);
  }

  @Override
  public boolean isRunningAnywhere(UUID array) {
    return world.nodes().stream().anyMatch(node -> node.isMember() && node.arrays.isOpen(array));
  }

  @Override
  public List<VolumeFile> lastUsedFiles(String name) {
    return arrays.state().lastUsed().getOrDefault(name, List.of());
  }

  @Override
  public ChecksumSupport checksumSupport() {
    return ChecksumSupport.FULL;
  }

  @Override
  public void checkNewVolume(String name) {}

  @Override
  public Optional<RunningVolume> running(UUID array) {
    return arrays.running(array).map(RunningVolume.class::cast);
  }

  @Override
  public boolean isDroppedEverywhere(VolumeRecord deleted) {
    return world.nodes().stream()
        .noneMatch(node -> node.isMember() && node.arrays.has(deleted.uuid()));
  }

  @Override
  public void purge(VolumeRecord deleted) {
    world.onPurged(deleted.uuid());
  }

  /** One membership of this process, or the process itself on a single host. */
  final class Incarnation {
    private final @Nullable ClusterNode node;

    private Incarnation(@Nullable ClusterNode node) {
      this.node = node;
    }

    Optional<ClusterNode> cluster() {
      return Optional.ofNullable(node);
    }

    long number() {
      return node == null ? 0 : node.self().number();
    }

    int nodeNumber() {
      return number;
    }

    Optional<ClusterTextRecordStore> records() throws IOException {
      if (world.isClustered() && (node == null || node.endReason().isPresent())) {
        throw new IOException("the node is not in the cluster");
      }
      return cluster()
          .map(joined ->
              new ClusterTextRecordStore(joined.lockspaceContext(), SimulatedVolumeStore.KIND));
    }

    /** Makes this node's reads include all earlier commits, as acquiring a real lock does. */
    CompletableFuture<?> sync() {
      Membership membership = cluster().orElseThrow().membership();
      return membership.store().commit(List.of(membership.standing().check()));
    }

    boolean hasSession() {
      return node == null
          ? !world.isClustered() && !process.isKilled()
          : world.zooKeeper().isAlive(node.membership().store().sessionId());
    }

    /** Returns whether the pools no longer accept this incarnation's reads and writes. */
    boolean hasEnded() {
      return process.isKilled()
          || (node != null
              && world.nodes().stream().anyMatch(other -> other.hasDeparted(number())));
    }

    void delay() {
      sleep(Duration.ofNanos(world.simulation().randomBetween(50_000, 1_000_000)));
    }

    boolean backOff() {
      sleep(Duration.ofMillis(10));
      return true;
    }

    /** Reports a point at which a test can inject a fault. */
    void onStep(String what, Optional<SimulatedPool> pool) {
      world.onStep(new SimulatedVolumes.Step(SimulatedVolumeNode.this, what, pool));
      delay();
    }

    void onFileWrite(long offset) {
      if (world.countsFileWrites()) {
        onStep("before a write at " + offset, Optional.empty());
      }
    }
  }
}
