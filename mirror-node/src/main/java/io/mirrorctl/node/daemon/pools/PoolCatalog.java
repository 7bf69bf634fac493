package io.mirrorctl.node.daemon.pools;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolSuccession;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The pools that a node can use, with their last known state. A standalone node has the directories
 * of its configuration. A cluster node publishes the served pools of its host, and learns those of
 * the other hosts from {@link PoolRegistry}. Each pool is queried every two seconds.
 *
 * <p>Threading: any thread. Only the methods that say so block.
 */
public final class PoolCatalog implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(PoolCatalog.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofSeconds(2);
  private static final Duration REFRESH_WAIT = Duration.ofSeconds(2);

  /** The wait for this host's pools at startup, which allows for a claim after a reset. */
  private static final Duration CLAIM_WAIT = Duration.ofSeconds(7);

  /** A file in a pool. */
  public record Location(PoolView pool, MemberFileName file) {}

  private record Key(String node, PoolConfig pool) {
    String label() {
      return node + ":" + pool.name();
    }
  }

  private final NodeConfig config;
  private final Optional<ClusterMembership> membership;
  private final Optional<PoolRegistry> registry;
  private final Env env;
  private final PoolProbe.Context context;
  private final Map<Key, PoolProbe> probes = new ConcurrentHashMap<>();
  private final List<Runnable> listeners = new CopyOnWriteArrayList<>();
  private final List<Runnable> pollListeners = new CopyOnWriteArrayList<>();
  private final AtomicBoolean registryChanged = new AtomicBoolean();
  private final ReentrantLock registryLock = new ReentrantLock();

  /** The incarnation that has published this node's record. */
  @GuardedBy("registryLock")
  private Optional<NodeIdentity> published = Optional.empty();

  /** The incarnation that has read all records. */
  private volatile Optional<NodeIdentity> loaded = Optional.empty();

  /** The nodes that have a record, but have been ejected from the cluster. */
  private volatile Set<String> ejected = Set.of();

  @GuardedBy("this")
  private Optional<Future<?>> polling = Optional.empty();

  @GuardedBy("this")
  private boolean closed;

  /** Creates the catalog without accessing any pool. */
  public PoolCatalog(
      NodeConfig config, Optional<ClusterMembership> membership, PoolConnector connector, Env env) {
    this.config = config;
    this.membership = membership;
    this.registry = membership.map(PoolRegistry::new);
    this.env = env;
    this.context = new PoolProbe.Context(connector, this::identity, this::onChange, env);
    for (PoolConfig pool : config.volumes().pools()) {
      probes.put(
          new Key(config.name(), pool),
          new PoolProbe(pool, membership.map(ClusterMembership::cluster), context));
    }
  }

  /** Publishes this node's pools, and waits a limited time for the first queries. */
  public void start() {
    awaitQueries(List.copyOf(probes.values()), membership.isPresent() ? CLAIM_WAIT : REFRESH_WAIT);
    if (registry.isPresent()) {
      var _ = refresh();
    }
    synchronized (this) {
      if (!closed && (registry.isPresent() || !probes.isEmpty())) {
        polling = Optional.of(env.repeat("query the pools", POLL_INTERVAL, this::poll));
      }
    }
  }

  /**
   * Adds a listener for changes of the set of pools, their availability, or the names and sizes of
   * their files. The listener must not block.
   */
  public void addListener(Runnable listener) {
    listeners.add(listener);
  }

  /** Adds a listener for each round of queries. The listener must not block. */
  public void addPollListener(Runnable listener) {
    pollListeners.add(listener);
  }

  private void onChange() {
    listeners.forEach(Runnable::run);
  }

  /**
   * Returns whether the list of pools is complete. Otherwise, a pool that is missing from {@link
   * #pools} must not be treated as removed.
   */
  public boolean isLoaded() {
    Optional<NodeIdentity> reader = loaded;
    return registry.isEmpty() || (reader.isPresent() && reader.equals(identity()));
  }

  /**
   * Returns all pools in the order of their labels. The unavailable pools of ejected nodes are
   * omitted.
   */
  public List<PoolView> pools() {
    Optional<NodeIdentity> self = identity();
    List<PoolView> views = new ArrayList<>();
    probes.forEach((key, probe) -> {
      PoolProbe.Result result = probe.result();
      boolean available = result.status().isPresent();
      if (available || !ejected.contains(key.node())) {
        views.add(
            new PoolView(
                key.node(),
                key.pool().name(),
                key.pool().location(),
                new UniquePool(probe.pool(self), probe, key.label(), () -> queryTwins(key)),
                result.status(),
                result.failure(),
                available && availableTwin(key).isPresent()));
      }
    });
    views.sort(Comparator.comparing(PoolView::label));
    return views;
  }

  /**
   * Queries all pools, and returns them like {@link #pools}. This method blocks, but waits only
   * briefly for a pool, and not at all for one that failed its last query by not responding.
   */
  public List<PoolView> refresh() {
    registryChanged.set(true);
    registryLock.lock();
    try {
      updateFromRegistry();
    } finally {
      registryLock.unlock();
    }
    awaitQueries(List.copyOf(probes.values()), REFRESH_WAIT);
    return pools();
  }

  /** Returns whether a pool has a successor, and no node has it, not even an ejected one. */
  public boolean isReplaced(UUID uuid) {
    List<UUID> known = probes.keySet().stream().map(key -> key.pool().uuid()).toList();
    return isLoaded()
        && !known.contains(uuid)
        && known.stream().anyMatch(pool -> PoolSuccession.hasReplaced(pool, uuid));
  }

  /** Returns the pool with a UUID. Among several, an available one is preferred. */
  public Optional<PoolView> find(UUID uuid) {
    return pools().stream()
        .filter(pool -> pool.uuid().equals(uuid))
        .max(Comparator.comparing(PoolView::isAvailable));
  }

  /** Returns the pool with a {@linkplain PoolView#label label}. */
  public Optional<PoolView> find(String label) {
    return pools().stream().filter(pool -> pool.label().equals(label)).findFirst();
  }

  /** Returns the file that a disk's canonical path or URL denotes, if it is in a known pool. */
  public Optional<Location> locate(String disk) {
    String name =
        NbdUri.hasNbdScheme(disk)
            ? NbdUri.parse(disk).export()
            : disk.substring(disk.lastIndexOf('/') + 1);
    return MemberFileName.tryParse(name)
        .flatMap(file ->
            pools().stream()
                .filter(pool -> withoutTls(pool.pool().location(file)).equals(withoutTls(disk)))
                .max(Comparator.comparing(PoolView::isAvailable))
                .map(pool -> new Location(pool, file)));
  }

  /** A member keeps the URL with which it was opened when its server starts to require TLS. */
  private static String withoutTls(String disk) {
    return NbdUri.hasNbdScheme(disk) ? NbdUri.parse(disk).withTls(false).toString() : disk;
  }

  /** Returns the nodes that lack a feature, even if they are offline. This method blocks. */
  public List<String> earlierNodes(ClusterFeature feature) throws IOException {
    return registry.isPresent()
        ? registry.get().nodesWithout(feature).stream().sorted().toList()
        : List.of();
  }

  private List<Key> twins(Key key) {
    return probes.keySet().stream()
        .filter(other -> other.pool().uuid().equals(key.pool().uuid()))
        .filter(other -> !other.pool().location().equals(key.pool().location()))
        .toList();
  }

  private Optional<String> availableTwin(Key key) {
    return twins(key).stream()
        .filter(twin -> probe(twin).flatMap(probe -> probe.result().status()).isPresent())
        .map(Key::label)
        .findFirst();
  }

  private Optional<String> queryTwins(Key key) {
    awaitQueries(twins(key).stream().flatMap(twin -> probe(twin).stream()).toList(), REFRESH_WAIT);
    return availableTwin(key);
  }

  private Optional<PoolProbe> probe(Key key) {
    return Optional.ofNullable(probes.get(key));
  }

  private static void awaitQueries(Collection<PoolProbe> pools, Duration limit) {
    List<CompletableFuture<Void>> queries = new ArrayList<>();
    for (PoolProbe probe : pools) {
      boolean silent = probe.isSilent();
      CompletableFuture<Void> query = probe.refresh();
      if (!silent) {
        queries.add(query);
      }
    }
    try {
      var _ =
          Await.within(
              CompletableFuture.allOf(queries.toArray(CompletableFuture<?>[]::new)),
              limit,
              "the pools");
    } catch (IOException | TimeoutException e) {
      LOG.log(Level.DEBUG, "not all pools have responded: {0}", e.toString());
    }
  }

  private void poll() {
    probes.values().forEach(PoolProbe::poll);
    pollListeners.forEach(Runnable::run);
    if (registryLock.tryLock()) {
      try {
        updateFromRegistry();
      } finally {
        registryLock.unlock();
      }
    }
  }

  @GuardedBy("registryLock")
  private void updateFromRegistry() {
    if (registry.isEmpty()) {
      return;
    }
    try {
      ClusterNode node = membership.orElseThrow().node();
      Optional<NodeIdentity> self = Optional.of(identityOf(node));
      if (!self.equals(published)) {
        registry.get().join(node, config.name(), config.volumes().pools(), this::onRegistryChanged);
        published = self;
        registryChanged.set(true);
      }
      while (registryChanged.getAndSet(false)) {
        PoolRegistry.Contents contents = registry.get().read();
        loaded = contents.complete() ? loaded : Optional.empty();
        replaceProbes(contents.entries());
        loaded = contents.complete() ? self : Optional.empty();
      }
      updateEjected(registry.get());
    } catch (IOException e) {
      registryChanged.set(true);
      LOG.log(Level.DEBUG, "cannot publish or read the pools of the cluster: {0}", e.getMessage());
    }
  }

  private void onRegistryChanged() {
    registryChanged.set(true);
    env.ioWhenPossible(this::poll);
  }

  private synchronized void replaceProbes(List<PoolRegistry.Entry> entries) {
    if (closed) {
      return;
    }
    Set<Key> listed = new HashSet<>();
    entries.forEach(
        entry -> entry.pools().forEach(pool -> listed.add(new Key(entry.node(), pool))));
    listed.removeIf(key -> key.node().equals(config.name()));
    for (Key key : listed) {
      if (!probes.containsKey(key)) {
        var probe = new PoolProbe(key.pool(), Optional.empty(), context);
        probes.put(key, probe);
        probe.poll();
      }
    }
    for (Key key : List.copyOf(probes.keySet())) {
      if (!listed.contains(key) && !key.node().equals(config.name())) {
        probe(key).ifPresent(PoolProbe::close);
        probes.remove(key);
        env.ioWhenPossible(this::onChange);
      }
    }
  }

  /** Asks which nodes exist only while a pool has failed, so that an idle cluster reads nothing. */
  private void updateEjected(PoolRegistry nodes) throws IOException {
    Set<String> absent = new HashSet<>();
    probes.forEach((key, probe) -> probe.result().failure().ifPresent(_ -> absent.add(key.node())));
    absent.remove(config.name());
    if (!absent.isEmpty()) {
      absent.removeAll(nodes.nodes());
    }
    if (!absent.equals(ejected)) {
      ejected = absent;
      onChange();
    }
  }

  private Optional<NodeIdentity> identity() {
    try {
      return membership.isPresent()
          ? Optional.of(identityOf(membership.get().node()))
          : Optional.empty();
    } catch (CommandException outOfCluster) {
      return Optional.empty();
    }
  }

  private static NodeIdentity identityOf(ClusterNode node) {
    return new NodeIdentity(node.clusterId(), node.self().node(), node.self().number());
  }

  /** Stops querying. A query in progress ends in the background. */
  @Override
  public synchronized void close() {
    closed = true;
    polling.ifPresent(task -> task.cancel(false));
    probes.values().forEach(PoolProbe::close);
  }
}
