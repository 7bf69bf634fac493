package io.mirrorctl.nbd.client;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NbdRequest.Failure;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;

/**
 * Keeps a session with the server, renews it when it is lost, and decides what becomes of the
 * requests under way.
 *
 * <p>When a session is lost and the server had answered writes that no flush covers, then it may
 * have forgotten them: every request fails with {@link IoFailure#VOLATILE_LOSS} until {@link
 * #acknowledgeLoss}. So they do at every loss of a session if the device is shared, as other nodes
 * have written too. A server that says what storage it has, as our disk server does, has lost
 * nothing as long as that is the same. Otherwise requests wait for the next session and are sent
 * again, which is harmless for all of them. After the retry limit they fail, and so do new ones at
 * once, but the search for the server goes on.
 *
 * <p>A new session takes requests when its disk has been {@linkplain DiskCheck checked}. Until then
 * the outage lasts.
 *
 * <p>Threading: {@link #submit} and the accessors from any thread. One thread, the keeper, waits
 * for the end of a session and makes the next one. The monitor guards all state and is not held
 * while anything waits; sessions are asked to do things outside of it.
 */
final class ServerLink {
  private static final System.Logger LOG = System.getLogger(NbdDevice.class.getName());

  private static final Failure CLOSED = new Failure(IoFailure.CLOSED, "the device is closed");

  private static final Failure ABANDONED =
      new Failure(IoFailure.GONE, "this node does not reach the server, but another node does");

