package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterAdminOperations;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.DiskIoMethodStatus;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.NodeRequest.Outcome;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.arrays.ArrayScanCommand;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.AtRiskMemberMonitor;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.health.ArrayPlacementFinder;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.inventory.ClientRegistry;
import io.mirrorctl.node.daemon.inventory.IncidentRecords;
import io.mirrorctl.node.daemon.inventory.NodeAddressRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.inventory.RememberedSyncLimits;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.nbd.SnapshotExports;
import io.mirrorctl.node.daemon.traffic.TrafficMonitor;
import io.mirrorctl.node.daemon.volumes.CopyCommands;
import io.mirrorctl.node.daemon.volumes.DriverCommands;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.node.daemon.volumes.ReplicaCommands;
import io.mirrorctl.node.daemon.volumes.RollbackCommands;
import io.mirrorctl.node.daemon.volumes.SnapshotCommands;
import io.mirrorctl.node.daemon.volumes.VolumeCommands;
import io.mirrorctl.node.daemon.volumes.VolumeRequestFilter;
import io.mirrorctl.node.daemon.why.LockAndWaitReportCollector;
import java.io.IOException;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/**
 * Executes the requests that clients send to this node.
 *
 * <p>Threading: any thread. Long-running requests hold no lock that other requests need.
 */
public final class NodeRequestDispatcher {
  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;
  private final ArrayScanCommand scan;
  private final IscsiFrontEnd iscsi;
  private final LockAndWaitReportCollector waitReports;
  private final NodeHealthMonitor health;
  private final TrafficMonitor traffic;
  private final Supplier<List<Endpoint>> nbdEndpoints;
  private final ArrayManagementCommands management;
  private final SyncWaitRequestHandler syncWaits;
  private final DamageLogCommands damage;
  private final OkToStopCheck stopCheck;
  private final MonitorEventStreamer eventStreamer;
  private final IncidentRecords incidents;
  private final RunningConfig config;
  private final List<String> insecure;
  private final RememberedArrays remembered;
  private final RememberedSyncLimits syncLimits;
  private final VolumeCommands volumeCommands;
  private final SnapshotCommands snapshots;
  private final CopyCommands copies;
  private final RollbackCommands rollbacks;
  private final ReplicaCommands replicas;
  private final DriverCommands provisioning;
  private final VolumeRequestFilter volumeRules;
  private final NodeAddressRegistry addressRegistry;
  private final ClientRegistry clients;

  /**
   * Creates the service.
   *
   * @param nbdEndpoints the NBD endpoints of the node, with the ports that the operating system
   *     assigned
   */
  public NodeRequestDispatcher(
      NodeConfig config,
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      ArrayScanCommand scan,
      IscsiFrontEnd iscsi,
      LockAndWaitReportCollector waitReports,
      NodeHealthMonitor health,
      TrafficMonitor traffic,
      PeerAddedDiskLocator peerDiskLocator,
      RememberedArrays remembered,
      RememberedSyncLimits syncLimits,
      NodeVolumes volumes,
      NodeAddressRegistry addressRegistry,
      Supplier<List<Endpoint>> nbdEndpoints,
      SnapshotExports snapshotExports,
      ClientRegistry clients,
      EventFeed events,
      Env env) {
    this.slots = slots;
    this.clients = clients;
    this.insecure = config.insecure().stream().map(Insecure::toString).sorted().toList();
    this.arrays = arrays;
    this.scan = scan;
    this.iscsi = iscsi;
    this.waitReports = waitReports;
    this.health = health;
    this.traffic = traffic;
    this.nbdEndpoints = nbdEndpoints;
    this.remembered = remembered;
    this.syncLimits = syncLimits;
    this.volumeCommands = volumes.commands();
    this.snapshots = volumes.snapshotCommands();
    this.rollbacks = volumes.rollbackCommands(config.name(), events);
    this.replicas = volumes.replicaCommands(clients, config.name(), events);
    this.copies = new CopyCommands(volumeCommands, snapshotExports, config.name(), env);
    this.provisioning = volumes.provisioningCommands(copies, replicas);
    this.volumeRules = volumes.filter();
    this.addressRegistry = addressRegistry;
    this.management = new ArrayManagementCommands(slots, arrays, iscsi, peerDiskLocator, env);
    this.stopCheck = new OkToStopCheck(arrays, slots, health.holders(), env);
    this.syncWaits = new SyncWaitRequestHandler(arrays, slots, events, env);
    this.eventStreamer = new MonitorEventStreamer(arrays, health, events);
    this.incidents = new IncidentRecords(config, slots.membership());
    this.damage = new DamageLogCommands(config, arrays, syncWaits);
    this.config = new RunningConfig(config, arrays, remembered::autostart, iscsi, nbdEndpoints);
  }

