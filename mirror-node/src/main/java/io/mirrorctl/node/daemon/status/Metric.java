package io.mirrorctl.node.daemon.status;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ObjectArrays;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import io.prometheus.metrics.model.snapshots.Labels;

/**
 * A metric that a node or a disk server exposes at {@code /metrics}. Dashboards and alerts rely on
 * the names, types and labels, so new metrics can be added but existing ones must never change.
 *
 * <p>Threading: immutable.
 */
public final class Metric {
  /** The Prometheus type of a metric. */
  public enum Type {
    /** A value that can increase and decrease. */
    GAUGE,
    /** A value that only increases, except when it is reset to 0. */
    COUNTER,
    /** A distribution of request durations in seconds. */
    HISTOGRAM
  }

  /**
   * The builder for {@link #ALL}. Every metric is added to this builder on creation, so the list is
   * always complete.
   */
  private static final ImmutableList.Builder<Metric> REGISTERED = ImmutableList.builder();

  static final Metric READY = gauge("ready", "1 while /ready returns 200, else 0.");

  static final Metric BUILD_INFO =
      gauge(
          "build_info",
          "Always 1. The labels give the version of this process, and its build with the commit.",
          "version",
          "build");

  static final Metric HEALTH_STATUS =
      gauge(
          "health_status",
          "The most severe problem that this process observes: 0 for none, 1 for a warning, 2 for a critical problem.");
  static final Metric PROBLEM =
      gauge(
          "problem",
          "1 for each problem that this process observes. The series ends with the problem.",
          "code",
          "severity",
          "array",
          "subject");

  static final Metric ARRAY_STATE =
      gauge(
          "array_state",
          "1 for the state that the status command shows, 0 for each other state.",
          "array",
          "state");
  static final Metric ARRAY_DEGRADED =
      gauge(
          "array_degraded",
          "1 if the array has fewer in-sync members than it should, else 0.",
          "array");
  static final Metric ARRAY_SIZE = gauge("array_size_bytes", "Size of the array.", "array");
  static final Metric ARRAY_MEMBERS_WANTED =
      gauge("array_members_wanted", "Number of members that the array should have.", "array");
  static final Metric ARRAY_MEMBERS_AT_RISK =
      gauge(
          "array_members_at_risk",
          "Disks that would not survive a restart, such as deleted files.",
          "array");
  static final Metric ARRAY_MEMBERS =
      gauge(
          "array_members",
          "Disks by state: in-sync, recovering, replacing, spare, faulty.",
          "array",
          "state");
  static final Metric ARRAY_DIRTY_CHUNKS =
      gauge("array_dirty_chunks", "Dirty chunks in this node's slot of the bitmap.", "array");
  static final Metric ARRAY_NEEDED_CHUNKS =
      gauge(
          "array_needed_chunks",
          "Chunks in which members may differ and that need a resync.",
          "array");
  static final Metric ARRAY_BITMAP_WRITES =
      counter(
          "array_bitmap_writes",
          "Pages of the bitmap written since the array was assembled, each to all disks.",
          "array");
  static final Metric ARRAY_SYNC_PROGRESS =
      gauge(
          "array_sync_progress_ratio",
          "Progress of the rebuild, resync or check, 0 to 1. Absent while none is running.",
          "array",
          "action");
  static final Metric ARRAY_SYNC_SPEED =
      gauge(
          "array_sync_speed_bytes_per_second",
          "Speed of the rebuild, resync or check. Absent while none is running.",
          "array",
          "action");
  static final Metric ARRAY_SYNC_PAUSED =
      gauge(
          "array_sync_paused",
          "1 if the rebuild, resync or check is paused, else 0. Absent while there is nothing to do.",
          "array",
          "action");
  static final Metric ARRAY_CHECKSUMS_COVERED =
      gauge(
          "array_checksums_covered_bytes",
          "How much of the array has checksums. Absent if they are off.",
          "array");
  static final Metric ARRAY_UNRESOLVED_BLOCKS =
      counter(
          "array_unresolved_blocks",
          "How often a block of 4096 bytes matched its checksum on no disk. Absent without checksums.",
          "array");
  static final Metric ARRAY_ATTACHED =
      gauge(
          "array_attached",
          "1 for each host that has the array attached. Absent if none has.",
          "array",
          "host");
  static final Metric FAILOVER_RUNNING =
      gauge(
          "failover_running",
          "1 if a host runs the services of the array, else 0. Absent without failover.",
          "array");
  static final Metric FAILOVER_PAUSED =
      gauge(
          "failover_paused", "1 if failover is paused, else 0. Absent without failover.", "array");
  static final Metric FAILOVER_STANDBY =
      gauge(
          "failover_standby",
          "For each enrolled host except the holder, 1 if it could take over now, else 0.",
          "array",
          "host");
  static final Metric FAILOVER_LAST_MOVE =
      gauge(
          "failover_last_move_timestamp_seconds",
          "When the array last changed its holder. The cause is silence, request, failure, no-access or stop.",
          "array",
          "from",
          "to",
          "cause");
  static final RequestMetrics ARRAY_REQUESTS =
      new RequestMetrics("array", "by clients (NBD, iSCSI)", "array");

