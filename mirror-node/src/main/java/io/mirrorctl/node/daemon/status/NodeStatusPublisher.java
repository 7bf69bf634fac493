package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.block.DiskPathCheckCache;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.traffic.TrafficMonitor;
import io.mirrorctl.node.daemon.why.LockAndWaitReportCollector;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/**
 * The component that continuously publishes a node's status. The node serves the status over HTTP,
 * and logs problems for as long as they last.
 *
 * <p>Threading: thread-safe.
 */
public final class NodeStatusPublisher implements HttpEndpoint.Source, AutoCloseable {
  private final NodeConfig config;
  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;
  private final RememberedArrays remembered;
  private final NodeMetrics metrics;
  private final StatusPageFeed statusFeed;
  private final NodeHealthMonitor health;
  private final TrafficMonitor traffic;
  private final EventFeed events;
  private final Env env;
  private volatile Future<?> pathChecks = CompletableFuture.completedFuture(null);
  private volatile boolean serving;

  public NodeStatusPublisher(
      NodeConfig config,
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      RememberedArrays remembered,
      IscsiFrontEnd iscsi,
      LockAndWaitReportCollector waitReports,
      NodeHealthMonitor health,
      TrafficMonitor traffic,
      EventFeed events,
      Env env) {
    this.config = config;
    this.slots = slots;
    this.arrays = arrays;
    this.remembered = remembered;
    this.events = events;
    this.env = env;
    this.health = health;
    this.traffic = traffic;
    this.metrics = new NodeMetrics(arrays, slots, iscsi, health, env.wallClock());
    this.statusFeed =
        new StatusPageFeed(
            new StatusPageCollector(slots, arrays, iscsi, events, waitReports, health, traffic, env)
                ::collect,
            env);
  }

  /** The status of a node that has not joined its cluster yet. */
  public record JoiningStatus(String name, Instant since) implements HttpEndpoint.Source {
    @Override
    public MetricSnapshots metrics() {
      var families = new MetricSampleCollector();
      NodeMetrics.addHealth(health(), families);
      return families.build();
    }

    @Override
    public Health health() {
      ProblemCode code = ProblemCode.NODE_HALTED;
      var problem =
          new Problem(
              code.toString(),
              code.severity(),
              "",
              name,
              List.of(name),
              since,
              "Node %s is starting and has not joined its cluster yet.".formatted(name),
              "If this persists, check ZooKeeper and the node's log.",
              Optional.empty());
      return new Health(name, List.of(problem), List.of());
    }

    @Override
    public List<String> notReadyReasons() {
      return List.of("node %s is not in its cluster yet".formatted(name));
    }
  }

  /** Records that the node is now serving, and starts the periodic checks. */
  public void start() {
    health.start(remembered::isLoaded);
    traffic.start();
    pathChecks =
        env.repeat(
            "check the paths of members", DiskPathCheckCache.POLL_INTERVAL, this::checkPaths);
    serving = true;
  }

  private void checkPaths() {
    arrays.all().forEach(array -> array.risks().poll(arrays::disk, events, env));
  }

  /** Records that the node is stopping, and stops the periodic checks. */
  @Override
  public void close() {
    serving = false;
    health.close();
    traffic.close();
    pathChecks.cancel(false);
  }

  @Override
  public MetricSnapshots metrics() {
    return metrics.collect(notReadyReasons().isEmpty());
  }

  @Override
  public Optional<StatusPageFeed> statusFeed() {
    return Optional.of(statusFeed);
  }

  @Override
  public Health health() {
    return health.current();
  }

  /**
   * Returns the reasons why the node is not ready. The list has one entry for each configured or
   * remembered array that is not running. The list also has an entry if the node is not a member of
   * its cluster or has no valid lease.
   */
  @Override
  public List<String> notReadyReasons() {
    if (!serving) {
      return List.of("node %s is starting or stopping".formatted(config.name()));
    }
    if (!remembered.isLoaded()) {
      return List.of("node %s has not read its remembered arrays yet".formatted(config.name()));
    }
    AutostartNames autostart = remembered.autostart();
    Stream<String> missing =
        Stream.concat(autostart.configured().stream(), autostart.remembered().stream())
            .distinct()
            .sorted()
            .filter(array -> !arrays.isRunning(array))
            .map(array -> "array %s is not in use: %s".formatted(array, notRunningReason(array)));
    return Stream.concat(
            missing, slots.membership().flatMap(NodeStatusPublisher::membershipProblem).stream())
        .toList();
  }

  private String notRunningReason(String array) {
    return arrays.notRunningArrays().stream()
        .filter(notRunning -> notRunning.array().equals(array))
        .map(NotRunningArray::reason)
        .findFirst()
        .orElse("it was stopped");
  }

  private static Optional<String> membershipProblem(ClusterMembership membership) {
    ClusterSnapshot snapshot;
    try {
      snapshot = membership.snapshot();
    } catch (IOException e) {
      return Optional.of(e.getMessage());
    }
    if (snapshot.out().isPresent()) {
      return Optional.of(
          "the node is not in cluster %s: %s"
              .formatted(snapshot.cluster(), snapshot.out().get().reason()));
    }
    boolean leased = snapshot.lease().filter(lease -> lease.leftMillis() > 0).isPresent();
    return leased
        ? Optional.empty()
        : Optional.of(
            "the lease has expired: ZooKeeper at %s has not renewed it"
                .formatted(snapshot.zookeeper()));
  }
}