  /** Executes a request and returns the response. */
  @SuppressWarnings("unchecked")
  public // The cast is safe, because each case returns the response type that its request declares.
  <A> A serve(NodeRequest<A> request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    try (var _ = waitReports.trackCommand(request)) {
      return (A) dispatch(volumeRules.apply(request), listener);
    }
  }

  private Object dispatch(NodeRequest<?> request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeChange<?> r -> {
        Object result = volumeCommands.execute(r, this::detail);
        if (result instanceof VolumeChange.Deleted deleted) {
          replicas.onDeleted(deleted.uuid());
        }
        yield result;
      }
      case VolumeProvisioning<?> r -> provisioning.execute(r, listener);
      case SnapshotChange<?> r -> snapshots.execute(r);
      case NodeRequest.Snapshots _ -> snapshots.list();
      case NodeRequest.Schedules _ -> snapshots.schedules();
      case NodeRequest.Snapshot r -> snapshots.find(r);
      case NodeRequest.CheckSnapshots r -> copies.check(r, listener);
      case VolumeCopy<?> r -> copies.execute(r, listener);
      case NodeRequest.Locate r -> volumeCommands.locate(r);
      case VolumeRollback<?> r -> rollbacks.execute(r, listener);
      case VolumeReplication<?> r -> replicas.execute(r, listener);
      case NodeRequest.Replications _ -> replicas.list();
      case NodeRequest.Assemble r -> detail(assemble(r));
      case NodeRequest.Scan _ -> scan.run();
      case NodeRequest.Stop r -> {
        arrays.stop(r.array());
        yield new NodeRequest.Nothing();
      }
      case NodeRequest.Remember r -> {
        if (!volumeRules.remember(r.array())) {
          remembered.remember(r.array());
        }
        yield new NodeRequest.Nothing();
      }
      case NodeRequest.Forget r -> {
        if (!volumeRules.forget(r.array())) {
          remembered.forget(r.array());
        }
        yield new NodeRequest.Nothing();
      }
      case NodeRequest.Autostart _ -> remembered.autostart();
      case NodeRequest.Placement r ->
          new ArrayPlacementFinder(slots.membership(), arrays, remembered, health).find(r);
      case NodeRequest.Discover _ -> addressRegistry.topology(remembered.sharedNames());
      case NodeRequest.DiskNames _ -> health.diskNames();
      case NodeRequest.Pools _ -> health.pools();
      case NodeRequest.CurrentPools _ -> {
        volumeCommands.refreshPools();
        yield health.uncachedPools();
      }
      case NodeRequest.Holders _ -> health.holders().current();
      case NodeRequest.Detail r -> detail(arrays.find(r.array()));
      case NodeRequest.Status _ -> status();
      case NodeRequest.Add r -> detail(management.add(r, listener));
      case NodeRequest.Confirm r -> detail(management.confirm(r));
      case NodeRequest.Fail r -> detailWithoutConfigNotice(management.fail(r));
      case NodeRequest.Remove r -> {
        Optional<String> warning = DryRunDescriber.removalWarning(arrays.find(r.array()), r);
        yield ArrayStatusReportBuilder.detail(management.remove(r), slots, warning);
      }
      case NodeRequest.ReAdd r -> detail(management.reAdd(r, listener));
      case NodeRequest.Replace r -> detail(management.replace(r, listener));
      case NodeRequest.FinishReplace r -> {
        syncWaits.awaitIdle(r.array(), listener);
        yield detail(management.finishReplace(r, listener));
      }
      case NodeRequest.Grow r when volumeRules.isResize(r) -> {
        String _ = volumeRules.grow(r, false);
        yield detailWithoutConfigNotice(arrays.find(r.array()));
      }
      case NodeRequest.Grow r -> detailWithoutConfigNotice(management.grow(r, listener));
      case NodeRequest.ChangeBitmap r -> detail(management.changeBitmap(r));
      case NodeRequest.ChangeLogicalBlocks r -> detail(management.changeLogicalBlocks(r));
      case NodeRequest.ChangeSectorSize r -> detail(management.changeSectorSize(r));
      case NodeRequest.ChangeChecksums r ->
          detailWithoutConfigNotice(management.changeChecksums(r));
      case NodeRequest.Scrub r ->
          r.repair() ? damage.repairForEarlierCommand(r, listener) : syncWaits.scrub(r, listener);
      case NodeRequest.Repair r -> damage.repair(r, listener);
      case NodeRequest.Check r -> damage.check(r, listener);
      case NodeRequest.ConvertChecksums r -> damage.convert(r, listener);
      case NodeRequest.VerifiesReads _ -> true;
      case NodeRequest.Damage r -> damage.damage(r);
      case NodeRequest.Sync r -> sync(r);
      case NodeRequest.Wait r -> detail(syncWaits.await(r, listener));
      case NodeRequest.Monitor r -> eventStreamer.stream(r.states(), listener);
      case NodeRequest.DryRun(NodeRequest.Eject eject) ->
          new Outcome(
              DryRunDescriber.eject(membership().members(), membership().offlineNodes(), eject));
      case NodeRequest.DryRun(VolumeChange<?> change) -> new Outcome(volumeCommands.dryRun(change));
      case NodeRequest.DryRun(SnapshotChange<?> change) -> new Outcome(snapshots.dryRun(change));
      case NodeRequest.DryRun(VolumeCopy<?> copy) -> new Outcome(copies.dryRun(copy));
      case NodeRequest.DryRun(VolumeRollback<?> change) -> new Outcome(rollbacks.dryRun(change));
      case NodeRequest.DryRun(NodeRequest.Grow grow) when volumeRules.isResize(grow) ->
          new Outcome(volumeRules.grow(grow, true));
      case NodeRequest.DryRun r -> new Outcome(management.dryRun(r.change()));
      case NodeRequest.NbdAddresses _ ->
          nbdEndpoints.get().stream().map(one -> one.fromAnywhere().toString()).toList();
      case NodeRequest.Problems _ -> health.current();
      case NodeRequest.Alerts r -> health.alertView(() -> incidents.exchange(r));
      case NodeRequest.Risks _ -> AtRiskMemberMonitor.notices(arrays.all());
      case NodeRequest.DiskIo _ -> DiskIoMethodStatus.ofProcess();
      case NodeRequest.InsecureProtocols _ -> insecure;
      case NodeRequest.MountedFileSystems _ -> health.fileSystems();
      case NodeRequest.Traffic _ -> traffic.awaitCurrent();
      case NodeRequest.Versions _ -> health.versions();
      case NodeRequest.Config _ -> config.toMap();
      case NodeRequest.Members _ -> membership().members();
      case NodeRequest.AwayNodes _ -> membership().offlineNodes();
      case NodeRequest.PodHolders _ -> health.holders().podHolders();
      case NodeRequest.OkToStop _ -> stopCheck.run(status());
      case NodeRequest.Fencing _ -> membership().operations().fencing();
      case NodeRequest.OptedOutOfFencing _ -> membership().operations().hasOptedOutOfFencing();
      case NodeRequest.Quorum _ -> membership().operations().quorum();
      case NodeRequest.Locks r -> waitReports.locks(r.array());
      case NodeRequest.Why r -> waitReports.blockedOperations(r.array());
      case NodeRequest.Eject r ->
          new Outcome(new NodeRemovalCommands(connected(), iscsi.targets()).eject(r));
      case NodeRequest.Regroup _ -> new Outcome(connected().operations().regroup());
      case NodeRequest.RequireFencing r ->
          new Outcome(connected().operations().requireFencing(r.required(), r.byStorage()));
      case NodeRequest.Unreachable r ->
          new Outcome(connected().operations().reportUnreachable(r.node()));
      case NodeRequest.SetQuorumOwner r -> new Outcome(setQuorumOwner(r.node()));
      case NodeRequest.Leave r -> leave(r.shutdown());
      case NodeRequest.Clients _ -> clients.list();
      case NodeRequest.ServerAuthorities _ -> clients.serverAuthorities();
      case NodeRequest.AddClient r -> clients.add(r);
      case NodeRequest.RenewClient r -> clients.renew(r);
      case NodeRequest.RevokeClient r -> clients.revoke(r.client());
      case NodeRequest.Targets _ -> iscsi.list();
      case NodeRequest.Heads _ -> iscsi.targets().registry().heads(pendingDeaths());
      case NodeRequest.Failover _ ->
          new Outcome(iscsi.targets().operations().headOperations().failOver());
      case NodeRequest.Failback _ ->
          new Outcome(iscsi.targets().operations().headOperations().failBack());
      case NodeRequest.Prefer r ->
          new Outcome(iscsi.targets().operations().headOperations().prefer(r.array(), r.node()));
      case NodeRequest.ChapSecret r ->
          iscsi.targets().operations().secret(r.target(), r.initiator(), r.replace());
      case NodeRequest.RenewLun r -> new Outcome(iscsi.targets().operations().renew(r.array()));
      case NodeRequest.ForgetHead r ->
          new Outcome(new NodeRemovalCommands(connected(), iscsi.targets()).forget(r.node()));
      case NodeRequest.ChangeTarget r -> {
        try (var _ = volumeRules.holdFor(r.target())) {
          yield new Outcome(iscsi.change(r.target()));
        }
      }
    };
  }

  private RunningArray assemble(NodeRequest.Assemble request)
      throws IOException, InterruptedException {
    Optional<RunningArray> volume = volumeRules.assemble(request);
    if (volume.isPresent()) {
      return volume.get();
    }
    RunningArray array = arrays.assemble(request, Optional.empty());
    arrays.frontEnds().forEach(ProtocolFrontEnd::onArraysChanged);
    remembered.onAssembled(array);
    return array;
  }

  private ArrayDetail detail(RunningArray array) {
    // Only a configured array has a gap, and its configuration overrides a record.
    return ArrayStatusReportBuilder.detail(
        array, slots, arrays.configurationGap(array).or(() -> remembered.settingsNotice(array)));
  }

  /**
   * Returns the details of an array, without the notice about disks that are missing from the
   * configuration. This method is used after a change that adds no disk to the array.
   */
  private ArrayDetail detailWithoutConfigNotice(RunningArray array) {
    return ArrayStatusReportBuilder.detail(array, slots, Optional.empty());
  }

  /** Notifies monitors that the node is stopping on request. */
  public void announceStop() {
    eventStreamer.announceStop(slots.self());
  }

  private ArraySummary summary(RunningArray array, Optional<SyncState> sync, Health current) {
    ArraySummary summary = ArrayStatusReportBuilder.summary(array, slots.of(array), sync);
    return health.outageState(array, current).map(summary::unavailable).orElse(summary);
  }

  private List<ArraySummary> status() {
    Health current = health.current();
    return Stream.of(
            slots.syncStates(arrays.all()).entrySet().stream()
                .filter(array -> arrays.isRunning(array.getKey().name()))
                .map(array -> summary(array.getKey(), array.getValue(), current)),
            arrays.notRunningSummaries().stream())
        .flatMap(all -> all)
        .sorted(Comparator.comparing(ArraySummary::name))
        .toList();
  }

  /**
   * Returns the membership after any reconnection to ZooKeeper, during which it refuses changes.
   */
  private ClusterMembership connected() throws IOException {
    Reconnection.await(membership().node().membership().store());
    return membership();
  }

  private ClusterMembership membership() throws IOException {
    return slots
        .membership()
        .orElseThrow(() ->
            ArrayException.failed(
                "node %s belongs to no cluster; start it with --cluster and --zookeeper"
                    .formatted(slots.self())));
  }

  /**
   * Returns the node incarnations that the cluster has yet to declare dead. Each map value
   * describes what must happen before that incarnation can be declared dead.
   */
  private Map<Long, String> pendingDeaths() throws IOException {
    Map<Long, String> pending = new HashMap<>();
    if (slots.membership().isPresent()) {
      for (ClusterMembers.Member node : slots.membership().get().members().nodes()) {
        node.waiting().ifPresent(why -> pending.put(node.incarnation(), why));
      }
    }
    return pending;
  }

  private String setQuorumOwner(Optional<String> node) throws IOException {
    ClusterAdminOperations operations = connected().operations();
    return node.isPresent() ? operations.setQuorumOwner(node.get()) : operations.releaseQuorum();
  }

  private Outcome leave(boolean shutdown) throws IOException, InterruptedException {
    ClusterMembership membership = membership();
    membership.prepareToLeave();
    // The arrays are still running at this point, so no client gets I/O errors.
    arrays.frontEnds().forEach(ProtocolFrontEnd::handOver);
    try {
      arrays.stopShared();
    } finally {
      if (shutdown) {
        membership.shutdown();
      } else {
        membership.leave();
      }
    }
    String template =
        shutdown
            ? "node %s has stopped its shared arrays, and no regroup of cluster %s waits"
                + " for it; its host can be shut down"
            : "node %s has left cluster %s, and keeps running for its other arrays;"
                + " restart it to rejoin the cluster";
    return new Outcome(template.formatted(slots.self(), membership.cluster()));
  }

  private ArrayDetail sync(NodeRequest.Sync request) throws IOException {
    RunningArray array = arrays.find(request.array());
    SyncThread sync = array.sync();
    UnaryOperator<SyncSpeed> change =
        current ->
            new SyncSpeed(
                request.min().orElse(current.minBytesPerSecond()),
                request.max().orElse(current.maxBytesPerSecond()));
    try {
      if (request.forget()) {
        syncLimits.forget(array);
      } else if (request.remember()) {
        syncLimits.remember(array, change);
      } else if (request.min().isPresent() || request.max().isPresent()) {
        sync.speed(change.apply(sync.speed()));
      }
    } catch (IllegalArgumentException e) {
      throw new CommandException(ExitCode.USAGE, e.getMessage(), e);
    }
    if (request.pause()) {
      sync.pause();
    }
    if (request.cancel()) {
      sync.cancelScrub();
    }
    if (request.resume()) {
      sync.resume();
    }
    return detail(array);
  }
}
