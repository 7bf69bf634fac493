package io.mirrorctl.iscsi;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.iscsi.IscsiServer.SessionStatus;
import io.mirrorctl.iscsi.IscsiSessions.Ends;
import io.mirrorctl.iscsi.Login.LoginAnswer;
import io.mirrorctl.iscsi.Login.LoginStatus;
import io.mirrorctl.net.ConnectionWatch;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.Line;
import io.mirrorctl.net.Patience;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Quota;
import io.mirrorctl.net.Transport;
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
 * One initiator, from the accepted socket through its login to the end of its session.
 *
 * <p>Threading: {@link #run} in a thread of its own; the other methods from anywhere.
 */
final class IscsiConnection implements Runnable, ConnectionWatch.Watched, IscsiSession.Fate {
  private static final System.Logger LOG = System.getLogger(IscsiConnection.class.getName());

  private static final long GIVING_WAY_NANOS = TimeUnit.SECONDS.toNanos(1);

  private static final long LOOK_AGAIN_NANOS = TimeUnit.MILLISECONDS.toNanos(1);

  /** What a wrong secret costs. */
  private static final Duration PENALTY = Duration.ofSeconds(1);

  /** What its server does for a connection. */
  interface Owner {
    /** Ends all sessions of a target; does not wait. */
    void endAll(String target, String why);

    /** Nothing of the connection is left. */
    void over(IscsiConnection connection);
  }

  private final Line line;
  private final String peer;
  private final InetAddress from;
  private final InetSocketAddress reached;
  private final IscsiResources server;
  private final Owner owner;
  private final long arrival;
  private final CountDownLatch over = new CountDownLatch(1);

  private final ByteBuffer inputMemory = AlignedBuffers.shared().acquire(Input.BUFFER_BYTES);

  private volatile boolean late;
  private volatile @Nullable String endedWhy;
  private volatile @Nullable IscsiSession session;
  private volatile Instant since = Instant.EPOCH;
  private volatile @Nullable Ends ends;

  /** Where it is counted: among the logins first. */
  private Quota place;

  /**
   * Begins, with a place among the unfinished logins.
   *
   * @param peer for people
   * @param from its address
   * @param reached our end of the connection
   */
  IscsiConnection(
      Line line,
      String peer,
      InetAddress from,
      InetSocketAddress reached,
      IscsiResources server,
      Owner owner) {
    this.line = line;
    this.peer = peer;
    this.from = from;
    this.reached = reached;
    this.server = server;
    this.owner = owner;
    this.arrival = server.env().ticker().read();
    this.place = server.logins();
  }

  /** Counts it elsewhere; false if there is no place. */
  private boolean moveTo(Quota next) {
    if (!next.tryTake()) {
      return false;
    }
    place.give();
    place = next;
    return true;
  }

  /** Whether it still logs in, from this address. */
  boolean logsInFrom(InetAddress address) {
    return session == null && from.equals(address);
  }

  /** When it came, by the ticker. */
  long arrival() {
    return arrival;
  }

  /** Ends a login that takes long, as another one from the same address begins. */
  void giveWay() {
    LOG.log(
        Level.INFO,
        "iscsi {0}: closed during login to make room for other logins from the same address",
        peer);
    line.abort();
    try {
      boolean _ = awaitOver(GIVING_WAY_NANOS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** The session it has come to; null during the login. */
  @Nullable IscsiSession session() {
    return session;
  }

  /** Whether it has a session with a target. */
  boolean isAt(String target) {
    Ends known = ends;
    return known != null && known.target().equals(target);
  }

  /** As operators see it; empty during the login, and in sessions for discovery. */
  Optional<SessionStatus> status() {
    IscsiSession begun = session;
    return begun == null || ends == null
        ? Optional.empty()
        : Optional.of(begun.status(peer, since));
  }

  /** Why an older session with the same initiator port ends: two hosts may have one name. */
  String replaces(IscsiConnection before) {
    return from.equals(before.from)
        ? "replaced by a new login"
        : "replaced by a new login from %s, which has the same initiator name as %s; if these are two hosts, give each a name of its own"
            .formatted(InetAddresses.toAddrString(from), InetAddresses.toAddrString(before.from));
  }

  /** Ends it as if the connection were lost; does not wait. */
  void end(String why) {
    endedWhy = why;
    IscsiSession begun = session;
    if (begun == null) {
      line.abort();
    } else {
      begun.cut(why, Level.INFO);
    }
  }

  /** Ends it if no thread serves it. */
  void refuse() {
    line.abort();
    over();
  }

  /** Waits until nothing of it is left; false if the time was not enough. */
  boolean awaitOver(long nanos) throws InterruptedException {
    return over.await(nanos, TimeUnit.NANOSECONDS);
  }

  /** Waits until nothing of it is left, unless it was still open when another one came. */
  void awaitOverOrOpen(IscsiConnection later, long until) throws InterruptedException {
    while (!line.wasOpenAfter(later.arrival) && server.env().ticker().read() - until < 0) {
      line.askWhetherOpen();
      if (awaitOver(LOOK_AGAIN_NANOS)) {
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
      LOG.log(Level.WARNING, "iscsi {0}: closed, {1}", peer, e.getMessage());
    } catch (IOException e) {
      if (late) {
        LOG.log(Level.WARNING, "iscsi {0}: closed, the login took too long", peer);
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

  /** Answers login requests; the session that is to be served, or null if there is none. */
  private @Nullable IscsiSession login() throws IOException, InterruptedException {
    Transport transport = Transport.plain(line);
    var patience = new Patience(server.env().ticker(), server.config().stallLimit());
    var pdu = new PduReader(new Input(transport, inputMemory), patience);
    var login = new Login(server.targets(), server.env().random());
    var responses = new LoginResponses(transport);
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

  /** Begins the session that was agreed on; returns what to answer. */
  private LoginAnswer admit(
      LoginAnswer answer,
      Transport transport,
      PduReader pdu,
      Patience patience,
      LoginResponses responses)
      throws InterruptedException {
    Agreed agreed = answer.agreed().orElseThrow();
    Nexus nexus = null;
    if (agreed.target().isPresent()) {
      var wanted = new Ends(agreed.initiator(), agreed.target().get(), agreed.group());
      if (!server.sessions().enter(wanted, this)) {
        return LoginAnswer.refused(
            LoginStatus.SERVICE_UNAVAILABLE,
            "a disk still holds commands of the session that this login replaces");
      }
      ends = wanted;
      server.sessions().awaitLeft(wanted, this);
    }
    // not before, as a session that was replaced had one
    if (!moveTo(agreed.isDiscovery() ? server.discoveries() : server.places())) {
      return LoginAnswer.refused(
          LoginStatus.OUT_OF_RESOURCES,
          "there are %d sessions already"
              .formatted(
                  agreed.isDiscovery() ? server.config().logins() : server.config().sessions()));
    }
    if (agreed.isDiscovery() && server.targets().offersFor(agreed.initiator().name()).isEmpty()) {
      server
          .targets()
          .refused(
              agreed.initiator().name(), peer, "it looked for targets, and none is offered to it");
    }
    Ends known = ends;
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
      } catch (Targets.Unavailable e) {
        return LoginAnswer.refused(LoginStatus.SERVICE_UNAVAILABLE, e.getMessage());
      }
    }
    since = server.env().wallClock().instant();
    pdu.agreed(agreed);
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
              new TextRequests(server.targets(), agreed, reached),
              server,
              this);
    } catch (RuntimeException | Error e) { // no memory, say
      if (nexus != null) {
        nexus.close();
      }
      throw e;
    }
    session = begun;
    String why = endedWhy;
    if (why != null) {
      begun.cut(why, Level.INFO);
    }
    return answer;
  }

  private void refuse(String initiator, LoginAnswer answer, LoginResponses responses)
      throws IOException, InterruptedException {
    LOG.log(Level.WARNING, "iscsi {0} {1}: login refused, {2}", peer, initiator, answer.reason());
    server.targets().refused(initiator, peer, answer.reason());
    if (answer.status() == LoginStatus.AUTHENTICATION_FAILED) {
      if (!moveTo(server.penalties())) {
        return; // closed: other logins are failing now, which must not make guessing faster
      }
      server.env().sleep(PENALTY);
    }
    responses.send(answer, 0);
  }

  @Override
  public void look(long now) {
    if (now - arrival > server.config().loginLimit().toNanos() && !late) {
      late = true;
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
    place.give();
    over.countDown();
    owner.over(this);
  }
}
