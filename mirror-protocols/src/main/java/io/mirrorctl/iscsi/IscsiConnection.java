package io.mirrorctl.iscsi;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.iscsi.IscsiServer.SessionStatus;
import io.mirrorctl.iscsi.IscsiSessionRegistry.SessionKey;
import io.mirrorctl.iscsi.Login.LoginAnswer;
import io.mirrorctl.iscsi.Login.LoginStatus;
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
    void endAll(String target, String why);

    /** Called when the connection has closed and released all its resources. */
    void over(IscsiConnection connection);
  }

  private final PeerSocket line;
  private final String peer;
  private final InetAddress from;
  private final InetSocketAddress reached;
  private final IscsiServerResources server;
  private final Owner owner;
  private final long arrival;
  private final CountDownLatch over = new CountDownLatch(1);

  private final ByteBuffer inputMemory =
      AlignedBuffers.shared().acquire(ConnectionInputBuffer.BUFFER_BYTES);

  private volatile boolean loginTimedOut;
  private volatile @Nullable String endReason;
  private volatile @Nullable IscsiSession session;
  private volatile Instant since = Instant.EPOCH;
  private volatile @Nullable SessionKey ends;

  /**
   * The quota against which this connection is counted; initially the quota of logins in progress.
   */
  private ResourceUsageLimiter quota;

  /**
   * Creates a connection. The caller must already have counted the new connection against the quota
   * of logins in progress.
   *
   * @param peer a human-readable description of the remote end
   * @param from the initiator's address
   * @param reached the local end of the connection
   */
  IscsiConnection(
      PeerSocket line,
      String peer,
      InetAddress from,
      InetSocketAddress reached,
      IscsiServerResources server,
      Owner owner) {
    this.line = line;
    this.peer = peer;
    this.from = from;
    this.reached = reached;
    this.server = server;
    this.owner = owner;
    this.arrival = server.env().ticker().read();
    this.quota = server.logins();
  }

  /** Moves this connection to another quota. Returns false if that quota is exhausted. */
  private boolean moveTo(ResourceUsageLimiter next) {
    if (!next.tryTake()) {
      return false;
    }
    quota.give();
    quota = next;
    return true;
  }

  /** Returns whether this connection comes from the given address and is still logging in. */
  boolean isLoggingInFrom(InetAddress address) {
    return session == null && from.equals(address);
  }

  /** Returns the ticker time at which the connection was accepted. */
  long arrival() {
    return arrival;
  }

  /** Aborts this unfinished login to make room for a new login from the same address. */
  void evictLogin() {
    LOG.log(
        Level.INFO,
        "iscsi {0}: connection closed during login, because its address has too many"
            + " logins in progress",
        peer);
    line.abort();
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
    SessionKey known = ends;
    return known != null && known.target().equals(target);
  }

  /**
   * Returns the session status that is shown to operators; empty during the login and for discovery
   * sessions.
   */
  Optional<SessionStatus> status() {
    IscsiSession begun = session;
    return begun == null || ends == null
        ? Optional.empty()
        : Optional.of(begun.status(peer, since));
  }

  /**
   * Returns the reason for terminating an older session of the same initiator port. If the
   * addresses differ, the text warns that two hosts may share an initiator name.
   */
  String replacementReason(IscsiConnection before) {
    return from.equals(before.from)
        ? "replaced by a new login"
        : ("replaced by a new login from %s, which has the same initiator name as %s; if"
                + " these are two hosts, give each a name of its own")
            .formatted(InetAddresses.toAddrString(from), InetAddresses.toAddrString(before.from));
  }

  /** Terminates the connection as if it had been lost, without waiting for it to close. */
  void end(String why) {
    endReason = why;
    IscsiSession begun = session;
    if (begun == null) {
      line.abort();
    } else {
      begun.cut(why, Level.INFO);
    }
  }

  /**
   * Closes the connection and releases its resources. Used for a connection that no thread is
   * serving.
   */
  void refuse() {
    line.abort();
    over();
  }

  /** Waits until the connection has released all its resources. Returns false on timeout. */
  boolean awaitClosed(long nanos) throws InterruptedException {
    return over.await(nanos, TimeUnit.NANOSECONDS);
  }

  /**
   * Waits for this connection to release all its resources. The wait ends early if the deadline
   * passes. It also ends if this connection turns out to have been open when {@code later} was accepted, which shows that the initiator had not abandoned it.
   */
  void awaitClosedOrKnownOpen(IscsiConnection later, long until) throws InterruptedException {
    while (!line.wasOpenAfter(later.arrival) && server.env().ticker().read() - until < 0) {
      line.requestOpenCheck();
      if (awaitClosed(POLL_INTERVAL_NANOS)) {
        return;
      }
    }
  }

  @Override
  public void run() {
    server.watch().add(this);
    IscsiSession begun = null;
    try {
      begun = login();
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
    server.watch().remove(this);
    if (begun == null) {
      refuse();
    } else {
      begun.serve();
    }
  }

  /**
   * Processes login requests. Returns the session to serve, or null if the login did not succeed.
   */
  private @Nullable IscsiSession login() throws IOException, InterruptedException {
    BlockingByteStream transport = BlockingByteStream.plain(line);
    var patience = new MessageTransferTimeout(server.env().ticker(), server.config().stallLimit());
    var pdu = new PduReader(new ConnectionInputBuffer(transport, inputMemory), patience);
    var login = new Login(server.targets(), server.env().random());
    var responses = new LoginPduCodec(transport);
    while (pdu.next()) {
      LoginAnswer answer = login.answer(responses.request(pdu));
      if (answer.agreed().isPresent()) {
        answer = admit(answer, transport, pdu, patience, responses);
      }
      if (answer.isRefused()) {
        refuse(login.initiator(), answer, responses);
        return null;
      }
      IscsiSession begun = session;
      try {
        responses.send(answer, begun == null ? 0 : server.sessions().number());
      } catch (IOException e) {
        if (begun == null) {
          throw e;
        }
        begun.cut("connection lost during login", Level.DEBUG);
      }
      if (begun != null) {
        return begun;
      }
    }
    return null;
  }

  /** Starts the negotiated session and returns the login response to send. */
  private LoginAnswer admit(
      LoginAnswer answer,
      BlockingByteStream transport,
      PduReader pdu,
      MessageTransferTimeout patience,
      LoginPduCodec responses)
      throws InterruptedException {
    LoginParameters agreed = answer.agreed().orElseThrow();
    Nexus nexus = null;
    if (agreed.target().isPresent()) {
      var wanted = new SessionKey(agreed.initiator(), agreed.target().get(), agreed.group());
      if (!server.sessions().enter(wanted, this)) {
        return LoginAnswer.refused(
            LoginStatus.SERVICE_UNAVAILABLE,
            "the previous session of this initiator still has commands in flight on a disk");
      }
      ends = wanted;
      server.sessions().awaitAbandonedSessions(wanted, this);
    }
    // The session quota is taken only now, because a replaced session had to release its share
    // first.
    if (!moveTo(agreed.isDiscovery() ? server.discoveries() : server.places())) {
      return LoginAnswer.refused(
          LoginStatus.OUT_OF_RESOURCES,
          "the limit of %d sessions has been reached"
              .formatted(
                  agreed.isDiscovery() ? server.config().logins() : server.config().sessions()));
    }
    if (agreed.isDiscovery() && server.targets().offersFor(agreed.initiator().name()).isEmpty()) {
      server
          .targets()
          .refused(
              agreed.initiator().name(),
              peer,
              "the initiator ran a discovery, but no target is offered to it");
    }
    SessionKey known = ends;
    if (known != null) {
      try {
        nexus =
            server
                .targets()
                .connect(
                    known.target(),
                    known.initiator(),
                    known.group(),
                    () -> end("the target is not offered to the initiator any more"));
      } catch (IscsiTargetLookup.Unavailable e) {
        return LoginAnswer.refused(LoginStatus.SERVICE_UNAVAILABLE, e.getMessage());
      }
    }
    since = server.env().wallClock().instant();
    pdu.applyLoginParameters(agreed);
    IscsiSession begun;
    try {
      begun =
          new IscsiSession(
              peer,
              transport,
              pdu,
              patience,
              agreed,
              responses.command(),
              responses.status() + 1,
              nexus,
              new TextRequestHandler(server.targets(), agreed, reached),
              server,
              this);
    } catch (RuntimeException | Error e) { // For example, out of memory.
      if (nexus != null) {
        nexus.close();
      }
      throw e;
    }
    session = begun;
    String why = endReason;
    if (why != null) {
      begun.cut(why, Level.INFO);
    }
    return answer;
  }

  private void refuse(String initiator, LoginAnswer answer, LoginPduCodec responses)
      throws IOException, InterruptedException {
    LOG.log(Level.WARNING, "iscsi {0} {1}: login refused: {2}", peer, initiator, answer.reason());
    server.targets().refused(initiator, peer, answer.reason());
    if (answer.status() == LoginStatus.AUTHENTICATION_FAILED) {
      if (!moveTo(server.penalties())) {
        // Too many logins are failing to delay them all. Close without a response, because an
        // immediate response would speed up the guessing of secrets.
        return;
      }
      server.env().sleep(AUTH_FAILURE_DELAY);
    }
    responses.send(answer, 0);
  }

  @Override
  public void check(long now) {
    if (now - arrival > server.config().loginLimit().toNanos() && !loginTimedOut) {
      loginTimedOut = true;
      line.abort();
    }
  }

  @Override
  public void lost(String why) {
    if (ends != null) {
      server.targets().lost(ends.target(), ends.initiator(), why);
    }
  }

  @Override
  public void resetTarget() {
    if (ends != null) {
      owner.endAll(ends.target(), "the initiator has reset the target");
    }
  }

  @Override
  public void over() {
    if (ends != null) {
      server.sessions().leave(ends, this);
    }
    AlignedBuffers.shared().release(inputMemory);
    quota.give();
    over.countDown();
    owner.over(this);
  }
}