  static final Metric DISK_NAME =
      gauge(
          "disk_name",
          "1 for each disk, with the name that commands accept for it, such as h1:sdb.",
          "array",
          "disk",
          "name");
  static final Metric DISK_READ_ERRORS =
      counter(
          "disk_read_errors",
          "Sectors that could not be read since the disk joined the running array.",
          "array",
          "disk");
  static final Metric DISK_WRONG_BLOCKS =
      counter(
          "disk_wrong_blocks",
          "Blocks of 4096 bytes that did not match their checksums while another disk did. Absent"
              + " without checksums.",
          "array",
          "disk");
  static final RequestMetrics DISK_REQUESTS =
      new RequestMetrics("disk", "on the disk (including metadata and sync I/O)", "array", "disk");

  static final Metric CLUSTER_JOINED =
      gauge("cluster_joined", "1 if the node is in its cluster, else 0.", "cluster");
  static final Metric CLUSTER_LEASE_REMAINING =
      gauge(
          "cluster_lease_remaining_seconds",
          "Time until the node's lease expires, which pauses I/O to shared arrays."
              + " 0 if it has expired.",
          "cluster");
  static final Metric CLUSTER_EPOCH =
      gauge("cluster_epoch", "Number of the cluster's current view.", "cluster");
  static final Metric CLUSTER_NODES =
      gauge("cluster_nodes", "Nodes of the cluster by state.", "cluster", "state");
  static final Metric CLUSTER_HEADS_WITHOUT_ADDRESS =
      gauge(
          "cluster_heads_without_address",
          "Nodes that serve iSCSI targets with others, but have no address of their own. Above 0,"
              + " hosts may find only one path.",
          "cluster");
  static final Metric CLUSTER_NODE_UP =
      gauge(
          "cluster_node_up",
          "1 for a node in the cluster. 0 for one that died, until it rejoins or is ejected. Absent for"
              + " one that left.",
          "cluster",
          "node");

  static final Metric FILESYSTEM_SIZE =
      gauge(
          "filesystem_size_bytes",
          "Size of a mounted file system on an attached array.",
          "array",
          "host",
          "directory");
  static final Metric FILESYSTEM_USED =
      gauge(
          "filesystem_used_bytes", "Used space of the file system.", "array", "host", "directory");
  static final Metric FILESYSTEM_AVAILABLE =
      gauge(
          "filesystem_available_bytes",
          "Free space of the file system, without the reserve for root.",
          "array",
          "host",
          "directory");
  static final Metric FILESYSTEM_INODES =
      gauge(
          "filesystem_inodes",
          "Inodes of the file system, or 0 if it has no limit.",
          "array",
          "host",
          "directory");
  static final Metric FILESYSTEM_USED_INODES =
      gauge(
          "filesystem_used_inodes",
          "Used inodes of the file system.",
          "array",
          "host",
          "directory");
  static final Metric FILESYSTEM_STALE =
      gauge(
          "filesystem_stale",
          "1 if the file system cannot be measured now, so that its other metrics are old, else 0.",
          "array",
          "host",
          "directory");

  static final Metric POOL_AVAILABLE =
      gauge("pool_available", "1 if this node can use the pool, else 0.", "pool");
  static final Metric POOL_VOLUMES =
      gauge("pool_volumes", "Volumes that have a member in the pool.", "pool");
  static final Metric POOL_SIZE =
      gauge("pool_size_bytes", "Size of the pool. Absent while the pool is unavailable.", "pool");
  static final Metric POOL_USED =
      gauge("pool_used_bytes", "Space that members and all other files occupy.", "pool");
  static final Metric POOL_PROMISED =
      gauge("pool_promised_bytes", "Total size of the pool's sparse member files.", "pool");
  static final Metric POOL_PROMISE_LIMIT =
      gauge(
          "pool_promise_limit_bytes",
          "Largest total size of member files that the pool accepts.",
          "pool");
  static final Metric POOL_UNUSED_FILES =
      gauge(
          "pool_unused_files",
          "Member files that no volume uses, by state: unclaimed, kept, trash.",
          "pool",
          "state");
  static final Metric POOL_SNAPSHOTS =
      gauge("pool_snapshots", "Finished snapshots that have a copy in the pool.", "pool");
  static final Metric SNAPSHOT_COUNT =
      gauge(
          "snapshot_count",
          "Snapshots of a present or deleted volume, by state: creating, ready, unavailable, lost, deleting.",
          "array",
          "state");
  static final Metric REPLICA_AGE =
      gauge(
          "replica_age_seconds",
          "Age of the data in the last complete transfer, by this site's role: source, replica.",
          "array",
          "role");
  static final Metric SNAPSHOT_NEWEST =
      gauge(
          "snapshot_newest_timestamp_seconds",
          "Time of the volume's newest ready snapshot.",
          "array");

