package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.health.AsyncProbeResultCache;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.status.StatusPageModel.AbsentArray;
import io.mirrorctl.node.daemon.status.StatusPageModel.ArrayView;
import io.mirrorctl.node.daemon.status.StatusPageModel.Copy;
import io.mirrorctl.node.daemon.status.StatusPageModel.Peer;
import io.mirrorctl.node.daemon.status.StatusPageModel.Window;
import io.mirrorctl.node.daemon.traffic.TrafficMonitor;
import io.mirrorctl.node.daemon.why.LockAndWaitReportCollector;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Collects the data that the status page at {@code /} shows. Values that may be slow to obtain,
 * because they come from ZooKeeper or a disk, are served from a cache.
 *
 * <p>Threading: one thread at a time.
 */
final class StatusPageCollector {
  private static final int MAX_EVENTS = 20;

  /**
   * The name of an internal bookkeeping event, which the status page hides because it is of no
   * interest to operators.
   */
  private static final String HIDDEN_EVENT = "superblocks-written";

  private static final Duration CLUSTER_TTL = Duration.ofMillis(500);

  private static final Duration MAPS_TTL = Duration.ofSeconds(2);
  private static final Duration WAITS_TTL = Duration.ofSeconds(1);

  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;
  private final EventFeed events;
  private final Env env;
  private final RequestRateTracker requestRates;
  private final AsyncProbeResultCache<Cluster> cluster;
  private final NodeHealthMonitor health;
  private final TrafficMonitor traffic;
  private final IscsiFrontEnd iscsi;
  private final AsyncProbeResultCache<List<BlockedOperation>> waits;
  private final Map<RunningArray, AsyncProbeResultCache<List<DirtyChunkMap>>> dirtyMaps =
      new HashMap<>();

  /** The state of the cluster, as reported by this node's membership service. */
  private record Cluster(Optional<ClusterSnapshot> snapshot, List<ClusterMembers.Member> members) {}

  StatusPageCollector(
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      IscsiFrontEnd iscsi,
      EventFeed events,
      LockAndWaitReportCollector waitReports,
      NodeHealthMonitor health,
      TrafficMonitor traffic,
      Env env) {
    this.slots = slots;
    this.arrays = arrays;
    this.events = events;
    this.env = env;
    this.requestRates = new RequestRateTracker(env);
    this.cluster =
        new AsyncProbeResultCache<>(
            "the cluster membership",
            new Cluster(Optional.empty(), List.of()),
            CLUSTER_TTL,
            this::queryCluster,
            env);
    this.health = health;
    this.traffic = traffic;
    this.iscsi = iscsi;
    this.waits =
        new AsyncProbeResultCache<>(
            "the blocked operations",
            List.of(),
            WAITS_TTL,
            () -> waitReports.blockedOperations(Optional.empty()),
            env);
  }

  private Cluster queryCluster() throws IOException {
    return slots.membership().isPresent()
        ? new Cluster(
            Optional.of(slots.membership().get().snapshot()),
            slots.membership().get().members().nodes())
        : new Cluster(Optional.empty(), List.of());
  }

  StatusPageModel collect() {
    long now = env.wallClock().millis();
    List<RunningArray> all = List.copyOf(arrays.all());
    dirtyMaps.keySet().retainAll(all);
    Health problems = health.current();
    Map<String, ArrayHolder> holders = health.holders().current();
    List<ArrayView> arrayViews = new ArrayList<>();
    slots
        .syncStates(all)
        .forEach((array, sync) ->
            arrayViews.add(
                describeArray(
                    array, sync, problems, holders.getOrDefault(array.name(), ArrayHolder.NONE))));
    List<AbsentArray> absent = absentArrays();
    Cluster clusterState = cluster.freshOrLatest();
    List<Peer> nodes = nodes(clusterState, now);
    return new StatusPageModel(
        slots.self(),
        slots.membership().map(ClusterMembership::cluster),
        problems,
        arrayViews,
        absent,
        health.pools(),
        traffic.withHistory(),
        health.fileSystems().stream()
            .map(usage -> new StatusPageModel.Mount(health.nodeOf(usage), usage))
            .toList(),
        nodes,
        health.versions().olderServices(BuildIdentity.current()).stream()
            .map(
                one -> new StatusPageModel.OlderService(one.host(), one.label(), one.versionText()))
            .toList(),
        iscsi.list(),
        health.iscsiPaths(),
        waits.freshOrLatest(),
        events.recentEvents().stream()
            .filter(event -> !event.event().equals(HIDDEN_EVENT))
            .limit(MAX_EVENTS)
            .map(event ->
                new StatusPageModel.RecentEvent(
                    event.time(), event.severity(), health.diskNames().shorten(event.sentence())))
            .toList());
  }

