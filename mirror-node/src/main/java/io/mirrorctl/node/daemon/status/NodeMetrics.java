package io.mirrorctl.node.daemon.status;

import com.google.common.collect.ObjectArrays;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.PoolOverview.UnusedFile;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import io.mirrorctl.node.targets.TargetStatus;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.time.InstantSource;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The collector of a node's metrics.
 *
 * <p>Threading: thread-safe.
 */
final class NodeMetrics {

  private static final List<String> STATES =
      List.of(
          "clean",
          "active",
          "resyncing",
          "degraded",
          "recovering",
          "failed",
          "halted",
          "path-lost",
          "waiting",
          "incomplete",
          "demoted");

  private static final List<String> MEMBER_STATES =
      List.of("in-sync", "recovering", "replacing", "spare", "faulty");

  private final RunningArrayRegistry arrays;
  private final SlotOwnerLookup slots;

  private final IscsiFrontEnd iscsi;
  private final NodeHealthMonitor health;
  private final InstantSource clock;

  NodeMetrics(
      RunningArrayRegistry arrays,
      SlotOwnerLookup slots,
      IscsiFrontEnd iscsi,
      NodeHealthMonitor health,
      InstantSource clock) {
    this.arrays = arrays;
    this.slots = slots;

    this.iscsi = iscsi;
    this.health = health;
    this.clock = clock;
  }

  MetricSnapshots collect(boolean ready) {
    var families = new MetricSampleCollector();
    families.add(Metric.READY, ready ? 1 : 0);
    addBuild(families);
    Health current = health.current();
    addHealth(current.local(), families);
    slots
        .syncStates(arrays.all())
        .forEach((array, sync) -> {
          addState(
              array.name(),
              health
                  .outageState(array, current)
                  .orElseGet(() -> ArrayStatusReportBuilder.state(array, array.status(), sync)),
              families);
          addArray(array, families);
        });
    arrays
        .notRunningArrays()
        .forEach(notRunning -> addState(notRunning.array(), notRunning.cause().state(), families));
    health.holders().current().forEach((array, holder) -> addHolder(array, holder, families));
    health.fileSystems().forEach(usage -> addFileSystem(usage, families));
    slots.membership().ifPresent(membership -> addCluster(membership, families));
    PoolOverview storage = health.pools();
    addPools(storage, families);
    addSnapshots(storage, families);
    for (ReplicaStatus replica : storage.replicas()) {
      replica
          .ageAt(clock.instant())
          .ifPresent(age ->
              families.add(Metric.REPLICA_AGE, age.toSeconds(), replica.volume(), replica.role()));
    }
    Map<String, TargetTraffic> traffic = iscsi.traffic();
    for (TargetStatus target : iscsi.list()) {
      addTarget(target, traffic.getOrDefault(target.iqn(), TargetTraffic.NONE), families);
    }
    return families.build();
  }

  static void addBuild(MetricSampleCollector samples) {
    BuildIdentity build = BuildIdentity.current();
    samples.add(Metric.BUILD_INFO, 1, build.version().orElse(build.text()), build.text());
  }

  static void addHealth(Health health, MetricSampleCollector samples) {
    samples.add(
        Metric.HEALTH_STATUS,
        switch (health.severity()) {
          case DEBUG, INFO -> 0;
          case WARNING -> 1;
          case CRITICAL -> 2;
        });
    health
        .problems()
        .forEach(problem ->
            samples.add(
                Metric.PROBLEM,
                1,
                problem.code(),
                problem.severity().toString(),
                problem.array(),
                problem.subject()));
  }

  static void addPools(PoolOverview overview, MetricSampleCollector samples) {
    for (PoolOverview.Pool pool : overview.pools()) {
      String name = pool.name();
      samples.add(Metric.POOL_AVAILABLE, pool.fault().isEmpty() ? 1 : 0, name);
      samples.add(Metric.POOL_VOLUMES, overview.volumesIn(pool).size(), name);
      samples.add(Metric.POOL_SNAPSHOTS, overview.snapshotsIn(pool).size(), name);
      pool.space()
          .ifPresent(space -> {
            samples.add(Metric.POOL_SIZE, space.capacityBytes(), name);
            samples.add(Metric.POOL_USED, space.usedBytes(), name);
            samples.add(Metric.POOL_PROMISED, space.promisedBytes(), name);
            samples.add(Metric.POOL_PROMISE_LIMIT, space.promiseLimitBytes(), name);
          });
      for (String state : List.of(UnusedFile.UNCLAIMED, UnusedFile.KEPT, UnusedFile.TRASH)) {
        long files =
            overview.files().stream()
                .filter(file -> file.pool().equals(name) && file.state().equals(state))
                .count();
        samples.add(Metric.POOL_UNUSED_FILES, files, name, state);
      }
    }
  }

