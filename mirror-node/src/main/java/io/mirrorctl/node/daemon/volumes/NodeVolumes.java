package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ReplicaService;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.SnapshotCopying;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import io.mirrorctl.node.daemon.arrays.AutomaticReAddStarter;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.VolumeDisks;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.inventory.ClientRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.inventory.VolumeRecordStore;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.RollbackAdvice;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeStore;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * The volumes of one node. This class connects {@link Volumes} to the node's pools, records and
 * arrays, and keeps the node's arrays in step with the records.
 *
 * <p>Threading: any thread.
 */
public final class NodeVolumes implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeVolumes.class.getName());
  private static final Duration INTERVAL = Duration.ofSeconds(1);

  private final RunningArrayRegistry arrays;
  private final PoolCatalog pools;
  private final VolumeRecordStore store;
  private final NodeVolumeHost host;
  private final Volumes volumes;
  private final SnapshotEvents snapshotEvents;
  private final VolumeDeclarations declarations;
  private final VolumeUsers users;
  private final VolumeUseGuard guard;
  private final DeletedVolumeRule deleted;
  private final LocalStateEraser eraser;
  private final Env env;
  private final ReentrantLock maintenance = new ReentrantLock();
  private final AtomicBoolean updateScheduled = new AtomicBoolean();

  /** Whether the last maintenance found this node to be the coordinator. */
  private boolean wasCoordinator;

  private volatile Optional<Future<?>> periodic = Optional.empty();
  private volatile boolean closed;

  /** Creates the node's {@link Volumes}. A simulation injects faults into the store here. */
  @FunctionalInterface
  public interface Factory {
    Volumes create(
        VolumeStore store, VolumeHost host, Supplier<Optional<Duration>> replaceAfter, Env env);
  }

  /** Creates the components, and registers them with the arrays. Nothing is accessed yet. */
  public NodeVolumes(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      PoolCatalog pools,
      RunningArrayRegistry arrays,
      RememberedArrays remembered,
      AutomaticReAddStarter reAdd,
      VolumeUsers users,
      Factory factory,
      EventFeed events,
      Env env) {
    this.arrays = arrays;
    this.users = users;
    this.env = env;
    this.pools = pools;
    store = remembered.newVolumeStore();
    host = new NodeVolumeHost(membership, pools, arrays, remembered, env);
    volumes = factory.create(store, host, config.volumes()::replaceAfter, env);
    snapshotEvents = new SnapshotEvents(events);
    volumes.schedules().setListener(snapshotEvents);
    declarations = new VolumeDeclarations(store, arrays, remembered);
    guard = new VolumeUseGuard(membership, users, new GuardContext(), env);
    eraser = new LocalStateEraser(config, arrays, reAdd, pools);
    deleted = new DeletedVolumeRule(membership, remembered.newDeletedFileStore(), pools, volumes);
    arrays.lastKnownVolumes().forEach(eraser::track);
    arrays.setVolumes(new Disks());
    arrays.addStartListener(array -> {
      if (array.isVolume()) {
        volumes.onStarted(array.uuid(), array.mirror());
        eraser.track(array.uuid());
      }
    });
  }

  /** Declares the ready volumes, and follows the records until this object is closed. */
  public void start() {
    attempt(deleted::share);
    pools.addListener(volumes::onRecordsChanged);
    pools.start();
    maintain();
    periodic = Optional.of(env.repeat("follow the volumes", INTERVAL, this::maintain));
    volumes.start();
  }

  /** What a node knows about the pools, the volumes and their snapshots. */
  public record Report(
      VolumeReport volumes,
      List<SnapshotDetail> snapshots,
      List<SnapshotSchedule> schedules,
      List<SnapshotCopying> copying,
      List<RollbackAdvice> rollbacks,
      List<ReplicaStatus> replicas) {
    public static final Report EMPTY =
        new Report(VolumeReport.EMPTY, List.of(), List.of(), List.of(), List.of(), List.of());
  }

  /** Returns what this node knows, without any I/O. */
  public Report report() {
    List<SnapshotInfo> snapshots = volumes.snapshots().list();
    return new Report(
        volumes.report(),
        new SnapshotDetails(pools).of(snapshots),
        volumes.schedules().list(snapshots).stream().map(SnapshotDetails::schedule).toList(),
        volumes.snapshots().copyWork(snapshots).stream().map(SnapshotDetails::copying).toList(),
        volumes.rollbacks().advice(),
        volumes.replicas().report(snapshots).stream().map(ReplicaCommands::status).toList());
  }

  /** Returns the pools of a volume without any I/O, or nothing if the array is not a volume. */
  public List<UUID> poolsOf(UUID array) {
    return declarations.records().map(all -> all.get(array)).stream()
        .flatMap(record -> record.memberFiles().stream())
        .map(VolumeFile::pool)
        .toList();
  }

  /** Returns the handler of the requests that change volumes. */
  public VolumeCommands commands() {
    return new VolumeCommands(
        volumes, declarations, starter(), deleter(), names(), arrays, host.cluster().isPresent());
  }

  /** Returns the handler of the requests about snapshots. */
  public SnapshotCommands snapshotCommands() {
    return new SnapshotCommands(
        volumes.snapshots(),
        volumes.schedules(),
        volumes.replicas(),
        pools,
        deleter()::isArrayOnDisks,
        starter(),
        snapshotEvents);
  }

  /** Returns the handler of rollbacks, which prefers the snapshots' copies on the given host. */
  public RollbackCommands rollbackCommands(String localHost, EventFeed events) {
    return new RollbackCommands(volumes, starter(), guard, users, arrays, localHost, events, env);
  }

  /** Returns the handler of the requests about replicas. */
  public ReplicaCommands replicaCommands(
      ClientRegistry clients, String localHost, EventFeed events) {
    return new ReplicaCommands(
        starter(),
        new ClientExclusion(guard, users, VolumeUsers.Purpose.DEMOTION),
        clients,
        host.cluster().orElse(localHost),
        events);
  }

  /** Returns the handler of the requests of the CSI driver. */
  public DriverCommands provisioningCommands(CopyCommands copies, ReplicaCommands replicas) {
    return new DriverCommands(
        volumes, commands(), copies, snapshotCommands(), replicas, deleter(), starter(), users);
  }

  /** Returns the service for replicas, which prefers the snapshots' copies on the given host. */
  public ReplicaService replicaService(String localHost) {
    return (array, request, batches) ->
        volumes.replicas().serve(array, request, localHost, batches::accept);
  }

  private VolumeDeletion deleter() {
    return new VolumeDeletion(volumes, store, guard, declarations, names());
  }

  private VolumeStarter starter() {
    return new VolumeStarter(volumes, declarations, guard, deleted, arrays, env);
  }

  private PoolNames names() {
    return new PoolNames(pools, volumes, arrays);
  }

  /** Returns the rules that apply when a command for any array meets a volume or a pool. */
  public VolumeRequestFilter filter() {
    return new VolumeRequestFilter(volumes, declarations, starter(), users, arrays);
  }

  /** Waits until a volume runs on this node, even if another node has only just created it. */
  public void awaitRunning(String name) throws IOException, InterruptedException {
    RunningArray _ = starter().awaitRunning(starter().ready(name));
  }

  /** Keeps an array from being deleted until the result is closed, if the array is a volume. */
  public VolumeUsers.Registration holdOpen(RunningArray array) throws IOException {
    return array.isVolume() ? users.enter(array.name(), VolumeUsers.Use.JAVA_DEVICE) : () -> {};
  }

  private void onRecordsChanged() {
    declarations.invalidate();
    volumes.onRecordsChanged();
    if (!updateScheduled.getAndSet(true)) {
      env.ioWhenPossible(() -> {
        updateScheduled.set(false);
        attempt(declarations::update);
        declarations.records().ifPresent(all -> attempt(() -> deleted.update(all.values())));
      });
    }
  }

  private void maintain() {
    if (!maintenance.tryLock()) {
      return;
    }
    try {
      attempt(() -> store.maintain(this::onRecordsChanged));
      attempt(deleted::share);
      attempt(guard::maintain);
      attempt(declarations::update);
      Optional<Map<UUID, VolumeRecord>> records = declarations.records();
      if (records.isPresent()) {
        attempt(() -> elect(records.get()));
        attempt(() -> recordCoherence(records.get()));
        attempt(() -> deleted.update(records.get().values()));
        attempt(() -> eraser.run(records.get()));
        attempt(volumes.rollbacks()::refreshAdvice);
      }
    } finally {
      maintenance.unlock();
    }
  }

  /** A cluster without pools and volumes needs no coordinator. */
  private void elect(Map<UUID, VolumeRecord> records) throws IOException {
    boolean isCoordinator = !(records.isEmpty() && pools.pools().isEmpty()) && host.elect();
    if (isCoordinator && !wasCoordinator) {
      volumes.onRecordsChanged();
    }
    wasCoordinator = isCoordinator;
  }

  /** All nodes must use the same mode, and LUNs depend on it, so it must survive a restart. */
  private void recordCoherence(Map<UUID, VolumeRecord> records) throws IOException {
    for (RunningArray array : arrays.all()) {
      VolumeRecord record = records.get(array.uuid());
      if (record != null && array.request().coherent() && !record.coherent()) {
        volumes.setMode(record.uuid(), record.readOnly(), true);
      }
    }
  }

  private interface Step {
    void run() throws IOException;
  }

  private void attempt(Step step) {
    try {
      if (!closed) {
        step.run();
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot follow the records of the volumes; will retry", e);
    }
  }

  @Override
  public void close() {
    closed = true;
    periodic.ifPresent(task -> task.cancel(false));
    volumes.close();
    pools.close();
  }

  private final class Disks implements VolumeDisks {
    @Override
    public Optional<List<String>> filesToStart(DesiredArray array) throws IOException {
      boolean isVolume =
          array.source() == DesiredArray.Source.VOLUME
              || (array.source() == DesiredArray.Source.RESTART
                  && !array.settings().readOnly()
                  && array.disks().stream().allMatch(PoolFileNames::isPoolFile));
      return isVolume
          ? Optional.of(starter().files(array.name(), array.uuid().orElseThrow(), true))
          : Optional.empty();
    }

    @Override
    public List<String> files(UUID array) {
      return volumes.locations(array);
    }
  }

  private final class GuardContext implements VolumeUseGuard.Context {
    @Override
    public boolean isTakenByOther(String volume, UUID uuid) {
      return arrays
          .state(volume)
          .running()
          .map(RunningArray::uuid)
          .or(() -> declarations.declared(volume))
          .filter(other -> !other.equals(uuid))
          .isPresent();
    }

    @Override
    public boolean isRunningAfterDeletion(UUID uuid) throws IOException {
      declarations.reload();
      return !declarations.isReady(uuid) && arrays.uses(uuid);
    }
  }
}
