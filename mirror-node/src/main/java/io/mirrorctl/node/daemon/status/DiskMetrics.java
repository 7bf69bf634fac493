package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.node.daemon.Health;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** A served disk in numbers, over HTTP if it is wanted. Threading: any thread. */
public final class DiskMetrics implements HttpEndpoint.Source, AutoCloseable {
  /** So finely the age of requests is known. */
  private static final long LOOK_MILLIS = 500;

  private final ServedDisk disk;
  private final Future<?> looking;
  private volatile Optional<NbdServer> server = Optional.empty();

  public DiskMetrics(ServedDisk disk, Env env) {
    this.disk = disk;
    this.looking =
        env.timer()
            .scheduleAtFixedRate(
                disk.underWay()::turn, LOOK_MILLIS, LOOK_MILLIS, TimeUnit.MILLISECONDS);
  }

  /** The disk is served from now on. */
  public void serves(NbdServer by) {
    server = Optional.of(by);
  }

  @Override
  public MetricSnapshots metrics() {
    var families = new Families();
    families.add(Metric.READY, server.isPresent() ? 1 : 0);
    families.add(
        Metric.SERVED_DISK_CONNECTIONS, server.map(NbdServer::connections).orElse(0), disk.name());
    families.add(Metric.SERVED_DISK_AT_RISK, disk.checkPath().isPresent() ? 1 : 0, disk.name());
    NodeMetrics.addRequests(Metric.SERVED_DISK_REQUESTS, disk, families, disk.name());
    NodeMetrics.addHealth(health(), families);
    return families.all();
  }

  @Override
  public Health health() {
    return disk.health();
  }

  @Override
  public List<String> notReady() {
    return server.isPresent()
        ? List.of()
        : List.of("disk %s is not being served".formatted(disk.name()));
  }

  /** The disk is not served any more. */
  @Override
  public void close() {
    server = Optional.empty();
    looking.cancel(false);
  }
}