  private static final Failure LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the connection was lost after the server had acknowledged writes that were"
              + " not flushed; it may have lost them");

  private static final Failure SHARED_LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the connection was lost; the server may have lost writes, of this node or of others");

  private static final Failure STORAGE_LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the server's host was restarted; it may have lost writes that were not flushed");

  private final ClientSession.Setup setup;
  private final UnflushedWrites unflushed;
  private final Env env;
  private final String name;

  private final ServerExport export;

  private final DiskCheck disk;

  /** The session that takes requests; null while there is none or it may not be used. */
  private volatile ClientSession open;

  /** The present session, whether or not it may be used; null between two. */
  @GuardedBy("this")
  private ClientSession session;

  /** The last session that could take requests. */
  @GuardedBy("this")
  private Optional<LostSession> latest;

  /** Used under the lock, which is never held while failures are reported. */
  private final ParkedRequests parked = new ParkedRequests();

  /** Why answered writes may be lost, if so and nobody has acknowledged that. */
  @GuardedBy("this")
  private Failure loss;

  /** What the server of the last session had, if it reports that. */
  @GuardedBy("this")
  private Optional<UUID> storage;

  @GuardedBy("this")
  private final Outage outage;

  @GuardedBy("this")
  private final Doubt doubt;

  @GuardedBy("this")
  private long reconnects;

  @GuardedBy("this")
  private boolean closing;

  /** How requests fail from then on. */
  @GuardedBy("this")
  private Failure closed = CLOSED;

  /** The keeper, while it is trying to connect and may be interrupted. */
  @GuardedBy("this")
  private Thread connecting;

  @GuardedBy("this")
  private boolean keeperEnded;

  private ServerLink(ClientSession.Setup setup, ClientSession first) {
    this.setup = setup;
    this.unflushed = setup.unflushed();
    this.env = setup.env();
    this.name = setup.uri().toString();
    this.export = first.export();
    this.disk = new DiskCheck(setup, export);

    this.doubt = new Doubt(env.ticker());
    this.outage = new Outage(env.ticker(), setup.config().retryLimit());
    this.session = first;
    this.latest = first.asLost();
    this.storage = export.storage();
    this.open = first;
  }

  /** Connects for the first time; that is not retried. */
  static ServerLink open(ClientSession.Setup setup) throws IOException {
    if (setup.uri().tls()) {
      // The first use of TLS in a process is slow, so it happens before the timeout starts.
      setup.config().tls().check();
    }
    var first = ClientSession.open(setup, Optional.empty(), setup.connectDeadline());
    var link = new ServerLink(setup, first);
    try {
      setup.env().io().execute(() -> link.keep(first));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      var why = new IOException("there is no thread to keep the connection: " + noThread, noThread);
      first.breakOff(why);
      throw why;
    }
    return link;
  }

  /** What the server agreed to first, and still does in every later session. */
  ServerExport export() {
    return export;
  }

  // ---- for users ---------------------------------------------------------------------------

  /** Sees to it that the request ends, now or later, in whatever way. */
  void submit(NbdRequest request) {
    while (true) {
      ClientSession now = open;
      if (now != null && now.submit(request)) {
        return;
      }
      Failure refusal;
      synchronized (this) {
        refusal = closing ? closed : loss != null ? loss : outage.verdict();
        if (refusal == null && (open == now || open == null)) {
          // the keeper has not noticed the end of the session yet, or there is no session
          parked.add(request);
          return;
        }
      }
      if (refusal != null) {
        request.fail(refusal);
        return;
      }
    }
  }

  /**
   * The same for a request that begins when a batch is submitted.
   *
   * @return false, and nothing was done, if it would have to wait for a session
   */
  boolean submit(NbdRequest request, Batch with) {
    ClientSession now = open;
    return now != null && now.submit(request, with, this::submit);
  }

  /** Refuses if the device is closed. */
  synchronized void checkOpen(String device) throws DeviceException {
    if (closing) {
      throw new DeviceException(IoFailure.CLOSED, device + ": " + CLOSED.text());
    }
  }

  /** Takes a request back that no server has seen; false if it is too late for that. */
  synchronized boolean withdraw(NbdRequest request) {
    return parked.withdraw(request);
  }

  /** See {@link io.mirrorctl.core.block.VolatileDevice#acknowledgeLoss}. */
  synchronized void acknowledgeLoss() {
    if (loss != null) {
      // nothing was served since the loss, so this forgets just what may be lost
      unflushed.forget();
      loss = null;
      admit();
    }
  }

  /** See {@link io.mirrorctl.core.block.VolatileDevice#isInDoubt}. */
  synchronized boolean isInDoubt() {
    return doubt.exists(closing);
  }

  /** See {@link io.mirrorctl.core.block.VolatileDevice#hurry}. */
  synchronized void hurry() {
    outage.extend(Duration.ZERO);
    notifyAll();
  }

  /** See {@link RemoteSessions#lost}. */
  synchronized Optional<LostSession> lostSession() {
    return session == null && !closing ? latest : Optional.empty();
  }

  /** Fails all requests for good, unless a session after this one may have sent them again. */
  boolean abandon(LostSession cut) {
    synchronized (this) {
      if (!lostSession().equals(Optional.of(cut))) {
        return false;
      }
      closed = ABANDONED;
      beginClosing();
    }
    parked.tellOfFailures();
    return true;
  }

  DiskCheck disk() {
    return disk;
  }

  /** What the server of the last session had, which was the right one. */
  Optional<UUID> storage() {
    synchronized (this) {
      return storage;
    }
  }

  /** Ends the present session, if there is one. */
  void breakOff(DeviceException why) {
    present().ifPresent(now -> now.breakOff(why));
  }

  private synchronized Optional<ClientSession> present() {
    return Optional.ofNullable(session);
  }

  synchronized NbdStatus status() {
    NbdStatus.Connection connection =
        closing
            ? NbdStatus.Connection.CLOSED
            : session != null
                ? NbdStatus.Connection.CONNECTED
                : outage.verdict() != null
                    ? NbdStatus.Connection.GONE
                    : NbdStatus.Connection.RECONNECTING;
    String text = session != null ? "" : outage.words();
    return new NbdStatus(connection, text, loss != null, reconnects);
  }

  /**
   * Lets requests end that the server has, fails the others, says goodbye and returns when all
   * threads have ended. An interrupt cuts the waiting for the server short.
   *
   * @param goodbye the cookie of the last request
   */
  void close(long goodbye) {
    ClientSession last;
    synchronized (this) {
      last = session;
      beginClosing();
    }
    parked.tellOfFailures();
    if (last != null) {
      last.finish(goodbye);
    }
    awaitKeeper(last);
  }

  @GuardedBy("this")
  private void beginClosing() {
    closing = true;
    admit();
    parked.fail(closed);
    if (connecting != null) {
      connecting.interrupt();
    }
    notifyAll();
  }

  private synchronized void awaitKeeper(ClientSession last) {
    boolean interrupted = false;
    while (!keeperEnded) {
      try {
        wait();
      } catch (InterruptedException e) {
        interrupted = true;
        if (last != null) {
          last.breakOff(new DeviceException(IoFailure.CLOSED, "closed in a hurry"));
        }
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  // ---- the keeper --------------------------------------------------------------------------

  private void keep(ClientSession first) {
    Thread thread = Thread.currentThread();
    String idleName = thread.getName();
    thread.setName("nbd-keeper " + name);
    var backoff = new ReconnectDelay(env.random());
    try {
      ClientSession present = first;
      while (present != null) {
        long since = env.ticker().read();
        present.awaitEnd();
        backoff.ended(env.ticker().read() - since, present.answeredAny());
        boolean last = !takeApart(present, present == first);
        parked.tellOfFailures();
        present = last ? null : reconnect(backoff);
      }
    } finally {
      thread.setName(idleName);
      synchronized (this) {
        closing = true;
        admit();
        parked.fail(CLOSED);
      }
      parked.tellOfFailures();
      keeperEnds();
    }
  }

  private synchronized void keeperEnds() {
    keeperEnded = true;
    notifyAll();
  }

  /** Decides about all requests of a session that has ended; false if it was the last one. */
  private synchronized boolean takeApart(ClientSession ended, boolean first) {
    session = null;
    admit();
    List<NbdRequest> left = ended.orphans();
    boolean ofUse = first || ended.answeredAny() || left.isEmpty();
    outage.sessionEnded(ofUse, left, ended.reason());
    if (ofUse) {
      outage.extend(ended.timeLeft());
    }
    boolean cutOff = DeviceException.kindOf(ended.reason()) == IoFailure.TIMEOUT;
    // our own servers end what they had before they take the next session
    doubt.sessionEnded(
        cutOff && storage.isEmpty() && left.stream().anyMatch(NbdRequest::mayChange));
    parked.addFirst(left);
    if (closing) {
      parked.fail(CLOSED);
      return false;
    }
    log(Level.WARNING, "connection lost; requests in flight: " + left.size());
    if (storage.isEmpty() && setup.config().node().isPresent()) {
      lost(SHARED_LOSS.by(ended.reason()));
    } else if (storage.isEmpty() && unflushed.exist()) {
      lost(LOSS.by(ended.reason()));
    } // else the next session shows it
    var _ = giveUpIfLate();
    return true;
  }

  /** Finds the server again; null if the device was closed instead. */
  private ClientSession reconnect(ReconnectDelay backoff) {
    while (pause(backoff.pauseNanos())) {
      Deadline full = setup.connectDeadline();
      Deadline deadline = full.orEarlier(retryDeadline(full));
      try {
        disk.look(deadline);
        ClientSession next = ClientSession.open(setup, Optional.of(export), deadline);
        disk.check(next, deadline);
        if (install(next)) {
          return next;
        }
      } catch (IOException e) {
        backoff.failed();
        attemptFailed(e, deadline.equals(full));
      } catch (RuntimeException | OutOfMemoryError e) {
        // no thread or memory now, or a bug; the members of an array must not hang on it
        backoff.failed();
        attemptFailed(new IOException("connecting failed unexpectedly: " + e, e), true);
      }
    }
    return null;
  }

  /** Waits before an attempt, and lets no request wait beyond the limit; false if closed. */
  private boolean pause(long nanos) {
    long until = env.ticker().read() + nanos;
    while (true) {
      parked.tellOfFailures();
      synchronized (this) {
        if (closing) {
          return false;
        }
        if (giveUpIfLate()) {
          continue;
        }
        long now = env.ticker().read();
        long left = until - now;
        if (left <= 0) {
          connecting = Thread.currentThread();
          return true;
        }
        if (outage.verdict() == null) {
          left = Math.min(left, outage.deadline().atNanos() - now);
        }
        try {
          TimeUnit.NANOSECONDS.timedWait(this, left);
        } catch (InterruptedException e) {
          // this thread belongs to the link, which has another way to end it
        }
      }
    }
  }

  /** When the requests that wait now must fail; without limit once they do so at once. */
  private synchronized Deadline retryDeadline(Deadline withoutLimit) {
    return outage.verdict() != null ? withoutLimit : outage.deadline();
  }

  @GuardedBy("this")
  private void connectingIsOver() {
    connecting = null;
    // an interrupt that came too late must not hit what comes next
    var _ = Thread.interrupted();
  }

  private void attemptFailed(IOException e, boolean hadFullTime) {
    synchronized (this) {
      connectingIsOver();
      boolean news = outage.attemptFailed(e, hadFullTime);
      log(news ? Level.INFO : Level.DEBUG, "cannot connect again yet");
      if (e instanceof ClientSession.IncompatibleException && outage.verdict() == null) {
        outage.giveUp(new Failure(IoFailure.GONE, Outage.words(e), e));
        parked.fail(outage.verdict());
      }
      var _ = giveUpIfLate();
    }
    parked.tellOfFailures();
  }

  /** Begins to use a session; false if the server has to refuse somebody first. */
  private boolean install(ClientSession next) {
    List<NbdRequest> waiting;
    boolean unwanted;
    synchronized (this) {
      connectingIsOver();
      setup.owed().paid(next.refused());
      if (setup.owed().any() && !closing) {
        // a node to refuse has come up since this session sent the server its list
        next.breakOff(new DeviceException(IoFailure.CLOSED, "not used"));
        return false;
      }
      session = next;
      latest = next.asLost();
      Optional<UUID> now = next.export().storage();
      if (!storage.equals(now)) {
        storage = now;
        lost(STORAGE_LOSS);
      }
      admit();
      waiting = parked.takeAll();
      outage.connected();
      doubt.connected();
      reconnects++;
      unwanted = closing;
    }
    parked.tellOfFailures();
    LOG.log(Level.INFO, () -> name + ": connected again");
    waiting.forEach(this::submit);
    if (unwanted) {
      next.finish(0);
    }
    return true;
  }

  /** Returns whether requests have been given up just now. */
  @GuardedBy("this")
  private boolean giveUpIfLate() {
    boolean late = outage.givesUp();
    if (late) {
      log(Level.WARNING, "given up for now, requests that fail: " + parked.size());
      parked.fail(outage.verdict());
    }
    return late;
  }

  @GuardedBy("this")
  private void lost(Failure why) {
    loss = why;
    parked.fail(why);
  }

  /** Lets requests in if there is a session and nothing stands against it. */
  @GuardedBy("this")
  private void admit() {
    open = closing || loss != null ? null : session;
  }

  @GuardedBy("this")
  private void log(Level level, String what) {
    LOG.log(level, "{0}: {1}: {2}", name, what, outage.words());
  }
}