  /** The names of snapshots are not labels, because each of them would start a new series. */
  private static void addSnapshots(PoolOverview overview, MetricSampleCollector samples) {
    for (String volume :
        overview.snapshots().stream().map(SnapshotDetail::volume).distinct().sorted().toList()) {
      List<SnapshotDetail> own = overview.snapshotsOf(volume);
      for (String state : SnapshotDetail.STATES) {
        long count = own.stream().filter(one -> one.state().equals(state)).count();
        samples.add(Metric.SNAPSHOT_COUNT, count, volume, state);
      }
      own.stream()
          .filter(one -> one.state().equals(SnapshotDetail.READY))
          .mapToLong(one -> one.time().getEpochSecond())
          .max()
          .ifPresent(time -> samples.add(Metric.SNAPSHOT_NEWEST, time, volume));
    }
  }

  private static void addFileSystem(FileSystemUsage usage, MetricSampleCollector samples) {
    String[] labels = {usage.array(), usage.host(), usage.directory()};
    samples.add(Metric.FILESYSTEM_SIZE, usage.bytes().total(), labels);
    samples.add(Metric.FILESYSTEM_USED, usage.bytes().used(), labels);
    samples.add(Metric.FILESYSTEM_AVAILABLE, usage.bytes().available(), labels);
    samples.add(Metric.FILESYSTEM_INODES, usage.inodes().total(), labels);
    samples.add(Metric.FILESYSTEM_USED_INODES, usage.inodes().used(), labels);
    samples.add(Metric.FILESYSTEM_STALE, usage.stale() ? 1 : 0, labels);
  }

  private static void addHolder(String array, ArrayHolder holder, MetricSampleCollector samples) {
    holder.allHosts().forEach(host -> samples.add(Metric.ARRAY_ATTACHED, 1, array, host));
    if (holder.failover().isEmpty()) {
      return;
    }
    ArrayHolder.Failover failover = holder.failover().get();
    samples.add(Metric.FAILOVER_RUNNING, failover.servicesRun() ? 1 : 0, array);
    samples.add(Metric.FAILOVER_PAUSED, failover.paused() ? 1 : 0, array);
    failover.standbys().forEach(host -> samples.add(Metric.FAILOVER_STANDBY, 1, array, host));
    failover.unavailable().forEach(host -> samples.add(Metric.FAILOVER_STANDBY, 0, array, host));
    failover
        .lastMove()
        .ifPresent(move ->
            samples.add(
                Metric.FAILOVER_LAST_MOVE,
                move.time().getEpochSecond(),
                array,
                move.from(),
                move.to(),
                move.cause()));
  }

  private static void addTarget(
      TargetStatus target, TargetTraffic traffic, MetricSampleCollector samples) {
    samples.add(Metric.ISCSI_LUNS, target.luns().size(), target.iqn());
    samples.add(Metric.ISCSI_HEADS, target.heads().size(), target.iqn());
    samples.add(Metric.ISCSI_SESSIONS, target.sessions().size(), target.iqn());
    samples.add(Metric.ISCSI_COMMANDS, traffic.commands(), target.iqn());
    samples.add(Metric.ISCSI_READ_BYTES, traffic.readBytes(), target.iqn());
    samples.add(Metric.ISCSI_WRITTEN_BYTES, traffic.writtenBytes(), target.iqn());
  }

  private static void addState(String array, String state, MetricSampleCollector samples) {
    for (String one : STATES) {
      samples.add(Metric.ARRAY_STATE, one.equals(state) ? 1 : 0, array, one);
    }
  }

  private void addArray(RunningArray array, MetricSampleCollector samples) {
    ArrayStatus status = array.status();
    String name = array.name();
    samples.add(Metric.ARRAY_DEGRADED, status.degraded() ? 1 : 0, name);
    samples.add(Metric.ARRAY_SIZE, status.sizeSectors() * SectorRange.SECTOR_BYTES, name);
    samples.add(Metric.ARRAY_MEMBERS_WANTED, status.raidDisks(), name);
    samples.add(Metric.ARRAY_MEMBERS_AT_RISK, array.risks().messagesByDisk().size(), name);
    samples.add(Metric.ARRAY_DIRTY_CHUNKS, status.dirtyChunks(), name);
    samples.add(Metric.ARRAY_NEEDED_CHUNKS, status.neededChunks(), name);
    samples.add(Metric.ARRAY_BITMAP_WRITES, array.mirror().bitmapWrites(), name);
    addMembers(name, status, samples);
    addSync(array, status, samples);
    array
        .mirror()
        .checksums()
        .status()
        .ifPresent(checksums -> addChecksums(name, checksums, status, samples));
    addRequests(Metric.ARRAY_REQUESTS, array.clientDevice(), samples, name);
  }

  private static void addChecksums(
      String array, Checksums.Status checksums, ArrayStatus status, MetricSampleCollector samples) {
    samples.add(Metric.ARRAY_CHECKSUMS_COVERED, checksums.coveredBytes(), array);
    samples.add(Metric.ARRAY_UNRESOLVED_BLOCKS, checksums.unresolvedBlocks(), array);
    for (ArrayStatus.MemberStatus member : status.members()) {
      long wrong = checksums.wrongBlocks().getOrDefault(member.disk(), 0L);
      samples.add(Metric.DISK_WRONG_BLOCKS, wrong, array, member.disk());
    }
  }

