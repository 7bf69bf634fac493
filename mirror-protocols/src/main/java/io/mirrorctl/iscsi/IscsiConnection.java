package io.mirrorctl.iscsi;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.iscsi.IscsiServer.SessionStatus;
import io.mirrorctl.iscsi.IscsiSessionRegistry.SessionKey;
import io.mirrorctl.iscsi.LoginStateMachine.LoginResponse;
import io.mirrorctl.iscsi.LoginStateMachine.LoginStatus;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.ResourceUsageLimiter;
import io.mirrorctl.scsi.Nexus;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The connection of one initiator, from the accepted socket through the login to the end of the
 * session.
 *
 * <p>Threading: {@link #run} runs in its own thread; the other methods may be called from any
 * thread.
 */
final class IscsiConnection
    implements Runnable, ConnectionWatchdog.Watched, IscsiSession.LifecycleListener {
  private static final System.Logger LOG = System.getLogger(IscsiConnection.class.getName());

  private static final long EVICTION_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(1);

  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(1);

  /** The delay before the response to a login that failed authentication. */
  private static final Duration AUTH_FAILURE_DELAY = Duration.ofSeconds(1);

  /** The services that the server provides to a connection. */
  interface Owner {
    /** Terminates all sessions of a target without waiting for them to close. */
    void terminateSessions(String target, String reason);

    /** Called when the connection has closed and released all its resources. */
    void onClosed(IscsiConnection connection);
  }

  private final PeerSocket socket;
  private final String peer;
  private final InetAddress remoteAddress;
  private final InetSocketAddress localAddress;
  private final IscsiServerResources server;
  private final Owner owner;
  private final long acceptedAt;
  private final CountDownLatch closed = new CountDownLatch(1);

  private final ByteBuffer inputMemory =
      AlignedBuffers.shared().acquire(ConnectionInputBuffer.BUFFER_BYTES);

  private volatile boolean loginTimedOut;
  private volatile @Nullable String endReason;
  private volatile @Nullable IscsiSession session;
  private volatile Instant loggedInAt = Instant.EPOCH;
  private volatile @Nullable SessionKey sessionKey;

  /**
   * The quota against which this connection is counted; initially the quota of logins in progress.
   */
  private ResourceUsageLimiter quota;

  /**
   * Creates a connection. The caller must already have counted the new connection against the quota
   * of logins in progress.
   *
   * @param peer a human-readable description of the remote end
   * @param remoteAddress the initiator's address
   * @param localAddress the local end of the connection
   */
  IscsiConnection(
      PeerSocket socket,
      String peer,
      InetAddress remoteAddress,
      InetSocketAddress localAddress,
      IscsiServerResources server,
      Owner owner) {
    this.socket = socket;
    this.peer = peer;
    this.remoteAddress = remoteAddress;
    this.localAddress = localAddress;
    this.server = server;
    this.owner = owner;
    this.acceptedAt = server.env().ticker().read();
    this.quota = server.loginQuota();
  }

  /**
   * Counts this connection against the given quota instead of its current one. Returns false if the
   * given quota is exhausted.
   */
  private boolean tryMoveToQuota(ResourceUsageLimiter next) {
    if (!next.tryAcquire()) {
      return false;
    }
    quota.release();
    quota = next;
    return true;
  }

  /** Returns whether this connection comes from the given address and is still logging in. */
  boolean isLoggingInFrom(InetAddress address) {
    return session == null && remoteAddress.equals(address);
  }

  /** Returns the ticker time at which the connection was accepted. */
  long acceptedAt() {
    return acceptedAt;
  }

  /** Aborts this unfinished login to make room for a new login from the same address. */
  void evictLogin() {
    LOG.log(
        Level.INFO,
        "iscsi {0}: connection closed during login, because its address has too many"
            + " logins in progress",
        peer);
    socket.abort();
    try {
      boolean _ = awaitClosed(EVICTION_TIMEOUT_NANOS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Returns the established session, or null during the login. */
  @Nullable IscsiSession session() {
    return session;
  }

  /** Returns whether this connection has a session with the given target. */
  boolean hasSessionWith(String target) {
    SessionKey key = sessionKey;
    return key != null && key.target().equals(target);
  }

  /**
   * Returns the session status that is shown to operators; empty during the login and for discovery
   * sessions.
   */
  Optional<SessionStatus> status() {
    IscsiSession current = session;
    return current == null || sessionKey == null
        ? Optional.empty()
        : Optional.of(current.status(peer, loggedInAt));
  }

  /**
   * Returns the reason for terminating an older session of the same initiator port. If the two
   * connections come from different addresses, the text warns that two hosts might be using the
   * same initiator name.
   */
  String replacementReason(IscsiConnection previous) {
    return remoteAddress.equals(previous.remoteAddress)
        ? "replaced by a new login"
        : ("replaced by a new login from %s, which has the same initiator name as %s; if"
                + " these are two hosts, give each a name of its own")
            .formatted(
                InetAddresses.toAddrString(remoteAddress),
                InetAddresses.toAddrString(previous.remoteAddress));
  }

  /** Terminates the connection as if it had been lost, without waiting for it to close. */
  void terminate(String reason) {
    endReason = reason;
    IscsiSession current = session;
    if (current == null) {
      socket.abort();
    } else {
      current.terminate(reason, Level.INFO);
    }
  }

  /**
   * Closes the connection and releases its resources. Call this method only if no thread is serving
   * the connection.
   */
  void refuse() {
    socket.abort();
    onClosed();
  }

  /** Waits until the connection has released all its resources. Returns false on timeout. */
  boolean awaitClosed(long nanos) throws InterruptedException {
    return closed.await(nanos, TimeUnit.NANOSECONDS);
  }

  /**
   * Waits for this connection to release all its resources. The wait ends early if the deadline
   * passes. It also ends if a check shows that this connection's socket was still open after the
   * server accepted the connection {@code later}, because the initiator had then not abandoned this
   * connection.
   */
  void awaitClosedOrKnownOpen(IscsiConnection later, long deadline) throws InterruptedException {
    while (!socket.wasOpenAfter(later.acceptedAt) && server.env().ticker().read() - deadline < 0) {
      socket.requestOpenCheck();
      if (awaitClosed(POLL_INTERVAL_NANOS)) {
        return;
      }
    }
  }

  @Override
  public void run() {
    server.watchdog().add(this);
    IscsiSession current = null;
    try {
      current = login();
    } catch (ProtocolViolation e) {
      LOG.log(Level.WARNING, "iscsi {0}: connection closed: {1}", peer, e.getMessage());
    } catch (IOException e) {
      if (loginTimedOut) {
        LOG.log(
            Level.WARNING, "iscsi {0}: connection closed because the login took too long", peer);
      } else {
        LOG.log(Level.DEBUG, "iscsi {0}: connection lost during login: {1}", peer, e.toString());
      }
    } catch (InterruptedException e) {
      LOG.log(Level.DEBUG, "iscsi {0}: interrupted during login", peer);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "iscsi " + peer, e);
    }
    server.watchdog().remove(this);
    if (current == null) {
      refuse();
    } else {
      current.serve();
    }
  }

  /**
   * Processes login requests. Returns the session to serve, or null if the login did not succeed.
   */
  private @Nullable IscsiSession login() throws IOException, InterruptedException {
    BlockingByteStream transport = BlockingByteStream.plain(socket);
    var stallTimeout =
        new MessageTransferTimeout(server.env().ticker(), server.config().stallTimeout());
    var pdu = new PduReader(new ConnectionInputBuffer(transport, inputMemory), stallTimeout);
    var login = new LoginStateMachine(server.targets(), server.env().random());
    var codec = new LoginPduCodec(transport);
    while (pdu.next()) {
      LoginResponse response = login.handle(codec.readRequest(pdu));
      if (response.parameters().isPresent()) {
        response = admit(response, transport, pdu, stallTimeout, codec);
      }
      if (response.isRefused()) {
        refuse(login.initiator(), response, codec);
        return null;
      }
      IscsiSession current = session;
      try {
        codec.send(response, current == null ? 0 : server.sessions().nextTsih());
      } catch (IOException e) {
        if (current == null) {
          throw e;
        }
        current.terminate("connection lost during login", Level.DEBUG);
      }
      if (current != null) {
        return current;
      }
    }
    return null;
  }

  /** Starts the negotiated session and returns the login response to send. */
  private LoginResponse admit(
      LoginResponse response,
      BlockingByteStream transport,
      PduReader pdu,
      MessageTransferTimeout stallTimeout,
      LoginPduCodec codec)
      throws InterruptedException {
    LoginParameters parameters = response.parameters().orElseThrow();
    Nexus nexus = null;
    if (parameters.target().isPresent()) {
      var wanted =
          new SessionKey(parameters.initiator(), parameters.target().get(), parameters.group());
      if (!server.sessions().register(wanted, this)) {
        return LoginResponse.refused(
            LoginStatus.SERVICE_UNAVAILABLE,
            "the previous session of this initiator still has commands in flight on a disk");
      }
      sessionKey = wanted;
      server.sessions().awaitAbandonedSessions(wanted, this);
    }
    // The session quota is taken only now, because a replaced session had to release its share
    // first.
    if (!tryMoveToQuota(
        parameters.isDiscovery() ? server.discoveryQuota() : server.sessionQuota())) {
      return LoginResponse.refused(
          LoginStatus.OUT_OF_RESOURCES,
          "the limit of %d sessions has been reached"
              .formatted(
                  parameters.isDiscovery()
                      ? server.config().maxLogins()
                      : server.config().maxSessions()));
    }
    if (parameters.isDiscovery()
        && server.targets().offersFor(parameters.initiator().name()).isEmpty()) {
      server
          .targets()
          .onLoginRefused(
              parameters.initiator().name(),
              peer,
              "the initiator ran a discovery, but no target is offered to it");
    }
    SessionKey key = sessionKey;
    if (key != null) {
      try {
        nexus =
            server
                .targets()
                .connect(
                    key.target(),
                    key.initiator(),
                    key.group(),
                    () -> terminate("the target is not offered to the initiator any more"));
      } catch (IscsiTargetLookup.UnavailableException e) {
        return LoginResponse.refused(LoginStatus.SERVICE_UNAVAILABLE, e.getMessage());
      }
    }
    loggedInAt = server.env().wallClock().instant();
    pdu.applyLoginParameters(parameters);
    IscsiSession current;
    try {
      current =
          new IscsiSession(
              peer,
              transport,
              pdu,
              stallTimeout,
              parameters,
              codec.cmdSn(),
              codec.statSn() + 1,
              nexus,
              new TextRequestHandler(server.targets(), parameters, localAddress),
              server,
              this);
    } catch (RuntimeException | Error e) { // For example, out of memory.
      if (nexus != null) {
        nexus.close();
      }
      throw e;
    }
    session = current;
    String reason = endReason;
    if (reason != null) {
      current.terminate(reason, Level.INFO);
    }
    return response;
  }

  private void refuse(String initiator, LoginResponse response, LoginPduCodec codec)
      throws IOException, InterruptedException {
    LOG.log(Level.WARNING, "iscsi {0} {1}: login refused: {2}", peer, initiator, response.reason());
    server.targets().onLoginRefused(initiator, peer, response.reason());
    if (response.status() == LoginStatus.AUTHENTICATION_FAILED) {
      if (!tryMoveToQuota(server.authDelayQuota())) {
        // Too many logins are failing to delay them all. Close without a response, because an
        // immediate response would speed up the guessing of secrets.
        return;
      }
      server.env().sleep(AUTH_FAILURE_DELAY);
    }
    codec.send(response, 0);
  }

  @Override
  public void check(long now) {
    if (now - acceptedAt > server.config().loginTimeout().toNanos() && !loginTimedOut) {
      loginTimedOut = true;
      socket.abort();
    }
  }

  @Override
  public void onLost(String reason) {
    if (sessionKey != null) {
      server.targets().onSessionLost(sessionKey.target(), sessionKey.initiator(), reason);
    }
  }

  @Override
  public void resetTarget() {
    if (sessionKey != null) {
      owner.terminateSessions(sessionKey.target(), "the initiator has reset the target");
    }
  }

  @Override
  public void onClosed() {
    if (sessionKey != null) {
      server.sessions().unregister(sessionKey, this);
    }
    AlignedBuffers.shared().release(inputMemory);
    quota.release();
    closed.countDown();
    owner.onClosed(this);
  }
}
