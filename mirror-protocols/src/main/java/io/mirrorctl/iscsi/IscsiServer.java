package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.time.Instant;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.Consumer;

/**
 * An iSCSI server that exports the logical units of {@link IscsiTargetLookup} to initiators.
 *
 * <p>Threading: thread-safe. Every connection has at least one thread of {@link Env#io}.
 *
 * <p>Failure: the behavior or failure of one initiator does not affect other initiators. The server
 * disconnects an initiator that violates the protocol, stalls in the middle of a message or does
 * not read its responses. Each such disconnection is logged once.
 */
public final class IscsiServer implements Closeable {
  private static final System.Logger LOG = System.getLogger(IscsiServer.class.getName());

  /**
   * The maximum time that shutdown waits for initiators to accept the notice that their sessions
   * are ending.
   */
  private static final Duration SHUTDOWN_NOTICE_TIMEOUT = Duration.ofSeconds(1);

  private static final Comparator<IscsiConnection> OLDEST_FIRST =
      Comparator.comparingLong(IscsiConnection::acceptedAt);

  private final IscsiServerResources server;
  private final List<ListeningSocket> listeners;
  private final Set<IscsiConnection> connections = ConcurrentHashMap.newKeySet();

  /**
   * The traffic of closed sessions, by target. The monitor of this map also guards the removal of
   * closed connections from {@code connections}.
   */
  @GuardedBy("itself")
  private final Map<String, TargetTraffic> closedSessionTraffic = new TreeMap<>();

  private volatile boolean closed;

  private IscsiServer(IscsiServerResources server, List<ListeningSocket> listeners) {
    this.server = server;
    this.listeners = listeners;
  }

  /**
   * Starts a server.
   *
   * @param onListening called with the listening addresses, including ports that the system has
   *     chosen, before the first initiator is accepted
   * @throws IOException if the server cannot listen on one of the addresses; in that case nothing
   *     has been started
   */
  public static IscsiServer start(
      IscsiConfig config, IscsiTargetLookup targets, Consumer<List<Endpoint>> onListening, Env env)
      throws IOException {
    List<ListeningSocket> listeners = ListeningSocket.openAll(config.portals(), config.allowed());
    var server = new IscsiServer(IscsiServerResources.of(config, targets, env), listeners);
    onListening.accept(server.addresses());
    env.io().execute(server.server.watchdog());
    for (ListeningSocket listener : listeners) {
      env.io()
          .execute(
              () -> listener.acceptAll("iscsi", env, socket -> server.admit(listener, socket)));
    }
    return server;
  }

  private void admit(ListeningSocket listener, SocketChannel socket) throws IOException {
    String peer = listener.peer(socket);
    InetAddress from = ((InetSocketAddress) socket.getRemoteAddress()).getAddress();
    int maxLogins = server.config().maxLogins();
    List<IscsiConnection> sameAddressLogins =
        connections.stream().filter(one -> one.isLoggingInFrom(from)).sorted(OLDEST_FIRST).toList();
    // A quarter of the login quota is reserved for other addresses.
    if (sameAddressLogins.size() >= maxLogins - maxLogins / 4) {
      sameAddressLogins.getFirst().evictLogin();
    }
    if (!server.loginQuota().tryAcquire()) {
      LOG.log(
          Level.WARNING,
          "iscsi {0}: connection closed because too many logins are in progress",
          peer);
      socket.close();
      return;
    }
    IscsiConnection connection;
    try {
      var localAddress = (InetSocketAddress) socket.getLocalAddress();
      var peerSocket = new PeerSocket(socket, server.env().ticker());
      connection = new IscsiConnection(peerSocket, peer, from, localAddress, server, new Owner());
    } catch (IOException | RuntimeException | Error e) {
      server.loginQuota().release();
      socket.close();
      throw e;
    }
    connections.add(connection);
    try {
      server.env().io().execute(connection);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      LOG.log(
          Level.WARNING,
          "iscsi {0}: connection closed because no thread can be started for it: {1}",
          peer,
          e.toString());
      connection.refuse();
    }
    if (closed) {
      connection.terminate("closed by the server");
    }
  }

  private final class Owner implements IscsiConnection.Owner {
    @Override
    public void terminateSessions(String target, String reason) {
      // Collect the connections first, because initiators reconnect while other sessions are still
      // being terminated.
      connections.stream()
          .filter(one -> one.hasSessionWith(target))
          .toList()
          .forEach(one -> one.terminate(reason));
    }

