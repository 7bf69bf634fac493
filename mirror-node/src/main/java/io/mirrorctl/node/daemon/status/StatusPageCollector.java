package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.arrays.ArrayAutoAssembler;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.status.StatusPageModel.Absent;
import io.mirrorctl.node.daemon.status.StatusPageModel.Peer;
import io.mirrorctl.node.daemon.status.StatusPageModel.Shown;
import io.mirrorctl.node.daemon.status.StatusPageModel.Window;
import io.mirrorctl.node.daemon.why.LockAndWaitReportCollector;
import java.io.IOException;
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
  private static final String SUPERBLOCKS = "superblocks-written";

  private static final long CLUSTER_MILLIS = 500;

  private static final long MAPS_MILLIS = 2_000;
  private static final long WAITS_MILLIS = 1_000;

  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;
  private final ArrayAutoAssembler scans;
  private final EventFeed events;
  private final Env env;
  private final RequestRateTracker requests;
  private final CachedLookup<Cluster> cluster;
  private final NodeHealthMonitor health;
  private final IscsiFrontEnd iscsi;
  private final CachedLookup<List<BlockedOperation>> waits;
  private final Map<RunningArray, CachedLookup<List<DirtyChunkMap>>> maps = new HashMap<>();

  /** The state of the cluster, as reported by this node's membership service. */
  private record Cluster(Optional<ClusterSnapshot> look, List<ClusterMembers.Member> members) {}

  StatusPageCollector(
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      ArrayAutoAssembler scans,
      IscsiFrontEnd iscsi,
      EventFeed events,
      LockAndWaitReportCollector insight,
      NodeHealthMonitor health,
      Env env) {
    this.slots = slots;
    this.arrays = arrays;
    this.scans = scans;
    this.events = events;
    this.env = env;
    this.requests = new RequestRateTracker(env);
    this.cluster =
        new CachedLookup<>(
            new Cluster(Optional.empty(), List.of()), this::queryCluster, CLUSTER_MILLIS, env);
    this.health = health;
    this.iscsi = iscsi;
    this.waits =
        new CachedLookup<>(List.of(), () -> insight.why(Optional.empty()), WAITS_MILLIS, env);
  }

  private Cluster queryCluster() throws IOException {
    return slots.membership().isPresent()
        ? new Cluster(
            Optional.of(slots.membership().get().snapshot()),
            slots.membership().get().members().nodes())
        : new Cluster(Optional.empty(), List.of());
  }

  StatusPageModel now() {
    long now = env.wallClock().millis();
    List<RunningArray> all = List.copyOf(arrays.all());
    maps.keySet().retainAll(all);
    Health problems = health.current();
    List<Shown> shown = new ArrayList<>();
    slots.syncs(all).forEach((array, sync) -> shown.add(shown(array, sync, problems)));
    List<Absent> absent = absent();
    Cluster there = cluster.get();
    List<Peer> nodes = nodes(there, now);
    return new StatusPageModel(
        slots.self(),
        slots.membership().map(ClusterMembership::cluster),
        problems,
        shown,
        absent,
        nodes,
        iscsi.list(),
        health.iscsiPaths(),
        waits.get(),
        events.last().stream()
            .filter(event -> !event.event().equals(SUPERBLOCKS))
            .limit(MAX_EVENTS)
            .map(event ->
                new StatusPageModel.RecentEvent(event.time(), event.severity(), event.sentence()))
            .toList());
  }

  private Shown shown(RunningArray array, Optional<SyncState> sync, Health problems) {
    ArrayDetail detail = ArrayStatusReportBuilder.detail(array, slots, sync, Optional.empty());
    List<Window> windows = new ArrayList<>();
    array
        .mirror()
        .windows()
        .forEach((slot, ranges) -> windows.add(window(slots.nameOf(array, slot), ranges)));
    return new Shown(
        detail,
        requests.of(array.clients()),
        detail.members().stream()
            .map(disk -> arrays.disk(disk.path()).map(requests::of).orElse(List.of()))
            .toList(),
        maps.computeIfAbsent(array, this::maps).latest(),
        windows,
        health.outage(array, problems).orElse(detail.state()));
  }

  private CachedLookup<List<DirtyChunkMap>> maps(RunningArray array) {
    return new CachedLookup<>(
        List.of(), () -> DirtyChunkMap.of(array, slots.of(array), arrays), MAPS_MILLIS, env);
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

  private List<Absent> absent() {
    return scans.absent().stream()
        .map(gone -> new Absent(gone.array(), gone.cause().state(), gone.reason()))
        .sorted(Comparator.comparing(Absent::name))
        .toList();
  }

  private List<Peer> nodes(Cluster there, long now) {
    Map<Integer, ClusterSnapshot.Peer> silent = new HashMap<>();
    there
        .look()
        .ifPresent(look ->
            look.peers().stream()
                .filter(peer -> peer.isSilent() || peer.waiting().isPresent())
                .forEach(peer -> silent.put(peer.number(), peer)));
    return Stream.concat(
            there.members().stream()
                .map(node -> peer(node, Optional.ofNullable(silent.get(node.number())), now)),
            health.awayNodes().stream()
                .filter(gone ->
                    there.members().stream().noneMatch(node -> node.number() == gone.number()))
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

  private static Peer peer(OfflineNode gone) {
    return new Peer(
        gone.name(),
        gone.number(),
        gone.lost() ? "lost" : "left",
        Optional.of(gone.sinceMillis()).filter(millis -> millis > 0),
        Optional.empty());
  }
}