  private void addMembers(String array, ArrayStatus status, MetricSampleCollector samples) {
    Map<String, Integer> counts = new TreeMap<>();
    MEMBER_STATES.forEach(state -> counts.put(state, 0));
    ShortDiskNames names = health.diskNames();
    for (ArrayStatus.MemberStatus member : status.members()) {
      counts.merge(member.state().word(), 1, Integer::sum);
      String name = names.find(member.disk()).orElse(member.disk());
      samples.add(Metric.DISK_NAME, 1, array, member.disk(), name);
      samples.add(Metric.DISK_READ_ERRORS, member.readErrors(), array, member.disk());
      arrays
          .disk(member.disk())
          .ifPresent(
              disk -> addRequests(Metric.DISK_REQUESTS, disk, samples, array, member.disk()));
    }
    counts.forEach((state, count) -> samples.add(Metric.ARRAY_MEMBERS, count, array, state));
  }

  /**
   * Adds the request metrics of a device.
   *
   * @param labels the values of the metrics' labels
   */
  static void addRequests(
      Metric.RequestMetrics metrics,
      MeteredDevice device,
      MetricSampleCollector samples,
      String... labels) {
    MeteredDevice.Counts counts = device.counts();
    samples.add(metrics.reads, counts.reads(), labels);
    samples.add(metrics.readBytes, counts.readBytes(), labels);
    samples.add(metrics.writes, counts.writes(), labels);
    samples.add(metrics.writtenBytes, counts.writtenBytes(), labels);
    samples.add(metrics.flushes, counts.flushes(), labels);
    samples.add(metrics.failures, counts.failures(), labels);
    device
        .latencies()
        .forEach((kind, times) ->
            samples.add(metrics.duration, times, ObjectArrays.concat(labels, kind)));
    Optional<InFlightRequests.Summary> oldest = device.inFlight().oldest();
    samples.add(
        metrics.inFlight, oldest.map(InFlightRequests.Summary::requests).orElse(0L), labels);
    samples.add(
        metrics.oldest,
        oldest.map(InFlightRequests.Summary::minAgeMillis).orElse(0L) / 1000.0,
        labels);
  }

  private static void addSync(
      RunningArray array, ArrayStatus status, MetricSampleCollector samples) {
    ArrayStatusReportBuilder.sync(status, array.sync())
        .ifPresent(sync -> {
          String[] labels = {array.name(), sync.action()};
          samples.add(Metric.ARRAY_SYNC_PROGRESS, sync.percent() / 100, labels);
          samples.add(Metric.ARRAY_SYNC_SPEED, sync.bytesPerSecond(), labels);
          samples.add(Metric.ARRAY_SYNC_PAUSED, sync.paused() ? 1 : 0, labels);
        });
  }

  private void addCluster(ClusterMembership membership, MetricSampleCollector samples) {
    Optional<ClusterSnapshot> snapshot = health.cluster();
    String cluster = membership.cluster();
    samples.add(
        Metric.CLUSTER_JOINED,
        snapshot.flatMap(ClusterSnapshot::view).isPresent() ? 1 : 0,
        cluster);
    samples.add(
        Metric.CLUSTER_LEASE_REMAINING,
        snapshot
                .flatMap(ClusterSnapshot::lease)
                .map(ClusterSnapshot.LeaseStatus::leftMillis)
                .orElse(0L)
            / 1000.0,
        cluster);
    samples.add(Metric.CLUSTER_HEADS_WITHOUT_ADDRESS, iscsi.headsWithoutAddress().size(), cluster);
    snapshot.flatMap(ClusterSnapshot::view).ifPresent(view -> addView(view, cluster, samples));
  }

  private void addView(ClusterSnapshot.View view, String cluster, MetricSampleCollector samples) {
    samples.add(Metric.CLUSTER_EPOCH, view.epoch(), cluster);
    view.nodes()
        .forEach((state, count) -> samples.add(Metric.CLUSTER_NODES, count, cluster, state));
    view.names().forEach(name -> samples.add(Metric.CLUSTER_NODE_UP, 1, cluster, name));
    health.offlineNodes().stream()
        .filter(OfflineNode::lost)
        .filter(node -> !view.names().contains(node.name()))
        .forEach(node -> samples.add(Metric.CLUSTER_NODE_UP, 0, cluster, node.name()));
    ClusterMembers.ZooKeeperUse use = view.zookeeper();
    Map.of(
            "commit", use.commits() - use.renewals(),
            "renewal", use.renewals(),
            "read", use.reads(),
            "change", use.changes())
        .forEach((kind, count) -> samples.add(Metric.ZOOKEEPER_OPERATIONS, count, kind));
  }
}