    @Override
    public void onClosed(IscsiConnection connection) {
      synchronized (closedSessionTraffic) {
        connection.status().ifPresent(session -> addTraffic(session, closedSessionTraffic));
        connections.remove(connection);
      }
    }
  }

  /** Returns the listening addresses, including ports that the system has chosen. */
  public List<Endpoint> addresses() {
    return listeners.stream().map(ListeningSocket::address).toList();
  }

  /** Returns the number of open connections, including those that are still logging in. */
  int connections() {
    return connections.size();
  }

  /** Returns the number of data bytes currently held in memory. */
  long bytesInFlight() {
    return server.smallMemory().used()
        + server.solicitedMemory().used()
        + server.unsolicitedMemory().used();
  }

  /** Returns the current normal (non-discovery) sessions, oldest first. */
  public List<SessionStatus> sessions() {
    return connections.stream()
        .flatMap(connection -> connection.status().stream())
        .sorted(Comparator.comparing(SessionStatus::since))
        .toList();
  }

  /**
   * Returns the traffic of each target since the server started, including the traffic of closed
   * sessions.
   */
  public Map<String, TargetTraffic> traffic() {
    synchronized (closedSessionTraffic) {
      Map<String, TargetTraffic> all = new TreeMap<>(closedSessionTraffic);
      sessions().forEach(session -> addTraffic(session, all));
      return all;
    }
  }

  private static void addTraffic(SessionStatus session, Map<String, TargetTraffic> to) {
    to.merge(session.target(), TargetTraffic.of(session), TargetTraffic::plus);
  }

  /**
   * Shuts the server down. The server stops accepting logins, waits up to {@link
   * IscsiConfig#drainTimeout} for commands in flight to complete, and then closes every connection.
   * When this method returns, no logical unit is in use.
   */
  @Override
  public void close() throws IOException {
    closed = true;
    for (ListeningSocket listener : listeners) {
      listener.close();
    }
    List<IscsiConnection> all = List.copyOf(connections);
    List<IscsiSession> sessions =
        all.stream().map(IscsiConnection::session).filter(Objects::nonNull).toList();
    sessions.forEach(IscsiSession::drain);
    Ticker ticker = server.env().ticker();
    long drainDeadline = ticker.read() + server.config().drainTimeout().toNanos();
    try {
      for (IscsiSession session : sessions) {
        session.awaitAnswered(drainDeadline - ticker.read());
      }
      sessions.forEach(IscsiSession::sendShutdownNotice);
      long noticeDeadline = ticker.read() + SHUTDOWN_NOTICE_TIMEOUT.toNanos();
      for (IscsiSession session : sessions) {
        session.awaitShutdownNotice(noticeDeadline - ticker.read());
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    sessions.forEach(session -> session.terminate("closed by the server", Level.DEBUG));
    all.forEach(connection -> connection.terminate("closed by the server"));
    try {
      for (IscsiConnection connection : all) {
        connection.awaitClosed(Long.MAX_VALUE);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      server.watchdog().stop();
    }
  }

  /**
   * The traffic counters of a target.
   *
   * @param commands the number of commands accepted
   * @param readBytes the number of data bytes sent to initiators
   * @param writtenBytes the number of data bytes received from initiators
   */
  public record TargetTraffic(long commands, long readBytes, long writtenBytes) {
    public static final TargetTraffic NONE = new TargetTraffic(0, 0, 0);

    static TargetTraffic of(SessionStatus session) {
      return new TargetTraffic(session.commands(), session.readBytes(), session.writtenBytes());
    }

    TargetTraffic plus(TargetTraffic more) {
      return new TargetTraffic(
          commands + more.commands, readBytes + more.readBytes, writtenBytes + more.writtenBytes);
    }
  }

  /**
   * The status of a session, as shown to operators.
   *
   * @param initiator the initiator port that has logged in
   * @param peer the initiator's address
   * @param since the time at which the login completed
   * @param commands the number of commands accepted
   * @param inFlight the number of accepted commands that have no response yet
   * @param readBytes the number of data bytes sent to the initiator
   * @param writtenBytes the number of data bytes received from the initiator
   */
  public record SessionStatus(
      InitiatorPort initiator,
      String target,
      String peer,
      Instant since,
      long commands,
      int inFlight,
      long readBytes,
      long writtenBytes) {}
}
