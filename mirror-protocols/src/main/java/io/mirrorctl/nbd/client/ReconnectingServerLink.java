package io.mirrorctl.nbd.client;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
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
 * The link between an NBD device and its server. The link maintains a session, reconnects when the
 * session is lost, and decides whether to resend or fail the requests that were in flight.
 *
 * <p>If a session is lost before acknowledged writes have been flushed, the server may have lost
 * those writes. After a possible data loss, every request fails with {@link
 * IoFailure#VOLATILE_LOSS} until {@link #acknowledgeLoss} is called. On a shared device, every lost
 * session counts as a possible data loss, because other nodes also write to the device. Some
 * servers, such as the mirrorctl disk server, report a storage ID. If the storage ID is unchanged
 * after a reconnect, no data was lost. If data loss is ruled out, requests wait for the next
 * session and are resent. Requests of every type can safely be resent. When the retry limit
 * expires, the waiting requests fail and new requests fail immediately. The link keeps trying to
 * reconnect even after the retry limit has expired. It stops only if {@link #stop} is called, or if
 * the server has fenced this node and no write that it may have received is waiting.
 *
 * <p>Before a new session accepts requests, the link verifies the disk's identity with a {@link
 * DiskIdentityCheck}. An outage lasts until a new session has passed the disk identity check.
 *
 * <p>Threading: any thread may call {@link #submit} and the accessors. A background thread, called
 * the keeper, waits for a session to end and opens the next session. This object's monitor guards
 * all state. No thread holds the monitor during a blocking operation or a call to a session.
 */
final class ReconnectingServerLink {
  private static final System.Logger LOG = System.getLogger(NbdDevice.class.getName());

  private static final Failure CLOSED = new Failure(IoFailure.CLOSED, "the device is closed");

  private static final Failure ABANDONED =
      new Failure(IoFailure.GONE, "this node cannot reach the server, but another node can");

  private static final Failure LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the connection was lost after the server had acknowledged writes that were"
              + " not flushed; it may have lost them");

  private static final Failure SHARED_LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the connection was lost; the server may have lost writes from this node or other nodes");

  private static final Failure STORAGE_LOSS =
      new Failure(
          IoFailure.VOLATILE_LOSS,
          "the server's host was restarted; it may have lost writes that were not flushed");

  private final ClientSession.Setup setup;
  private final UnflushedWrites unflushed;
  private final Env env;
  private final String name;

  private volatile NegotiatedExport export;

  private final DiskIdentityCheck identityCheck;

  /** The session that accepts requests, or null if there is no usable session. */
  private volatile ClientSession usableSession;

  /** The current session, even if it is not allowed to accept requests; null between sessions. */
  @GuardedBy("this")
  private ClientSession session;

  /** The last session that was able to accept requests. */
  @GuardedBy("this")
  private Optional<LostSession> lastUsableSession;

  /**
   * The requests that are waiting for a session. This object's monitor guards the queue. Failed
   * requests are always reported without holding the monitor.
   */
  private final ReconnectWaitQueue parked = new ReconnectWaitQueue();

  /**
   * The reason why the server might have lost writes, or null if no data loss is suspected. A call
   * to {@link #acknowledgeLoss} resets this field to null.
   */
  @GuardedBy("this")
  private Failure suspectedLoss;

  /**
   * The storage ID that the server reported in the last session, or empty if the server reported no
   * ID.
   */
  @GuardedBy("this")
  private Optional<UUID> storageId;

  @GuardedBy("this")
  private final ServerOutageState outage;

  @GuardedBy("this")
  private final InDoubtWrites inDoubtWrites;

  @GuardedBy("this")
  private long reconnects;

  @GuardedBy("this")
  private boolean closing;

  /** The failure reported for requests once the link is closing. */
  @GuardedBy("this")
  private Failure closeFailure = CLOSED;

  /**
   * The background thread that reconnects to the server. The field is set only during a connection
   * attempt, because other threads are allowed to interrupt the background thread only at that
   * time.
   */
  @GuardedBy("this")
  private Thread connectingThread;

  @GuardedBy("this")
  private boolean keeperEnded;

  private ReconnectingServerLink(ClientSession.Setup setup, ClientSession first) {
    this.setup = setup;
    this.unflushed = setup.unflushed();
    this.env = setup.env();
    this.name = setup.uri().toString();
    this.export = first.export();
    this.identityCheck = new DiskIdentityCheck(setup, export);

    this.inDoubtWrites = new InDoubtWrites(env.ticker());
    this.outage = new ServerOutageState(env.ticker(), setup.config().retryLimit());
    this.session = first;
    this.lastUsableSession = first.asLost();
    this.storageId = export.storageId();
    this.usableSession = first;
  }

  /** Opens the link's first session. If the attempt fails, it is not retried. */
  static ReconnectingServerLink open(ClientSession.Setup setup) throws IOException {
    if (setup.uri().tls()) {
      // The first use of TLS in a process is slow, so TLS is initialized before the connect timeout
      // starts.
      setup.config().tls().check();
    }
    var first = ClientSession.open(setup, Optional.empty(), setup.connectDeadline());
    var link = new ReconnectingServerLink(setup, first);
    try {
      setup.env().io().execute(() -> link.runKeeper(first));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      var cause =
          new IOException(
              "cannot start a thread to maintain the connection: " + noThread, noThread);
      first.abort(cause);
      throw cause;
    }
    return link;
  }

  /**
   * Returns the export that the first session negotiated. Every later session is compatible with
   * that export. Only {@link #remeasure} changes its size.
   */
  NegotiatedExport export() {
    return export;
  }

  /** Asks the server of a pool for the size of the file, and uses the size if it has increased. */
  void remeasure() throws IOException {
    if (setup.isPoolFile(export)) {
      growTo(NbdExportInfoQuery.sizeBytes(setup.route(), setup.config(), env));
    }
  }

  private synchronized void growTo(long bytes) {
    export = export.withSize(Math.max(bytes, export.sizeBytes()));
  }

  // ---- for the device ----------------------------------------------------------------------

  /** Submits a request, and guarantees that it eventually completes or fails. */
  void submit(NbdRequest request) {
    while (true) {
      ClientSession current = usableSession;
      if (current != null && current.submit(request)) {
        return;
      }
      Failure refusal;
      synchronized (this) {
        refusal = closing ? closeFailure : suspectedLoss != null ? suspectedLoss : outage.failure();
        if (refusal == null && (usableSession == current || usableSession == null)) {
          // Either there is no session, or the keeper has not yet noticed that the session has
          // ended.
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
   * Submits a request like {@link #submit(NbdRequest)}, but the request starts only when its batch
   * is submitted.
   *
   * @return false if the request would have to wait for a session, in which case nothing was done
   */
  boolean submit(NbdRequest request, Batch batch) {
    ClientSession current = usableSession;
    return current != null && current.submit(request, batch, this::submit);
  }

  /** Returns the direct reader of the session that accepts requests, if it has one. */
  Optional<DirectReader> directReader() {
    ClientSession current = usableSession;
    return current == null ? Optional.empty() : current.directReader();
  }

  /** Throws an exception if the device is closed. */
  synchronized void checkOpen(String device) throws DeviceException {
    if (closing) {
      throw new DeviceException(IoFailure.CLOSED, device + ": " + CLOSED.text());
    }
  }

  /**
   * Withdraws a request that has not been sent to any server. Returns false if the request can no
   * longer be withdrawn.
   */
  synchronized boolean withdraw(NbdRequest request) {
    return parked.withdraw(request);
  }

  /** See {@link io.mirrorctl.core.block.VolatileCacheDevice#acknowledgeLoss}. */
  synchronized void acknowledgeLoss() {
    if (suspectedLoss != null) {
      // No request has been served since the data loss was suspected, so only the writes that may
      // have been lost are forgotten.
      unflushed.forget();
      suspectedLoss = null;
      updateUsableSession();
    }
  }

  /** See {@link io.mirrorctl.core.block.VolatileCacheDevice#hasWritesInDoubt}. */
  synchronized boolean isInDoubt() {
    return inDoubtWrites.mayStillExecute(closing);
  }

  /** See {@link io.mirrorctl.core.block.VolatileCacheDevice#cancelRetryExtension}. */
  synchronized void cancelRetryExtension() {
    outage.extend(Duration.ZERO);
    notifyAll();
  }

  /** See {@link DiskServerSessionRecovery#lostSession}. */
  synchronized Optional<LostSession> lostSession() {
    return session == null && !closing ? lastUsableSession : Optional.empty();
  }

  /**
   * Stops trying to reconnect after the loss of the given session. This method fails all current
   * and future requests, and returns true. If the link has reconnected since that session was lost,
   * this method does nothing and returns false, because the requests might already have been
   * resent.
   */
  boolean abandon(LostSession expected) {
    synchronized (this) {
      if (!lostSession().equals(Optional.of(expected))) {
        return false;
      }
      closeFailure = ABANDONED;
      beginClosing();
    }
    parked.reportFailures();
    return true;
  }

  /**
   * Stops reconnecting, and fails the waiting requests and all later ones. Requests in flight end
   * when the server replies or the session is lost. This method does not block.
   */
  void stop(Failure cause) {
    synchronized (this) {
      if (!closing) {
        closeFailure = cause;
        beginClosing();
      }
    }
    parked.reportFailures();
  }

  DiskIdentityCheck identityCheck() {
    return identityCheck;
  }

  /**
   * Returns the storage ID that the server reported in the last session. A session that fails the
   * disk identity check does not update the ID.
   */
  Optional<UUID> storageId() {
    synchronized (this) {
      return storageId;
    }
  }

  /** Aborts the current session, if there is one. */
  void abortSession(DeviceException cause) {
    currentSession().ifPresent(current -> current.abort(cause));
  }

  private synchronized Optional<ClientSession> currentSession() {
    return Optional.ofNullable(session);
  }

  synchronized NbdStatus status() {
    NbdStatus.Connection connection =
        closing
            ? NbdStatus.Connection.CLOSED
            : session != null
                ? NbdStatus.Connection.CONNECTED
                : outage.failure() != null
                    ? NbdStatus.Connection.GONE
                    : NbdStatus.Connection.RECONNECTING;
    String text = session != null ? "" : outage.describe();
    return new NbdStatus(connection, text, suspectedLoss != null, reconnects);
  }

  /**
   * Closes the link. Requests that were already submitted to the session are allowed to complete,
   * and all other requests fail. This method disconnects from the server after the submitted
   * requests have completed, and returns once all threads have ended. If the calling thread is
   * interrupted, the method stops waiting for the server.
   *
   * @param disconnectCookie the cookie to send with the disconnect request
   */
  void close(long disconnectCookie) {
    ClientSession last;
    synchronized (this) {
      last = session;
      beginClosing();
    }
    parked.reportFailures();
    if (last != null) {
      last.finish(disconnectCookie);
    }
    awaitKeeper(last);
  }

  @GuardedBy("this")
  private void beginClosing() {
    closing = true;
    updateUsableSession();
    parked.failAll(closeFailure);
    if (connectingThread != null) {
      connectingThread.interrupt();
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
          last.abort(new DeviceException(IoFailure.CLOSED, "interrupted while closing the device"));
        }
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  // ---- the keeper --------------------------------------------------------------------------

  private void runKeeper(ClientSession first) {
    Thread thread = Thread.currentThread();
    String idleName = thread.getName();
    thread.setName("nbd-keeper " + name);
    var backoff = new ReconnectDelay(env.random());
    try {
      ClientSession current = first;
      while (current != null) {
        long since = env.ticker().read();
        current.awaitEnd();
        backoff.onConnectionEnded(env.ticker().read() - since, current.hasReceivedReply());
        boolean last = !handleSessionEnd(current, current == first);
        parked.reportFailures();
        current = last ? null : reconnect(backoff);
      }
    } finally {
      thread.setName(idleName);
      synchronized (this) {
        closing = true;
        updateUsableSession();
        parked.failAll(closeFailure);
      }
      parked.reportFailures();
      onKeeperExit();
    }
  }

  private synchronized void onKeeperExit() {
    keeperEnded = true;
    notifyAll();
  }

  /**
   * Decides whether to resend or fail the requests of a session that has ended. Returns false if
   * the link is closing.
   */
  private synchronized boolean handleSessionEnd(ClientSession ended, boolean first) {
    session = null;
    updateUsableSession();
    List<NbdRequest> unanswered = ended.unansweredRequests();
    boolean sessionWorked = first || ended.hasReceivedReply() || unanswered.isEmpty();
    outage.onSessionEnded(sessionWorked, unanswered, ended.reason());
    if (sessionWorked) {
      outage.extend(ended.timeLeft());
    }
    boolean timedOut = DeviceException.kindOf(ended.reason()) == IoFailure.TIMEOUT;
    // A mirrorctl server terminates the old session before it accepts the next one.
    inDoubtWrites.onSessionEnded(
        timedOut
            && storageId.isEmpty()
            && unanswered.stream().anyMatch(NbdRequest::mayHaveModifiedData));
    parked.addFirst(unanswered);
    if (closing) {
      parked.failAll(closeFailure);
      return false;
    }
    log(Level.WARNING, "connection lost; requests in flight: " + unanswered.size());
    if (storageId.isEmpty() && setup.config().node().isPresent()) {
      recordSuspectedLoss(SHARED_LOSS.withCause(ended.reason()));
    } else if (storageId.isEmpty() && unflushed.exist()) {
      recordSuspectedLoss(LOSS.withCause(ended.reason()));
    } // In all other cases, the next session will reveal whether the server has lost writes.
    var _ = failIfRetryLimitExpired();
    return true;
  }

  /**
   * Reconnects to the server. Returns the new session, or null if the device was closed before a
   * session was established.
   */
  private ClientSession reconnect(ReconnectDelay backoff) {
    while (awaitNextAttempt(backoff.nextDelayNanos())) {
      Deadline full = setup.connectDeadline();
      Deadline deadline = full.orEarlier(retryDeadline(full));
      try {
        identityCheck.probe(deadline);
        ClientSession next = ClientSession.open(setup, Optional.of(export), deadline);
        identityCheck.check(next, deadline);
        if (install(next)) {
          return next;
        }
      } catch (IOException e) {
        backoff.onAttemptFailed();
        onAttemptFailed(e, deadline.equals(full));
      } catch (RuntimeException | OutOfMemoryError e) {
        // Threads or memory are exhausted, or there is a bug. Treat this as a failed attempt, so
        // that the array member does not hang.
        backoff.onAttemptFailed();
        onAttemptFailed(new IOException("connecting failed unexpectedly: " + e, e), true);
      }
    }
    return null;
  }

  /**
   * Waits before a connection attempt. If the retry limit expires during the wait, this method
   * fails the queued requests. Returns false if the link is closing.
   */
  private boolean awaitNextAttempt(long nanos) {
    long until = env.ticker().read() + nanos;
    while (true) {
      parked.reportFailures();
      synchronized (this) {
        if (closing) {
          return false;
        }
        if (failIfRetryLimitExpired()) {
          continue;
        }
        long now = env.ticker().read();
        long left = until - now;
        if (left <= 0) {
          connectingThread = Thread.currentThread();
          return true;
        }
        if (outage.failure() == null) {
          left = Math.min(left, outage.deadline().atNanos() - now);
        }
        try {
          TimeUnit.NANOSECONDS.timedWait(this, left);
        } catch (InterruptedException e) {
          // Ignore the interrupt. The link owns this thread and stops it through the closing flag.
        }
      }
    }
  }

  /**
   * Returns the deadline for reconnecting. The waiting requests fail when this deadline passes.
   * Returns {@code withoutLimit} if the link is already failing all new requests.
   */
  private synchronized Deadline retryDeadline(Deadline withoutLimit) {
    return outage.failure() != null ? withoutLimit : outage.deadline();
  }

  @GuardedBy("this")
  private void clearConnectingThread() {
    connectingThread = null;
    // A late interrupt must not affect the next operation.
    var _ = Thread.interrupted();
  }

  private void onAttemptFailed(IOException e, boolean hadFullTimeout) {
    synchronized (this) {
      clearConnectingThread();
      boolean isNewError = outage.onAttemptFailed(e, hadFullTimeout);
      log(isNewError ? Level.INFO : Level.DEBUG, "cannot reconnect yet");
      // A server refuses a fenced node even while its disk is still executing that node's writes.
      if (e instanceof ClientHandshake.NodeRefusedException
          && !closing
          && !parked.hasSentWrites()) {
        log(Level.WARNING, "the server has refused this node permanently");
        closeFailure = new Failure(IoFailure.GONE, ServerOutageState.describe(e), e);
        beginClosing();
      } else if (e instanceof ClientSession.IncompatibleException && outage.failure() == null) {
        outage.failWith(new Failure(IoFailure.GONE, ServerOutageState.describe(e), e));
        parked.failAll(outage.failure());
      }
      var _ = failIfRetryLimitExpired();
    }
    parked.reportFailures();
  }

  /**
   * Starts using a session. If the session's handshake did not deliver all pending fence requests
   * to the server, this method discards the session instead and returns false.
   */
  private boolean install(ClientSession next) {
    List<NbdRequest> waiting;
    boolean unwanted;
    synchronized (this) {
      clearConnectingThread();
      setup.pendingFences().markDelivered(next.fencedNodes());
      if (setup.pendingFences().hasPending() && !closing) {
        // Another node was added to the list of nodes to fence after this session had sent it.
        next.abort(new DeviceException(IoFailure.CLOSED, "not used"));
        return false;
      }
      session = next;
      lastUsableSession = next.asLost();
      Optional<UUID> newStorageId = next.export().storageId();
      if (!storageId.equals(newStorageId)) {
        storageId = newStorageId;
        recordSuspectedLoss(STORAGE_LOSS);
      }
      updateUsableSession();
      waiting = parked.takeAll();
      outage.onConnected();
      inDoubtWrites.onConnected();
      reconnects++;
      unwanted = closing;
    }
    parked.reportFailures();
    LOG.log(Level.INFO, () -> name + ": connected again");
    waiting.forEach(this::submit);
    if (unwanted) {
      next.finish(0);
    }
    return true;
  }

  /**
   * Fails the queued requests if the retry limit has just expired. Returns true only for the call
   * that first detects the expiry.
   */
  @GuardedBy("this")
  private boolean failIfRetryLimitExpired() {
    boolean expired = outage.expireIfDue();
    if (expired) {
      log(Level.WARNING, "the retry limit has expired; failed requests: " + parked.size());
      parked.failAll(outage.failure());
    }
    return expired;
  }

  @GuardedBy("this")
  private void recordSuspectedLoss(Failure cause) {
    suspectedLoss = cause;
    parked.failAll(cause);
  }

  /**
   * Allows the current session to accept requests, if there is a session. Requests are still
   * refused if the link is closing, or if a possible data loss has not been acknowledged.
   */
  @GuardedBy("this")
  private void updateUsableSession() {
    usableSession = closing || suspectedLoss != null ? null : session;
  }

  @GuardedBy("this")
  private void log(Level level, String message) {
    LOG.log(level, "{0}: {1}: {2}", name, message, outage.describe());
  }
}
