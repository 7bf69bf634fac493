package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.volume.state.KnownPool;
import io.mirrorctl.volume.state.ReplicaLink;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/** The {@link VolumeHost} of a node, in a cluster or on a single host. */
final class NodeVolumeHost implements VolumeHost {
  private final Optional<ClusterMembership> membership;
  private final PoolCatalog pools;
  private final RunningArrayRegistry arrays;
  private final RememberedArrays remembered;
  private final CoordinatorElection election = new CoordinatorElection();
  private final SourceConnector sources;
  private final Env env;

  /** The latest incarnation that this host has seen. */
  private volatile Optional<ClusterNode> latest = Optional.empty();

  NodeVolumeHost(
      Optional<ClusterMembership> membership,
      PoolCatalog pools,
      RunningArrayRegistry arrays,
      RememberedArrays remembered,
      Env env) {
    this.membership = membership;
    this.pools = pools;
    this.arrays = arrays;
    this.remembered = remembered;
    this.sources = new SourceConnector(env);
    this.env = env;
  }

  /** Takes the role of the coordinator if it is vacant, and returns whether this node has it. */
  boolean elect() throws IOException {
    if (membership.isPresent()) {
      election.run(membership.get().node());
    }
    return isCoordinator();
  }

  private Optional<ClusterNode> node() {
    try {
      if (membership.isPresent()) {
        latest = Optional.of(membership.get().node());
      }
    } catch (CommandException outOfCluster) {
      // The ended incarnation stays the latest one.
    }
    return latest;
  }

  @Override
  public Optional<String> cluster() {
    return membership.map(ClusterMembership::cluster);
  }

  @Override
  public List<KnownPool> pools() {
    return pools.pools().stream()
        .map(view -> new KnownPool(view.node(), view.name(), view.pool()))
        .toList();
  }

  @Override
  public long incarnation() {
    return node().map(node -> node.self().number()).orElse(0L);
  }

  @Override
  public boolean hasDeparted(long incarnation) {
    return node()
        .filter(node -> node.lockspaceContext().standing().isGone(incarnation))
        .isPresent();
  }

  @Override
  public Map<Integer, Long> departedNodes() throws IOException {
    return membership.isPresent() ? membership.get().node().endedIncarnations() : Map.of();
  }

  @Override
  public boolean isCoordinator() {
    // An incomplete list of pools would make the loop drop the trash of the missing ones.
    return pools.isLoaded() && (membership.isEmpty() || election.isCoordinator());
  }

  @Override
  public boolean isReplaced(UUID pool) {
    return pools.isReplaced(pool);
  }

  @Override
  public List<String> earlierNodes() throws IOException {
    return pools.earlierNodes(ClusterFeature.BUILDS);
  }

  @Override
  public boolean mayAct() {
    return pools.isLoaded()
        && (membership.isEmpty()
            || node()
                .filter(node -> node.endReason().isEmpty() && node.remainingLease().isPositive())
                .isPresent());
  }

  @Override
  public void checkNewVolume(String name) throws IOException {
    ArrayState<RunningArray> state = arrays.state(name);
    Optional<RunningArray> instance =
        state instanceof ArrayState.Offline<RunningArray> offline
            ? Optional.of(offline.last())
            : state.running();
    if (remembered.hasOrdinaryArray(name)
        || instance.filter(one -> !one.isVolume() || isInspection(one)).isPresent()) {
      throw ArrayException.failed(
          "the node already has an array %s, which is not a volume; choose another name"
              .formatted(name));
    }
    if (membership.isPresent()) {
      checkCluster(membership.get());
    }
  }

  private boolean isInspection(RunningArray array) {
    return array.mirror().isReadOnly() && arrays.reconciler().declaration(array.name()).isEmpty();
  }

