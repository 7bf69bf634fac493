package io.mirrorctl.nbd.server;

import com.google.common.collect.Iterables;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.MultiConnectionReader;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ResourceUsageLimiter;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;

/**
 * A server that exports block devices to NBD clients over TCP and Unix sockets.
 *
 * <p>It supports the fixed newstyle handshake with structured replies, block sizes, base:allocation
 * and TLS, and every command of the protocol except RESIZE. The requests of a connection run
 * concurrently, and each is answered when it completes.
 *
 * <p>It listens on TCP only if it requires client certificates, unless {@link
 * NbdServerConfig#insecure} is set. The file permissions of a Unix socket decide who may use it.
 *
 * <p>Threading: thread-safe. Every connection has at least one thread of {@link Env#io}.
 *
 * <p>Failure: the behavior or failure of one client does not affect other clients. A client that
 * violates the protocol, stalls in the middle of a request, or does not read its replies is
 * disconnected, and one line is logged.
 */
public final class NbdServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(NbdServer.class.getName());

  /**
   * The maximum number of excess connections that the server accepts at a time in order to report
   * that its connection limit has been reached. Any further connection is closed without an error
   * message.
   */
  private static final int MAX_CONCURRENT_REFUSALS = 16;

  private final NbdServerContext server;
  private final List<ListeningSocket> listeners;
  private final Optional<ListeningSocket> localListener;
  private final Set<NbdServerConnection> connections = ConcurrentHashMap.newKeySet();
  private final ResourceUsageLimiter connectionQuota;
  private final ResourceUsageLimiter refusalQuota =
      new ResourceUsageLimiter(MAX_CONCURRENT_REFUSALS);
  private volatile boolean closed;

  private NbdServer(
      NbdServerContext server,
      List<ListeningSocket> listeners,
      Optional<ListeningSocket> localListener) {
    this.localListener = localListener;
    this.server = server;
    this.listeners = listeners;
    this.connectionQuota = new ResourceUsageLimiter(server.config().connections());
  }

  /** Starts a server that uses the system clock and system threads. */
  public static NbdServer start(NbdServerConfig config, NbdExports exports) throws IOException {
    return start(config, exports, Optional.empty(), Env.system());
  }

  /**
   * Starts a server.
   *
   * @throws IOException if the server cannot or {@linkplain NbdServerConfig#refusedAddress must
   *     not} listen on an address, or cannot use the TLS files, in which case nothing was started
   */
  public static NbdServer start(NbdServerConfig config, NbdExports exports, Env env)
      throws IOException {
    return start(config, exports, Optional.empty(), env);
  }

  /**
   * Starts a server like {@link #start(NbdServerConfig, NbdExports, Env)}, optionally with fencing.
   *
   * @param fences decides which clients may use the only export; if empty, all clients may
   */
  public static NbdServer start(
      NbdServerConfig config, NbdExports exports, Optional<DiskFencingEnforcer> fences, Env env)
      throws IOException {
    return start(config, exports, fences, Optional.empty(), env);
  }

  /**
   * Starts a server like {@link #start(NbdServerConfig, NbdExports, Optional, Env)}. If the server
   * offers TLS, it also listens on a private Unix socket without TLS, to which it refers the nodes
   * on its own host. Those nodes continue to use TLS if that socket cannot be created.
   *
   * @param socketDirectory the directory for that socket, which only this user may be able to enter
   */
  public static NbdServer start(
      NbdServerConfig config,
      NbdExports exports,
      Optional<DiskFencingEnforcer> fences,
      Optional<Path> socketDirectory,
      Env env)
      throws IOException {
    return start(
        config, exports, fences, socketDirectory, env, MultiConnectionReader.defaultThreshold());
  }

  /**
   * Starts a server for a pool, with a local socket as {@link #start(NbdServerConfig, NbdExports,
   * Optional, Optional, Env)} describes. The caller closes the pool after the server.
   */
  public static NbdServer start(
      NbdServerConfig config, ServedPool pool, Optional<Path> socketDirectory, Env env)
      throws IOException {
    var exports = new NbdExports();
    exports.serve(pool);
    NbdServer server = start(config, exports, Optional.empty(), socketDirectory, env);
    pool.onMountReleased(server::abortHandshakes);
    return server;
  }

  private void abortHandshakes() {
    connections.stream().filter(c -> c.session() == null).forEach(NbdServerConnection::abort);
  }

  /**
   * Starts a server like {@link #start(NbdServerConfig, NbdExports, Optional, Env)}, but lets the
   * caller set the threshold for sharing a reader thread. When enough connections are busy, one
   * thread reads from all of them.
   *
   * @param sharedReaderThreshold the number of busy connections at which the shared thread takes
   *     over
   */
  static NbdServer start(
      NbdServerConfig config,
      NbdExports exports,
      Optional<DiskFencingEnforcer> fences,
      Env env,
      int sharedReaderThreshold)
      throws IOException {
    return start(config, exports, fences, Optional.empty(), env, sharedReaderThreshold);
  }

  private static NbdServer start(
      NbdServerConfig config,
      NbdExports exports,
      Optional<DiskFencingEnforcer> fences,
      Optional<Path> socketDirectory,
      Env env,
      int sharedReaderThreshold)
      throws IOException {
    Optional<Endpoint> refused = config.refusedAddress();
    if (refused.isPresent()) {
      throw new IOException(
          ("NBD at %s would let clients without a certificate read and overwrite the data; listen"
                  + " at unix:PATH, require client certificates with NodeConfig.withTls, or accept"
                  + " the risk with NodeConfig.withInsecure(Insecure.NBD)")
              .formatted(refused.get()));
    }
    ServerTls tls = new ServerTls(config.tls(), exports.outsideClients());
    List<ListeningSocket> listeners = ListeningSocket.openAll(config.addresses(), config.allowed());
    Optional<ListeningSocket> local =
        socketDirectory
            .filter(_ -> tls.isOffered())
            .flatMap(directory -> LocalSocketOffer.listen(directory, listeners));
    try {
      return start(config, exports, fences, env, sharedReaderThreshold, tls, listeners, local);
    } catch (IOException | RuntimeException | Error e) {
      for (ListeningSocket listener : Iterables.concat(listeners, local.stream().toList())) {
        try {
          listener.close();
        } catch (IOException closeFailure) {
          e.addSuppressed(closeFailure);
        }
      }
      throw e;
    }
  }

  private static NbdServer start(
      NbdServerConfig config,
      NbdExports exports,
      Optional<DiskFencingEnforcer> fences,
      Env env,
      int sharedReaderThreshold,
      ServerTls tls,
      List<ListeningSocket> listeners,
      Optional<ListeningSocket> local)
      throws IOException {
    var noTls = new ServerTls(NbdTls.OFF);
    var watchdog = new ConnectionWatchdog(env);
    var resources =
        new NbdServerContext(
            env,
            config,
            exports,
            AlignedBuffers.shared(),
            new PayloadMemoryLimiter(config.inFlightBytes(), config.inFlightBytes() / 4),
            new ResourceUsageLimiter(config.threads()),
            watchdog,
            new MultiConnectionReader(env, watchdog, config.connections(), sharedReaderThreshold),
            fences,
            local.map(listener -> ((Endpoint.Unix) listener.address()).path()),
            new ShutdownAnnouncer(env.ticker()));
    var server = new NbdServer(resources, listeners, local);
    env.io().execute(resources.watchdog());
    env.io().execute(resources.sharedReader()::run);
    listeners.forEach(listener -> server.startAccepting(listener, tls));
    local.ifPresent(listener -> server.startAccepting(listener, noTls));
    return server;
  }

  private void startAccepting(ListeningSocket listener, ServerTls tls) {
    Env env = server.env();
    env.io().execute(() -> listener.acceptAll("nbd", env, socket -> admit(listener, socket, tls)));
  }

  /** Returns the listening addresses, including any ports that the system has chosen. */
  public List<Endpoint> addresses() {
    return listeners.stream().map(ListeningSocket::address).toList();
  }

  /**
   * Returns the number of connections. The count includes connections that are still in the
   * handshake, and excludes connections that only poll for a shutdown announcement.
   */
  public int connections() {
    return Math.max(0, connectionQuota.used() - server.shutdownAnnouncer().connections());
  }

  /** Returns the number of {@link #connections} without those that nodes keep for path checks. */
  public int clientConnections() {
    long pathChecks = connections.stream().filter(NbdServerConnection::onlyChecksPaths).count();
    return Math.max(0, connections() - (int) pathChecks);
  }

  /** Returns the number of connections that the shared reader thread is currently reading. */
  int sharedReaderConnections() {
    return server.sharedReader().servedCount();
  }

  /** Returns the number of payload bytes currently in memory. */
  public long bytesInFlight() {
    return server.memoryLimiter().used();
  }

  private void admit(ListeningSocket listener, SocketChannel socket, ServerTls tls)
      throws IOException {
    String peer = listener.peer(socket);
    Optional<String> refusal = Optional.empty();
    ResourceUsageLimiter quota = connectionQuota;
    if (!connectionQuota.tryAcquire()) {
      String full =
          "the server has reached its limit of %d connections"
              .formatted(server.config().connections());
      LOG.log(Level.WARNING, "nbd {0}: connection refused: {1}", peer, full);
      if (!refusalQuota.tryAcquire()) {
        socket.close();
        return;
      }
      quota = refusalQuota;
      refusal = Optional.of(full);
    }
    PeerSocket peerSocket;
    try {
      peerSocket = new PeerSocket(socket, server.env().ticker());
    } catch (IOException e) {
      quota.release();
      throw e;
    }
    var self = new NbdServerConnection[1];
    ResourceUsageLimiter acquiredQuota = quota;
    self[0] =
        new NbdServerConnection(
            peerSocket,
            peer,
            tls,
            server,
            refusal,
            () -> onConnectionClosed(self[0], acquiredQuota));
    connections.add(self[0]);
    try {
      server.env().io().execute(self[0]);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      LOG.log(
          Level.WARNING,
          "nbd {0}: connection closed because no thread can be started for it: {1}",
          peer,
          e.toString());
      self[0].refuse();
    }
    if (closed) {
      self[0].abort();
    }
  }

  private void onConnectionClosed(NbdServerConnection connection, ResourceUsageLimiter quota) {
    server.shutdownAnnouncer().onDisconnected(connection);
    quota.release();
    synchronized (connections) {
      connections.remove(connection);
      connections.notifyAll();
    }
  }

  /**
   * Announces to the nodes that this disk server is about to shut down, and keeps serving until the
   * nodes have stopped using the disk.
   *
   * @param rebuildTimeout how long to wait if the disk is the only source of a rebuild
   */
  public void announceShutdown(Duration rebuildTimeout) throws InterruptedException {
    server.shutdownAnnouncer().announce(rebuildTimeout);
  }

  /**
   * Shuts the server down. It stops accepting connections, waits up to {@link
   * NbdServerConfig#drainTimeout} for requests in flight, and then closes every connection. When
   * this method returns, the devices are no longer in use. The exports are not changed.
   */
  @Override
  public void close() throws IOException {
    closed = true;
    for (ListeningSocket listener : Iterables.concat(listeners, localListener.stream().toList())) {
      listener.close();
    }
    List<NbdServerConnection> all = List.copyOf(connections);
    all.stream().filter(c -> c.session() == null).forEach(NbdServerConnection::abort);
    server.shutdownAnnouncer().close();
    List<NbdTransmissionSession> sessions =
        all.stream().map(NbdServerConnection::session).filter(Objects::nonNull).toList();
    try {
      Export.closeSessions(sessions, server.config().drainTimeout());
      synchronized (connections) {
        while (!connections.isEmpty()) {
          connections.wait();
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      server.sharedReader().close();
      server.watchdog().stop();
    }
  }
}
