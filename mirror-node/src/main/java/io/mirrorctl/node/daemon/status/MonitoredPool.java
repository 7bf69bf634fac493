package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.ServedPool;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.health.PoolServerHealthMonitor;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * The pool that a pool server serves, with the health and the metrics that the server reports over
 * HTTP and to nodes.
 *
 * <p>Threading: any thread.
 */
public final class MonitoredPool implements HttpEndpoint.Source, Closeable {
  private final String name;
  private final ServedPool pool;
  private final PoolServerHealthMonitor health;
  private final Env env;
  private volatile Optional<NbdServer> server = Optional.empty();

  /**
   * Starts monitoring the pool. Closing this object also closes the pool.
   *
   * @param boot see {@link ServedPool#ServedPool}
   */
  public MonitoredPool(DirectoryPool directory, String boot, NbdTls tls, Env env) {
    this.name = directory.path().toString();
    this.env = env;
    this.pool = new ServedPool(directory, boot, ExportedFile::new, env);
    this.health = new PoolServerHealthMonitor(pool, directory.path(), tls, env);
  }

  /** A member file, through which nodes obtain the report on this host. */
  private final class ExportedFile extends MeteredDevice
      implements DiskServerHealthSource, LocalFile.Source {
    ExportedFile(BlockDevice file) {
      super(file, env.ticker());
    }

    /** An unavailable pool is one problem, and not one for each of its files. */
    @Override
    public Optional<String> checkPath() throws IOException {
      return pool.unavailability().isPresent() ? Optional.empty() : device().checkPath();
    }

    @Override
    public String hostReport() {
      return health.hostReport();
    }

    @Override
    public Optional<LocalFile> localFile() {
      return LocalFile.of(device());
    }
  }

  public ServedPool pool() {
    return pool;
  }

  /** Records that the pool is now being served. */
  public void setServer(NbdServer nbdServer) {
    server = Optional.of(nbdServer);
  }

  @Override
  public MetricSnapshots metrics() {
    var families = new MetricSampleCollector();
    families.add(Metric.READY, notReadyReasons().isEmpty() ? 1 : 0);
    NodeMetrics.addBuild(families);
    families.add(
        Metric.SERVED_DISK_CONNECTIONS, server.map(NbdServer::clientConnections).orElse(0), name);
    NodeMetrics.addHealth(health(), families);
    return families.build();
  }

  @Override
  public Health health() {
    return health.current();
  }

  @Override
  public List<String> notReadyReasons() {
    return server.isPresent()
        ? pool.unavailability().stream().toList()
        : List.of("pool %s is not being served".formatted(name));
  }

  @Override
  public void close() throws IOException {
    server = Optional.empty();
    health.close();
    pool.close();
  }
}