  private ArrayView describeArray(
      RunningArray array, Optional<SyncState> sync, Health problems, ArrayHolder holder) {
    ArrayDetail detail = ArrayStatusReportBuilder.detail(array, slots, sync, Optional.empty());
    ShortDiskNames names = health.diskNames();
    List<Window> windows = new ArrayList<>();
    array
        .mirror()
        .windows()
        .forEach((slot, ranges) -> windows.add(window(slots.nameOf(array, slot), ranges)));
    return new ArrayView(
        detail,
        requestRates.of(array.clientDevice()),
        copies(array, detail, names),
        detail.notices().stream().map(names::shorten).toList(),
        latestDirtyMaps(array),
        windows,
        health.outageState(array, problems).orElse(detail.state()),
        holder);
  }

  private List<Copy> copies(RunningArray array, ArrayDetail detail, ShortDiskNames names) {
    Stream<Copy> members =
        detail.members().stream()
            .map(disk ->
                new Copy(
                    nameOf(disk.path(), names),
                    disk.path(),
                    disk.cause()
                        .filter(MemberState.Faulty.REPLACED.cause()::equals)
                        .orElse(disk.state()),
                    disk.cause().map(names::shorten),
                    arrays.disk(disk.path()).map(requestRates::of).orElse(List.of())));
    Stream<Copy> missing =
        array.mirror().reAdd().unusedDisks().stream()
            .filter(
                disk -> !array.hasDisk(disk.disk()) && disk.cause() != DiskFailureCause.REPLACED)
            .map(disk ->
                new Copy(
                    nameOf(disk.disk(), names),
                    disk.disk(),
                    "missing",
                    Optional.of(disk.cause().description()),
                    List.of()));
    return Stream.concat(members, missing).toList();
  }

  private static String nameOf(String disk, ShortDiskNames names) {
    return names.find(disk).orElse(disk);
  }

  private List<DirtyChunkMap> latestDirtyMaps(RunningArray array) {
    var maps = dirtyMaps.computeIfAbsent(array, this::newDirtyMapLookup);
    maps.refresh();
    return maps.latest();
  }

  private AsyncProbeResultCache<List<DirtyChunkMap>> newDirtyMapLookup(RunningArray array) {
    return new AsyncProbeResultCache<>(
        "the bitmaps of " + array.name(),
        List.of(),
        MAPS_TTL,
        () -> DirtyChunkMap.of(array, slots.of(array), arrays),
        env);
  }

  /**
   * Merges a node's resync ranges into one window for display. The resync ranges of one node are
   * always close together.
   */
  private static Window window(String node, List<SectorRange> ranges) {
    return Window.of(
        node,
        new SectorRange(
            ranges.stream().mapToLong(SectorRange::start).min().orElseThrow(),
            ranges.stream().mapToLong(SectorRange::end).max().orElseThrow()));
  }

  private List<AbsentArray> absentArrays() {
    ShortDiskNames names = health.diskNames();
    return arrays.notRunningArrays().stream()
        .map(offline ->
            new AbsentArray(
                offline.array(), offline.cause().state(), names.shorten(offline.reason())))
        .sorted(Comparator.comparing(AbsentArray::name))
        .toList();
  }

  private List<Peer> nodes(Cluster clusterState, long now) {
    Map<Integer, ClusterSnapshot.Peer> silent = new HashMap<>();
    clusterState
        .snapshot()
        .ifPresent(snapshot ->
            snapshot.peers().stream()
                .filter(peer -> peer.isSilent() || peer.waiting().isPresent())
                .forEach(peer -> silent.put(peer.number(), peer)));
    return Stream.concat(
            clusterState.members().stream()
                .map(node -> peer(node, Optional.ofNullable(silent.get(node.number())), now)),
            health.offlineNodes().stream()
                .filter(offline ->
                    clusterState.members().stream()
                        .noneMatch(node -> node.number() == offline.number()))
                .map(StatusPageCollector::peer))
        .sorted(Comparator.comparingInt(Peer::number))
        .toList();
  }

  private static Peer peer(
      ClusterMembers.Member node, Optional<ClusterSnapshot.Peer> silent, long now) {
    return new Peer(
        node.name(),
        node.number(),
        silent.isPresent() ? "silent" : node.state(),
        silent.map(peer -> now - peer.silentMillis()),
        node.waiting());
  }

  private static Peer peer(OfflineNode offline) {
    return new Peer(
        offline.name(),
        offline.number(),
        offline.lost() ? "lost" : "left",
        Optional.of(offline.sinceMillis()).filter(millis -> millis > 0),
        Optional.empty());
  }
}
