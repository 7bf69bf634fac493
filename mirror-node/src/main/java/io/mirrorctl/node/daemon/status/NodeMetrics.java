package io.mirrorctl.node.daemon.status;

import com.google.common.collect.ObjectArrays;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.arrays.ArrayAutoAssembler;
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
          "waiting");

  private static final List<String> MEMBER_STATES =
      List.of("in-sync", "recovering", "replacing", "spare", "faulty");

  private final RunningArrayRegistry arrays;
  private final ArrayAutoAssembler scans;
  private final SlotOwnerLookup slots;

  private final IscsiFrontEnd iscsi;
  private final NodeHealthMonitor health;

  NodeMetrics(
      RunningArrayRegistry arrays,
      ArrayAutoAssembler scans,
      SlotOwnerLookup slots,
      IscsiFrontEnd iscsi,
      NodeHealthMonitor health) {
    this.arrays = arrays;
    this.scans = scans;
    this.slots = slots;

    this.iscsi = iscsi;
    this.health = health;
  }

  MetricSnapshots collect(boolean ready) {
    var families = new MetricSampleCollector();
    families.add(Metric.READY, ready ? 1 : 0);
    Health now = health.current();
    addHealth(now.local(), families);
    slots
        .syncs(arrays.all())
        .forEach((array, sync) -> {
          addState(
              array.name(),
              health
                  .outage(array, now)
                  .orElseGet(() -> ArrayStatusReportBuilder.state(array.status(), sync)),
              families);
          addArray(array, families);
        });
    scans.absent().forEach(gone -> addState(gone.array(), gone.cause().state(), families));
    slots.membership().ifPresent(in -> addCluster(in, families));
    Map<String, TargetTraffic> traffic = iscsi.traffic();
    for (TargetStatus target : iscsi.list()) {
      addTarget(target, traffic.getOrDefault(target.iqn(), TargetTraffic.NONE), families);
    }
    return families.all();
  }

  static void addHealth(Health health, MetricSampleCollector to) {
    to.add(
        Metric.HEALTH_STATUS,
        switch (health.severity()) {
          case DEBUG, INFO -> 0;
          case WARNING -> 1;
          case CRITICAL -> 2;
        });
    health
        .problems()
        .forEach(problem ->
            to.add(
                Metric.PROBLEM,
                1,
                problem.code(),
                problem.severity().toString(),
                problem.array(),
                problem.subject()));
  }

  private static void addTarget(TargetStatus target, TargetTraffic done, MetricSampleCollector to) {
    to.add(Metric.ISCSI_LUNS, target.luns().size(), target.iqn());
    to.add(Metric.ISCSI_HEADS, target.heads().size(), target.iqn());
    to.add(Metric.ISCSI_SESSIONS, target.sessions().size(), target.iqn());
    to.add(Metric.ISCSI_COMMANDS, done.commands(), target.iqn());
    to.add(Metric.ISCSI_READ_BYTES, done.readBytes(), target.iqn());
    to.add(Metric.ISCSI_WRITTEN_BYTES, done.writtenBytes(), target.iqn());
  }

  private static void addState(String array, String state, MetricSampleCollector to) {
    for (String one : STATES) {
      to.add(Metric.ARRAY_STATE, one.equals(state) ? 1 : 0, array, one);
    }
  }

  private void addArray(RunningArray array, MetricSampleCollector to) {
    ArrayStatus status = array.status();
    String name = array.name();
    to.add(Metric.ARRAY_DEGRADED, status.degraded() ? 1 : 0, name);
    to.add(Metric.ARRAY_SIZE, status.sizeSectors() * SectorRange.SECTOR_BYTES, name);
    to.add(Metric.ARRAY_MEMBERS_WANTED, status.raidDisks(), name);
    to.add(Metric.ARRAY_MEMBERS_AT_RISK, array.risks().byDisk().size(), name);
    to.add(Metric.ARRAY_DIRTY_CHUNKS, status.dirtyChunks(), name);
    to.add(Metric.ARRAY_NEEDED_CHUNKS, status.neededChunks(), name);
    to.add(Metric.ARRAY_BITMAP_WRITES, array.mirror().bitmapWrites(), name);
    addMembers(name, status, to);
    addSync(array, status, to);
    array.mirror().checksums().status().ifPresent(on -> addChecksums(name, on, status, to));
    addRequests(Metric.ARRAY_REQUESTS, array.clients(), to, name);
  }

  private static void addChecksums(
      String array, Checksums.Status checksums, ArrayStatus status, MetricSampleCollector to) {
    to.add(Metric.ARRAY_CHECKSUMS_COVERED, checksums.coveredBytes(), array);
    to.add(Metric.ARRAY_UNRESOLVED_BLOCKS, checksums.unresolvedBlocks(), array);
    for (ArrayStatus.MemberStatus member : status.members()) {
      long wrong = checksums.wrongBlocks().getOrDefault(member.disk(), 0L);
      to.add(Metric.DISK_WRONG_BLOCKS, wrong, array, member.disk());
    }
  }

  private void addMembers(String array, ArrayStatus status, MetricSampleCollector to) {
    Map<String, Integer> counts = new TreeMap<>();
    MEMBER_STATES.forEach(state -> counts.put(state, 0));
    for (ArrayStatus.MemberStatus member : status.members()) {
      counts.merge(member.state().word(), 1, Integer::sum);
      to.add(Metric.DISK_READ_ERRORS, member.readErrors(), array, member.disk());
      arrays
          .disk(member.disk())
          .ifPresent(disk -> addRequests(Metric.DISK_REQUESTS, disk, to, array, member.disk()));
    }
    counts.forEach((state, count) -> to.add(Metric.ARRAY_MEMBERS, count, array, state));
  }

  /**
   * Adds the request metrics of a device.
   *
   * @param labels the values of the metrics' labels
   */
  static void addRequests(
      Metric.RequestMetrics metrics,
      MeteredDevice device,
      MetricSampleCollector to,
      String... labels) {
    MeteredDevice.Counts counts = device.counts();
    to.add(metrics.reads, counts.reads(), labels);
    to.add(metrics.readBytes, counts.readBytes(), labels);
    to.add(metrics.writes, counts.writes(), labels);
    to.add(metrics.writtenBytes, counts.writtenBytes(), labels);
    to.add(metrics.flushes, counts.flushes(), labels);
    to.add(metrics.failures, counts.failures(), labels);
    device
        .latencies()
        .forEach(
            (kind, times) -> to.add(metrics.duration, times, ObjectArrays.concat(labels, kind)));
    Optional<InFlightRequests.Oldest> oldest = device.inFlight().oldest();
    to.add(metrics.inFlight, oldest.map(InFlightRequests.Oldest::requests).orElse(0L), labels);
    to.add(
        metrics.oldest,
        oldest.map(InFlightRequests.Oldest::atLeastMillis).orElse(0L) / 1000.0,
        labels);
  }

  private static void addSync(RunningArray array, ArrayStatus status, MetricSampleCollector to) {
    ArrayStatusReportBuilder.sync(status, array.sync())
        .ifPresent(sync -> {
          String[] labels = {array.name(), sync.action()};
          to.add(Metric.ARRAY_SYNC_PROGRESS, sync.percent() / 100, labels);
          to.add(Metric.ARRAY_SYNC_SPEED, sync.bytesPerSecond(), labels);
          to.add(Metric.ARRAY_SYNC_PAUSED, sync.paused() ? 1 : 0, labels);
        });
  }

  private void addCluster(ClusterMembership membership, MetricSampleCollector to) {
    Optional<ClusterSnapshot> look = health.cluster();
    String cluster = membership.cluster();
    to.add(Metric.CLUSTER_JOINED, look.flatMap(ClusterSnapshot::view).isPresent() ? 1 : 0, cluster);
    to.add(
        Metric.CLUSTER_LEASE_REMAINING,
        look.flatMap(ClusterSnapshot::lease).map(ClusterSnapshot.LeaseStatus::leftMillis).orElse(0L)
            / 1000.0,
        cluster);
    to.add(Metric.CLUSTER_HEADS_WITHOUT_ADDRESS, iscsi.headsWithoutAddress().size(), cluster);
    look.flatMap(ClusterSnapshot::view).ifPresent(view -> addView(view, cluster, to));
  }

  private void addView(ClusterSnapshot.View view, String cluster, MetricSampleCollector to) {
    to.add(Metric.CLUSTER_EPOCH, view.epoch(), cluster);
    view.nodes().forEach((state, count) -> to.add(Metric.CLUSTER_NODES, count, cluster, state));
    view.names().forEach(name -> to.add(Metric.CLUSTER_NODE_UP, 1, cluster, name));
    health.awayNodes().stream()
        .filter(OfflineNode::lost)
        .filter(node -> !view.names().contains(node.name()))
        .forEach(node -> to.add(Metric.CLUSTER_NODE_UP, 0, cluster, node.name()));
    ClusterMembers.ZooKeeperUse use = view.zookeeper();
    Map.of(
            "commit", use.commits() - use.renewals(),
            "renewal", use.renewals(),
            "read", use.reads(),
            "change", use.changes())
        .forEach((kind, count) -> to.add(Metric.ZOOKEEPER_OPERATIONS, count, kind));
  }
}