  private void checkCluster(ClusterMembership cluster) throws IOException {
    Set<String> nodes = new HashSet<>();
    cluster.members().nodes().forEach(node -> nodes.add(node.name()));
    cluster.offlineNodes().forEach(node -> nodes.add(node.name()));
    if (nodes.size() > VolumeLimits.MAX_NODES) {
      throw ArrayException.failed(
          "the cluster has %d nodes, but every node runs every volume, and a volume supports at most %d; use an array on disks, or remove a node that is gone with mirrorctl eject"
              .formatted(nodes.size(), VolumeLimits.MAX_NODES));
    }
  }

  @Override
  public Optional<RunningVolume> running(UUID array) {
    return arrays
        .find(array)
        .filter(running -> !running.mirror().isReadOnly())
        .findFirst()
        .map(Running::new);
  }

  @Override
  public boolean isRunningAnywhere(UUID array) throws IOException {
    return membership.isPresent() ? eraser().isInUse(array) : running(array).isPresent();
  }

  @Override
  public List<VolumeFile> lastUsedFiles(String name) {
    return arrays.lastKnownDisks(name).stream()
        .flatMap(disk -> pools.locate(disk).stream())
        .map(found -> VolumeFile.of(found.pool().uuid(), found.file()))
        .toList();
  }

  @Override
  public boolean isDroppedEverywhere(VolumeRecord deleted) throws IOException {
    return !arrays.uses(deleted.uuid())
        && (membership.isEmpty() || !eraser().isInUse(deleted.uuid()));
  }

  /** Removes the cluster's entries. Each node has its own {@link LocalStateEraser}. */
  @Override
  public void purge(VolumeRecord deleted) throws IOException {
    if (membership.isPresent()) {
      eraser().erase(deleted.uuid());
    }
  }

  @Override
  public ReplicaLink connect(String grant) throws IOException {
    return sources.connect(grant);
  }

  private ClusterArrayEraser eraser() throws IOException {
    return new ClusterArrayEraser(membership.orElseThrow().node().lockspaceContext());
  }

  private final class Running implements RunningVolume {
    private final RunningArray array;

    Running(RunningArray array) {
      this.array = array;
    }

    @Override
    public MirrorArray array() {
      return array.mirror();
    }

    @Override
    public SyncThread sync() {
      return array.sync();
    }

    @Override
    public BlockDevice maintenanceDevice() {
      return array.maintenanceDevice();
    }

    @Override
    public List<Long> incarnations() {
      return array.shared().stream()
          .flatMap(
              shared -> shared.lockspace().view().slotsIn(SlotState.Member.class).values().stream())
          .map(SlotState.Member::incarnation)
          .toList();
    }

    @Override
    public void add(Pool pool, MemberFileName file) throws IOException {
      give(
          pool.location(file),
          disk -> array.members().add(disk, false),
          (shared, disk) -> shared.add(disk, false, SearchTime.limited(env)));
    }

    @Override
    public void replace(String oldDisk, Pool pool, MemberFileName file) throws IOException {
      give(
          pool.location(file),
          disk -> array.members().replace(oldDisk, disk, false),
          (shared, disk) -> shared.replace(oldDisk, disk, false, SearchTime.limited(env)));
    }

    /** Opens a disk, and closes it again unless the array accepts it. */
    private void give(String location, DiskAction unshared, SharedDiskAction clustered)
        throws IOException {
      Optional<ClusterArray> shared = array.shared();
      BlockDevice disk = arrays.openFor(array, location, false);
      try {
        if (shared.isPresent()) {
          clustered.accept(shared.get(), disk);
        } else {
          array.applyChange(() -> unshared.accept(disk));
        }
      } catch (IOException | RuntimeException | Error e) {
        OpenDiskSet.closeAfterFailure(disk, e);
        throw e;
      } catch (InterruptedException e) {
        OpenDiskSet.closeAfterFailure(disk, e);
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while adding " + location);
      }
    }
  }

  private interface DiskAction {
    void accept(BlockDevice disk) throws IOException;
  }

  private interface SharedDiskAction {
    void accept(ClusterArray array, BlockDevice disk) throws IOException;
  }
}
