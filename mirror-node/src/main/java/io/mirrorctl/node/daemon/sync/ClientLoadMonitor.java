package io.mirrorctl.node.daemon.sync;

import com.google.common.collect.Maps;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.inventory.ReportExchange;
import io.mirrorctl.node.daemon.sync.NodeLoad.ArrayLoad;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * Gives each running sync action the load of the clients on other nodes, and of the clients of
 * other volumes in the same pools.
 *
 * <p>Threading: any thread.
 */
public final class ClientLoadMonitor implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(ClientLoadMonitor.class.getName());
  private static final Duration INTERVAL = Duration.ofMillis(500);

  private final Optional<ClusterMembership> membership;
  private final RunningArrayRegistry arrays;
  private final Function<UUID, List<UUID>> poolsOfVolume;
  private final Env env;
  private volatile Optional<Future<?>> periodic = Optional.empty();

  /** Guards the fields below. */
  private final ReentrantLock lock = new ReentrantLock();

  private Map<RunningArray, Long> busyNanos = Map.of();
  private long measuredAt;
  private @Nullable ReportExchange<LoadReport> exchange;

  public ClientLoadMonitor(
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      Function<UUID, List<UUID>> poolsOfVolume,
      Env env) {
    this.membership = membership;
    this.arrays = arrays;
    this.poolsOfVolume = poolsOfVolume;
    this.env = env;
  }

  public void start() {
    periodic = Optional.of(env.repeat("measure the load of clients", INTERVAL, this::poll));
  }

  private void poll() {
    if (!lock.tryLock()) {
      return;
    }
    try {
      List<LoadReport> peers =
          membership.isPresent() ? exchange().peers().values().asList() : List.of();
      Map<RunningArray, ArrayLoad> own = measure();
      var node = new NodeLoad(List.copyOf(own.values()), peers);
      own.forEach(
          (array, load) -> array.sync().otherClientLoad(load.syncing() ? node.beside(load) : 0));
      if (membership.isPresent()) {
        exchange()
            .publish(Optional.of(node.report()).filter(report -> !report.equals(LoadReport.EMPTY)));
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot exchange the load of clients: {0}", e.getMessage());
    } finally {
      lock.unlock();
    }
  }

  private ReportExchange<LoadReport> exchange() throws IOException {
    ClusterNode node = membership.orElseThrow().node();
    if (exchange == null || !exchange.belongsTo(node)) {
      exchange = new ReportExchange<>(node, "/load", LoadReport.class);
    }
    return exchange;
  }

  /** Returns the load of each array since the previous call. */
  private Map<RunningArray, ArrayLoad> measure() {
    long now = env.ticker().read();
    Map<RunningArray, Long> totals =
        Maps.toMap(arrays.all(), array -> array.mirror().clientBusyNanos());
    Map<RunningArray, ArrayLoad> loads = new LinkedHashMap<>();
    totals.forEach((array, total) -> {
      double load =
          (double) (total - busyNanos.getOrDefault(array, total)) / Math.max(1, now - measuredAt);
      boolean syncing = array.sync().isYielding();
      List<UUID> pools = syncing || load > 0 ? poolsOfVolume.apply(array.uuid()) : List.of();
      loads.put(array, new ArrayLoad(array.uuid(), pools, syncing, load));
    });
    busyNanos = totals;
    measuredAt = now;
    return loads;
  }

  @Override
  public void close() {
    periodic.ifPresent(task -> task.cancel(false));
  }
}
