package io.mirrorctl.node.daemon.traffic;

import static java.util.Comparator.comparing;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.ClusterTraffic.Device;
import io.mirrorctl.node.daemon.ClusterTraffic.MissingNode;
import io.mirrorctl.node.daemon.IoRates;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import io.mirrorctl.node.daemon.traffic.TrafficReport.Subscription;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Keeps the history of this node's requests, and combines it with those of the other nodes. Each
 * query subscribes this node to the others for a few seconds.
 *
 * <p>Threading: any thread. No query waits for a disk or for ZooKeeper without a short timeout.
 */
public final class TrafficMonitor implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(TrafficMonitor.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);
  private static final Duration RESPONSE_POLL_INTERVAL = Duration.ofMillis(50);

  /** The time for which a subscription outlasts the last query. */
  private static final long SUBSCRIPTION_MILLIS = 10_000;

  /** The time within which a node must respond to a new subscription. */
  private static final long RESPONSE_MILLIS = 2000;

  private final String name;
  private final Optional<ClusterMembership> membership;
  private final RunningArrayRegistry arrays;
  private final NodeHealthMonitor health;
  private final Env env;
  private final TrafficHistory own = new TrafficHistory();
  private final Map<Long, TrafficHistory> peerHistories = new ConcurrentHashMap<>();
  private volatile Future<?> periodic = CompletableFuture.completedFuture(null);
  private volatile Optional<Responses> responses = Optional.empty();

  private final ReentrantLock samplerLock = new ReentrantLock();
  private final TrafficSampler sampler;

  private final ReentrantLock exchangeLock = new ReentrantLock();
  private @Nullable TrafficExchange exchange;

  /** The subscription of the last query, which may have expired. Guarded by this. */
  private @Nullable Subscription subscription;

  /** The time of the last query. Guarded by this. */
  private long queriedMillis;

  /** The latest result of {@link TrafficExchange#subscribe}. */
  private record Responses(Subscription to, Map<Long, Optional<TrafficReport>> reports) {}

  public TrafficMonitor(
      String name,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      NodeHealthMonitor health,
      Env env) {
    this.name = name;
    this.membership = membership;
    this.arrays = arrays;
    this.health = health;
    this.env = env;
    this.sampler = new TrafficSampler(env.millis());
  }

  /** Starts to measure, and to respond to the other nodes. */
  public void start() {
    env.ioWhenPossible(this::exchangeReports); // Without a report, the node looks like one of 0.6.
    periodic = env.repeat("measure the traffic", POLL_INTERVAL, this::poll);
  }

  private void poll() {
    sampleIfDue();
    exchangeReports();
  }

  private void sampleIfDue() {
    if (!samplerLock.tryLock()) {
      return;
    }
    try {
      if (env.millis() - sampler.previousMillis() >= ClusterTraffic.INTERVAL.toMillis()) {
        own.add(sampler.sample(env.millis(), sources()));
      }
    } finally {
      samplerLock.unlock();
    }
  }

  private List<TrafficSampler.Source> sources() {
    PoolOverview storage = health.latestPools();
    Map<String, UUID> pools = new HashMap<>();
    storage.pools().forEach(pool -> pools.put(pool.name(), pool.uuid()));
    Map<String, String> poolOfDisk = new HashMap<>();
    storage.volumes().stream()
        .flatMap(volume -> volume.members().stream())
        .forEach(member -> poolOfDisk.put(member.disk(), member.pool()));
    List<TrafficSampler.Source> sources = new ArrayList<>();
    for (RunningArray array : arrays.all()) {
      Map<MeteredDevice, Optional<UUID>> members = new HashMap<>();
      for (ArrayStatus.MemberStatus member : array.status().members()) {
        Optional<UUID> pool = Optional.ofNullable(poolOfDisk.get(member.disk())).map(pools::get);
        arrays.disk(member.disk()).ifPresent(disk -> members.put(disk, pool));
      }
      boolean syncing = array.sync().progress().filter(sync -> !sync.paused()).isPresent();
      sources.add(new TrafficSampler.Source(array.uuid(), array.clientDevice(), syncing, members));
    }
    return sources;
  }

  private Map<UUID, String> arrayNames() {
    Map<UUID, String> names = new LinkedHashMap<>();
    arrays.all().forEach(array -> names.put(array.uuid(), array.name()));
    return names;
  }

  private void exchangeReports() {
    if (membership.isEmpty() || !exchangeLock.tryLock()) {
      return;
    }
    try {
      ClusterNode node = membership.get().node();
      if (exchange == null || !exchange.belongsTo(node)) {
        exchange = new TrafficExchange(node, env);
      }
      TrafficExchange current = exchange;
      current.publish(arrayNames(), own);
      Optional<Subscription> wanted = activeSubscription();
      if (wanted.isPresent()) {
        receive(new Responses(wanted.get(), Map.copyOf(current.subscribe(wanted.get()))));
      } else {
        responses = Optional.empty();
        peerHistories.values().removeIf(history -> history.hasExpired(env.millis()));
        current.unsubscribe();
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot exchange traffic reports: {0}", e.getMessage());
    } finally {
      exchangeLock.unlock();
    }
  }

  private void receive(Responses latest) {
    long now = env.millis();
    latest
        .reports()
        .forEach((incarnation, response) ->
            response.ifPresent(report ->
                peerHistories
                    .computeIfAbsent(incarnation, _ -> new TrafficHistory())
                    .receive(report, now)));
    peerHistories
        .entrySet()
        .removeIf(peer ->
            !latest.reports().containsKey(peer.getKey()) && peer.getValue().hasExpired(now));
    responses = Optional.of(latest);
  }

  private synchronized Optional<Subscription> activeSubscription() {
    return Optional.ofNullable(subscription)
        .filter(_ -> env.millis() - queriedMillis < SUBSCRIPTION_MILLIS);
  }

  private synchronized Subscription renewSubscription() {
    Subscription renewed = activeSubscription().orElseGet(() -> new Subscription(env.millis()));
    subscription = renewed;
    queriedMillis = env.millis();
    return renewed;
  }

  /**
   * Returns the current figures without their history. After a pause in the queries, this method
   * waits up to two seconds for the other nodes.
   */
  public ClusterTraffic awaitCurrent() throws InterruptedException {
    ClusterTraffic traffic = collect(false);
    while (traffic.missing().stream().anyMatch(Absence.PENDING::matches)) {
      env.ioWhenPossible(this::exchangeReports);
      env.sleep(RESPONSE_POLL_INTERVAL);
      traffic = collect(false);
    }
    return traffic;
  }

  /** Returns the known figures and their history without waiting. */
  public ClusterTraffic withHistory() {
    return collect(true);
  }

  private ClusterTraffic collect(boolean withHistory) {
    Subscription current = renewSubscription();
    Optional<Responses> known = responses.filter(latest -> latest.to().equals(current));
    long now = env.millis();
    var totals = new TrafficTotals(now);
    totals.addCurrent(name, own);
    if (withHistory) {
      totals.addPast(own);
      peerHistories.values().forEach(totals::addPast);
    }
    Map<UUID, String> names = arrayNames();
    List<MissingNode> missing = new ArrayList<>();
    Optional<ClusterSnapshot> cluster = health.cluster();
    List<ClusterSnapshot.Peer> peers = cluster.map(ClusterSnapshot::peers).orElse(List.of());
    if (membership.isPresent() && cluster.filter(TrafficMonitor::isConnected).isEmpty()) {
      missing.add(Absence.DISCONNECTED.of(name));
    } else {
      for (ClusterSnapshot.Peer peer : peers) {
        Optional<TrafficReport> report =
            known.flatMap(all -> all.reports().getOrDefault(peer.incarnation(), Optional.empty()));
        TrafficHistory history = peerHistories.get(peer.incarnation());
        report.ifPresent(one -> one.arrays().forEach(names::putIfAbsent));
        if (peer.isSilent() || peer.waiting().isPresent()) {
          missing.add(Absence.NO_RESPONSE.of(peer.name()));
        } else if (known
            .filter(all -> !all.reports().containsKey(peer.incarnation()))
            .isPresent()) {
          missing.add(Absence.UNSUPPORTED.of(peer.name()));
        } else if (report.isEmpty() && now - current.since() < RESPONSE_MILLIS) {
          missing.add(Absence.PENDING.of(peer.name()));
        } else if (report.isEmpty() || history == null || history.isOverdue(now)) {
          missing.add(Absence.NO_RESPONSE.of(peer.name()));
        } else {
          totals.addCurrent(peer.name(), history);
        }
      }
    }
    boolean complete = missing.isEmpty();
    for (OfflineNode node : health.offlineNodes()) {
      if (!node.name().equals(name)
          && peers.stream().noneMatch(peer -> peer.number() == node.number())) {
        missing.add((node.lost() ? Absence.DOWN : Absence.LEFT).of(node.name()));
      }
    }
    PoolOverview storage = health.latestPools();
    return new ClusterTraffic(
        arrays(names, storage, totals),
        storage.pools().stream()
            .map(pool -> totals.of(pool.uuid(), pool.name()))
            .sorted(comparing(Device::name))
            .toList(),
        missing,
        complete);
  }

  private static boolean isConnected(ClusterSnapshot cluster) {
    return cluster
        .lease()
        .filter(lease -> !lease.zookeeperSilent() && lease.leftMillis() > 0)
        .isPresent();
  }

  /** Lists the named arrays, and the volumes that no reporting node runs. */
  private static List<Device> arrays(
      Map<UUID, String> names, PoolOverview storage, TrafficTotals totals) {
    return Stream.concat(
            names.entrySet().stream().map(array -> totals.of(array.getKey(), array.getValue())),
            storage.volumes().stream()
                .filter(volume -> !names.containsValue(volume.name()))
                .map(volume -> new Device(volume.name(), List.of(), IoRates.IDLE, List.of())))
        .sorted(comparing(Device::name))
        .toList();
  }

  @Override
  public void close() {
    periodic.cancel(false);
  }
}