  static final Metric ISCSI_LUNS = gauge("iscsi_luns", "LUNs of the target.", "target");
  static final Metric ISCSI_HEADS =
      gauge("iscsi_heads", "Nodes that serve the target now.", "target");
  static final Metric ISCSI_SESSIONS = gauge("iscsi_sessions", "Sessions of initiators.", "target");
  static final Metric ISCSI_COMMANDS =
      counter("iscsi_commands", "SCSI commands from initiators.", "target");
  static final Metric ISCSI_READ_BYTES =
      counter("iscsi_read_bytes", "Data sent to initiators.", "target");
  static final Metric ISCSI_WRITTEN_BYTES =
      counter("iscsi_written_bytes", "Data received from initiators.", "target");

  static final Metric ZOOKEEPER_OPERATIONS =
      counter(
          "zookeeper_operations",
          "Operations since the node's session with ZooKeeper began: commit (without renewals),"
              + " renewal (of the lease), read, change (that ZooKeeper reported).",
          "kind");

  static final Metric SERVED_DISK_CONNECTIONS =
      gauge(
          "served_disk_connections",
          "NBD connections, including those that are being set up.",
          "disk");
  static final Metric SERVED_DISK_AT_RISK =
      gauge(
          "served_disk_at_risk",
          "1 if the disk would not survive a restart of its server, else 0.",
          "disk");
  static final RequestMetrics SERVED_DISK_REQUESTS =
      new RequestMetrics("served_disk", "by clients", "disk");

  /** All metrics. */
  public static final ImmutableList<Metric> ALL = REGISTERED.build();

  private final Type type;
  private final String name;
  private final String help;
  private final ImmutableList<String> labels;

  private Metric(Type type, String name, String help, String... labels) {
    this.type = type;
    this.name = "mirrorctl_" + name;
    this.help = help;
    this.labels = ImmutableList.copyOf(labels);
  }

  private static Metric gauge(String name, String help, String... labels) {
    return register(new Metric(Type.GAUGE, name, help, labels));
  }

  private static Metric counter(String name, String help, String... labels) {
    return register(new Metric(Type.COUNTER, name, help, labels));
  }

  private static Metric register(Metric metric) {
    REGISTERED.add(metric);
    return metric;
  }

  /** The request metrics of a {@link MeteredDevice}. */
  static final class RequestMetrics {
    final Metric reads;
    final Metric readBytes;
    final Metric writes;
    final Metric writtenBytes;
    final Metric flushes;
    final Metric failures;
    final Metric duration;
    final Metric inFlight;
    final Metric oldest;

    /**
     * Creates the metrics.
     *
     * @param where a phrase such as "by clients", which is inserted into each metric's help text
     */
    private RequestMetrics(String name, String where, String... labels) {
      reads = counter(name + "_reads", "Successful reads %s.".formatted(where), labels);
      readBytes = counter(name + "_read_bytes", "Bytes read %s.".formatted(where), labels);
      writes =
          counter(
              name + "_writes",
              "Successful writes %s, including zeroes and discards.".formatted(where),
              labels);
      writtenBytes =
          counter(
              name + "_written_bytes",
              "Bytes written %s, including zeroes and discards.".formatted(where),
              labels);
      flushes = counter(name + "_flushes", "Successful flushes %s.".formatted(where), labels);
      failures = counter(name + "_failed_requests", "Failed requests %s.".formatted(where), labels);
      duration =
          register(
              new Metric(
                  Type.HISTOGRAM,
                  name + "_request_duration_seconds",
                  "Duration of successful requests %s: read, write, flush.".formatted(where),
                  ObjectArrays.concat(labels, "request")));
      inFlight =
          gauge(name + "_requests_under_way", "Requests %s in flight.".formatted(where), labels);
      oldest =
          gauge(
              name + "_oldest_request_seconds",
              "Lower bound for the age of the oldest request %s in flight. 0 if there is none."
                  .formatted(where),
              labels);
    }
  }

  /** Returns the type of the metric. */
  public Type type() {
    return type;
  }

  /**
   * Returns the metric name that Prometheus queries use. For a histogram, each time series has this
   * name plus a suffix such as {@code _bucket}.
   */
  public String name() {
    return type == Type.COUNTER ? name + "_total" : name;
  }

  /**
   * Returns the name of the metric family, without suffixes. The Prometheus library appends the
   * suffixes to this name.
   */
  String family() {
    return name;
  }

  /** Returns the help text. */
  public String help() {
    return help;
  }

  /** Returns the names of the labels. */
  public ImmutableList<String> labels() {
    return labels;
  }

  /**
   * Pairs the label names of this metric with the given values. The values must be in the same
   * order as the names.
   */
  Labels labels(String... values) {
    return Labels.of(labels.toArray(String[]::new), values);
  }
}
