package io.mirrorctl.node.daemon.process;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.status.HttpEndpoint;
import io.mirrorctl.node.daemon.status.MonitoredPool;
import io.mirrorctl.volume.state.VolumeLimits;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A server that exports the files of one pool to the nodes of a cluster, as {@link DiskServer}
 * exports a disk. It also starts and keeps running while the pool is unavailable.
 *
 * <p>Threading: safe to call from any thread. If {@link #start} fails, it releases everything that
 * it has acquired.
 */
public final class PoolServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(PoolServer.class.getName());

  /**
   * The lowest connection limit. Every node has a session for every volume, and each session may
   * need three more connections while it reconnects or fences a node. A fifth share is for
   * snapshots and queries.
   */
  private static final int MIN_CONNECTIONS = 5 * VolumeLimits.MAX_NODES * VolumeLimits.MAX_VOLUMES;

  /**
   * The configuration of a pool server.
   *
   * @param directory the absolute path of the pool
   * @param uuid the UUID that the pool's marker must show
   * @param name the name of the pool, for {@link #readyLine}
   * @param http the address at which the server reports its status, if any
   * @param socketDirectory see {@link DiskServer.Config#socketDirectory}
   */
  public record Config(
      Path directory,
      UUID uuid,
      String name,
      NbdServerConfig nbd,
      Optional<HttpAddress> http,
      Optional<Path> socketDirectory) {}

  private final Config config;
  private final MonitoredPool pool;
  private final NbdServer server;
  private final Optional<HttpEndpoint> http;
  private boolean closed;

  private PoolServer(
      Config config, MonitoredPool pool, NbdServer server, Optional<HttpEndpoint> http) {
    this.config = config;
    this.pool = pool;
    this.server = server;
    this.http = http;
  }

  /** Starts the server, which is listening when this method returns. */
  public static PoolServer start(Config config, Env env) throws IOException {
    NbdServerConfig nbd = config.nbd();
    var pool =
        new MonitoredPool(
            DirectoryPool.served(config.directory(), config.uuid(), env),
            DiskServer.bootId(env),
            nbd.tls(),
            env);
    Optional<HttpEndpoint> http = Optional.empty();
    try {
      if (config.http().isPresent()) {
        http = Optional.of(HttpEndpoint.start(config.http().get(), pool, env));
      }
      NbdServer server =
          NbdServer.start(
              nbd.withLimits(
                  Math.max(nbd.connections(), MIN_CONNECTIONS),
                  nbd.requestsPerConnection(),
                  nbd.threads(),
                  nbd.inFlightBytes()),
              pool.pool(),
              config.socketDirectory(),
              env);
      pool.setServer(server);
      return new PoolServer(config, pool, server, http);
    } catch (IOException | RuntimeException | Error e) {
      http.ifPresent(HttpEndpoint::close);
      try {
        pool.close();
      } catch (IOException closeFailure) {
        e.addSuppressed(closeFailure);
      }
      throw e;
    }
  }

  /** Returns the listening addresses, including any ports that the operating system assigned. */
  public List<Endpoint> addresses() {
    return server.addresses();
  }

  /** Returns the address at which the server reports its status, including an assigned port. */
  public Optional<HttpAddress> httpAddress() {
    return http.map(HttpEndpoint::address);
  }

  /** Returns the line that the process prints when it is ready to serve. */
  public String readyLine() {
    return "ready disk=%s name=%s nbd=%s pool=%s%s"
        .formatted(
            config.directory(),
            config.name(),
            addresses().stream().map(Endpoint::toString).collect(joining(",")),
            config.uuid(),
            httpAddress().map(address -> " http=" + address).orElse(""));
  }

  /** Acts like {@link DiskServer#announceShutdown} for all files of the pool. */
  public void announceShutdown(Duration rebuildTimeout) {
    try {
      server.announceShutdown(rebuildTimeout);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Completes the requests in flight, and then flushes and closes the files. */
  @Override
  public synchronized void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    try (pool) {
      server.close();
    } finally {
      http.ifPresent(HttpEndpoint::close);
    }
    LOG.log(Level.INFO, "{0} is no longer served", config.directory());
  }
}
