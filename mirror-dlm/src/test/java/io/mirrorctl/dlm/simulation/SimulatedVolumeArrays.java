package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.NodeMirrorAssembler;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.CurrentDiskRecord;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.SuperblockVersion;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.dlm.cluster.LocalInSyncRecordStore;
import io.mirrorctl.dlm.cluster.PeerAddedDiskFinder;
import io.mirrorctl.dlm.cluster.WriteCoherenceMode;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.reconcile.ArrayHost;
import io.mirrorctl.dlm.reconcile.ArrayReconciler;
import io.mirrorctl.dlm.reconcile.ArrayState;
import io.mirrorctl.dlm.reconcile.DesiredArray;
import io.mirrorctl.dlm.reconcile.ReconcilerTiming;
import io.mirrorctl.dlm.reconcile.StartPermission;
import io.mirrorctl.dlm.reconcile.StartedArray;
import io.mirrorctl.dlm.volume.RunningVolume;
import io.mirrorctl.dlm.volume.VolumeFile;
import io.mirrorctl.dlm.volume.VolumeRecord;
import io.mirrorctl.dlm.volume.VolumeRecord.State;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Collectors;

/** Runs the arrays of the ready volumes in one {@link SimulatedVolumeNode}. */
final class SimulatedVolumeArrays implements ArrayHost<SimulatedVolumeArrays.Started> {
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(500), Duration.ofSeconds(2));
  private static final ReconcilerTiming TIMING =
      new ReconcilerTiming(
          Duration.ofSeconds(4),
          BACKOFF,
          BACKOFF,
          BACKOFF,
          Duration.ofSeconds(60),
          Duration.ofSeconds(1));

  /** What a host keeps across the restarts of its node. */
  record StateDirectory(
      LocalInSyncRecordStore inSync,
      Map<UUID, Set<SuperblockVersion>> currentDisks,
      Map<UUID, DiskFailureRecord> failures,
      Map<String, List<VolumeFile>> lastUsed) {
    StateDirectory() {
      this(new SimulatedInSyncRecordStore(), new HashMap<>(), new HashMap<>(), new HashMap<>());
    }
  }

  private final SimulatedVolumeNode node;
  private final SimulatedVolumes world;
  private final StateDirectory state;
  private final ArrayReconciler<Started> reconciler;
  private final Map<String, UUID> declared = new TreeMap<>();
  private final List<UUID> open = new ArrayList<>();

  SimulatedVolumeArrays(SimulatedVolumeNode node, SimulatedVolumes world, StateDirectory state) {
    this.node = node;
    this.world = world;
    this.state = state;
    reconciler = new ArrayReconciler<>(this, TIMING, node.env());
  }

  StateDirectory state() {
    return state;
  }

  void onJoined(boolean again) {
    if (again) {
      reconciler.onRejoined();
    } else {
      reconciler.begin();
    }
  }

  void onHalted() {
    reconciler.onHalted("the node left the cluster");
  }

  /** Declares the ready volumes, and withdraws all others. */
  void follow(List<VolumeRecord> records) {
    Map<String, UUID> ready = new TreeMap<>();
    records.stream()
        .filter(record -> record.state() == State.READY)
        .forEach(record -> ready.put(record.name(), record.uuid()));
    for (VolumeRecord record : records) {
      if (record.state() == State.DELETED) {
        state
            .lastUsed()
            .values()
            .removeIf(files ->
                files.stream().anyMatch(file -> file.fileName().array().equals(record.uuid())));
      }
    }
    declared.keySet().stream().filter(name -> !ready.containsKey(name)).forEach(reconciler::forget);
    ready.forEach(
        (name, uuid) -> reconciler.declare(desired(name, uuid, DesiredArray.Source.REMEMBERED)));
    declared.clear();
    declared.putAll(ready);
  }

  private static DesiredArray desired(String name, UUID uuid, DesiredArray.Source source) {
    return new DesiredArray(
        name, source, Optional.of(uuid), List.of(), new DesiredArray.Settings(false, false));
  }

  Optional<Started> running(String name) {
    return reconciler.state(name).running();
  }

  Optional<Started> running(UUID array) {
    return reconciler.entries().stream()
        .flatMap(entry -> entry.state().running().stream())
        .filter(started -> started.uuid.equals(array))
        .findFirst();
  }

  boolean has(UUID array) {
    return open.contains(array) || declared.containsValue(array);
  }

  boolean isOpen(UUID array) {
    return open.contains(array);
  }

  /** Stops a volume on this node, as {@code stop} does. */
  void stopByOperator(String name) throws IOException, InterruptedException {
    boolean _ = reconciler.stop(name);
  }

  /** Starts a volume from its available files, as {@code assemble --run} does. */
  void startByOperator(String name, boolean force) throws IOException, InterruptedException {
    UUID uuid = node.volumes().find(name).orElseThrow().uuid();
    node.volumes().leaveOut(name, node.volumes().disksToStart(name, uuid, false));
    var _ =
        reconciler.start(
            desired(name, uuid, DesiredArray.Source.COMMAND), StartPermission.of(true, force));
  }

  @Override
  public List<String> findDisks(DesiredArray array) throws IOException {
    boolean automatic = array.source() != DesiredArray.Source.COMMAND;
    List<String> disks =
        node.volumes().disksToStart(array.name(), array.uuid().orElseThrow(), automatic);
    List<String> members = automatic ? disks.stream().filter(this::mayBeMember).toList() : disks;
    return members.isEmpty() ? disks : members;
  }

  /** Probes a disk, as a real node does before an automatic start. */
  private boolean mayBeMember(String disk) {
    try (BlockDevice device = openDisk(disk, new DeviceAccess.ReadOnly())) {
      return MemberMetadata.readSuperblock(device).examinable().isPresent();
    } catch (IOException _) {
      return true;
    }
  }

  @Override
  public boolean haveCommonDisk(List<String> first, List<String> second) {
    return !Collections.disjoint(first, second);
  }

  private DegradedStartSafetyCheck safetyCheck(DesiredArray array) {
    return new DegradedStartSafetyCheck(
        node.current().cluster().orElseThrow().lockspaceContext(),
        array.uuid().orElseThrow(),
        state.inSync());
  }

  @Override
  public boolean voteOnCurrentDisks(DesiredArray array) throws IOException {
    if (world.isClustered() && node.isMember()) {
      safetyCheck(array).vote();
    }
    return node.isMember();
  }

  @Override
  public boolean proveCurrentDisks(DesiredArray array) throws IOException {
    return world.isClustered()
        ? !safetyCheck(array).currentDisks().isEmpty()
        : state.currentDisks().containsKey(array.uuid().orElseThrow());
  }

  private BlockDevice openDisk(String disk, DeviceAccess access) throws IOException {
    String label = disk.substring(0, disk.indexOf('/'));
    return world
        .pool(label)
        .seenBy(node::current)
        .pool()
        .open(MemberFileName.parse(disk.substring(label.length() + 1)), access);
  }

  @Override
  public Started assemble(DesiredArray array, List<String> found, StartPermission permission)
      throws IOException {
    UUID uuid = array.uuid().orElseThrow();
    List<BlockDevice> devices = new ArrayList<>();
    open.add(uuid);
    try {
      if (!node.isMember()) {
        throw new IOException("the node is not in the cluster");
      }
      for (String disk : findDisks(array)) {
        devices.add(openDisk(disk, new DeviceAccess.Exclusive()));
      }
      return new Started(array.name(), uuid, start(array, devices, permission));
    } catch (IOException e) {
      open.remove(uuid);
      for (BlockDevice device : devices) {
        device.close();
      }
      world.log("%s cannot start %s: %s", node.process(), array.name(), e.getMessage());
      throw e;
    }
  }

  private Mirror start(DesiredArray array, List<BlockDevice> devices, StartPermission permission)
      throws IOException {
    ArrayOptions options =
        ArrayOptions.DEFAULT
            .withRun(permission.degraded() != StartPermission.Degraded.REFUSED)
            .withForce(permission.force())
            .withDiskTimeout(Duration.ofSeconds(2));
    Optional<ClusterNode> cluster = node.current().cluster();
    if (cluster.isEmpty()) {
      return NodeMirrorAssembler.assemble(
          array.name(),
          devices,
          options,
          new LocalProof(array.uuid().orElseThrow(), permission.degraded()),
          node.env());
    }
    return cluster
        .get()
        .assemble(
            array.name(),
            devices,
            options,
            WriteCoherenceMode.CLIENTS,
            announced -> {
              try {
                return new PeerAddedDiskFinder.Found(
                    openDisk(announced.disk(), new DeviceAccess.Exclusive()));
              } catch (PoolException _) {
                return new PeerAddedDiskFinder.NotFound();
              }
            },
            new ClusterNode.StartOptions(
                state.inSync(), permission.degraded() == StartPermission.Degraded.IF_PROVEN));
  }

  @Override
  public void offer(Started started) {
    world.onServed(started.name, started.uuid);
    node.volumes().records().stream()
        .filter(record -> record.uuid().equals(started.uuid))
        .forEach(record -> state.lastUsed().put(started.name, record.memberFiles()));
    DiskFailureRecordStore failures =
        started.mirror instanceof ClusterArray shared
            ? shared.failureStore()
            : change ->
                state
                    .failures()
                    .compute(
                        started.uuid,
                        (_, old) -> change.apply(old == null ? DiskFailureRecord.EMPTY : old));
    started.array().reAdd().start(failures, started, true);
    started.mirror.sync().speed(world.syncSpeed());
  }

  @Override
  public void checkUnused(Started started) {}

  @Override
  public void withdraw(Started started) {}

  @Override
  public void close(Started started, ArrayHost.CloseCause cause) throws IOException {
    try {
      started.mirror.close();
    } finally {
      open.remove(started.uuid);
    }
  }

  @Override
  public boolean isClusterMember() {
    return world.isClustered() && node.isMember();
  }

  @Override
  public void onStateChanged(String name, ArrayState<Started> before, ArrayState<Started> after) {
    Optional<Started> started = after.running();
    if (started.isPresent() && started.get().mirror instanceof ClusterArray shared) {
      BackgroundTasks.onSuccess(
          shared.whenAbandoned(),
          why ->
              node.env()
                  .ioWhenPossible(
                      () -> reconciler.onPathLost(name, started.get(), why.text(String::valueOf))));
    }
  }

  @Override
  public void onStartCancelled(DesiredArray array) {}

  /** The single host's record of the current disks of one array. */
  private final class LocalProof implements CurrentDiskRecord {
    private final UUID array;
    private final StartPermission.Degraded degraded;

    LocalProof(UUID array, StartPermission.Degraded degraded) {
      this.array = array;
      this.degraded = degraded;
    }

    @Override
    public void checkStart(AvailableDisks disks) throws IOException {
      Set<SuperblockVersion> current = state.currentDisks().getOrDefault(array, Set.of());
      if (degraded != StartPermission.Degraded.ALLOWED) {
        StartRules.decide(
                degraded == StartPermission.Degraded.IF_PROVEN
                    ? new StartEvidence.NodeRecord(current, disks.inSync())
                    : new StartEvidence.UnattendedStart(current, disks.inSync()))
            .orThrow();
      }
    }

    @Override
    public void update(List<Superblock> inSync) {
      state
          .currentDisks()
          .put(array, inSync.stream().map(SuperblockVersion::of).collect(Collectors.toSet()));
    }
  }

  /** A running volume. */
  final class Started implements StartedArray, RunningVolume, DiskLocator {
    private final String name;
    private final UUID uuid;
    private final Mirror mirror;

    private Started(String name, UUID uuid, Mirror mirror) {
      this.name = name;
      this.uuid = uuid;
      this.mirror = mirror;
    }

    /** Compares the copies with their checksums, as {@code check} does. */
    void check() throws IOException {
      var _ =
          Await.uninterruptibly(mirror.sync().scrub(new Scrubbing.Correction.Off()), "checking");
    }

    BlockDevice device() {
      return mirror.device();
    }

    @Override
    public UUID uuid() {
      return uuid;
    }

    @Override
    public boolean isShared() {
      return world.isClustered();
    }

    @Override
    public DesiredArray restartRequest() {
      return desired(name, uuid, DesiredArray.Source.RESTART);
    }

    @Override
    public MirrorArray array() {
      return mirror.array();
    }

    @Override
    public List<Long> incarnations() {
      return mirror instanceof ClusterArray shared
          ? shared.lockspace().view().slotsIn(SlotState.Member.class).values().stream()
              .map(SlotState.Member::incarnation)
              .toList()
          : List.of();
    }

    @Override
    public void add(Pool pool, MemberFileName file) throws IOException {
      open(pool.location(file), disk -> array().members().add(disk, false));
    }

    @Override
    public void replace(String oldDisk, Pool pool, MemberFileName file) throws IOException {
      open(pool.location(file), disk -> array().members().replace(oldDisk, disk, false));
    }

    @Override
    public Optional<DiskId> probe(DiskId wanted) {
      for (String disk : node.volumes().locations(uuid)) {
        if (wanted.isIdentified()
            && node.volumes().locations(uuid).contains(wanted.name())
            && !disk.equals(wanted.name())) {
          continue;
        }
        try (BlockDevice device = openDisk(disk, new DeviceAccess.ReadOnly())) {
          Optional<DiskId> found =
              MemberMetadata.readSuperblock(device)
                  .examinable()
                  .map(own -> DiskId.of(own, disk))
                  .filter(wanted::matches);
          if (found.isPresent()) {
            return found;
          }
        } catch (IOException _) {
          // The disk may be another one.
        }
      }
      return Optional.empty();
    }

    @Override
    public void open(String disk, DiskLocator.Action action) throws IOException {
      BlockDevice device = openDisk(disk, new DeviceAccess.Exclusive());
      try {
        if (mirror instanceof ClusterArray shared) {
          shared.admit(device, action);
        } else {
          action.accept(device);
        }
      } catch (IOException e) {
        device.close();
        throw e;
      }
    }
  }
}
