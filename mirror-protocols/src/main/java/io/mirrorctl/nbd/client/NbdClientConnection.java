package io.mirrorctl.nbd.client;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ProtocolViolation;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/**
 * A negotiated NBD connection that carries many concurrent requests.
 *
 * <p>Threading: the thread that submits a request normally also sends it. If another thread is
 * already sending, that thread sends the new request too. The thread that calls {@link #run}
 * becomes the reader thread and reads the replies. A request that is the only one in flight
 * therefore costs one hand-off between threads, and concurrent requests share system calls. The
 * socket never blocks; the reader thread sends any data that the socket does not accept
 * immediately.
 *
 * <p>Locks: a thread holds {@code sendLock} when it writes to the socket. A thread acquires {@code
 * sendLock} before the lock of {@link PendingRequestTracker}. Neither lock is held across a
 * blocking operation.
 *
 * <p>Termination: a connection ends exactly once, for whatever reason, and notifies its owner.
 * After that notification, no thread accesses the buffers of the unanswered requests; see {@link
 * #unansweredRequests}.
 */
final class NbdClientConnection implements ReplyReader.Requests {
  private static final int RECEIVE_BYTES = 256 << 10;

  /**
   * The maximum number of consecutive socket writes that a thread performs when it submits a
   * request. The reader thread sends any remaining data.
   */
  private static final int MAX_CALLER_ROUNDS = 16;

  /**
   * The maximum number of consecutive reads or sends on the reader thread. The limit lets the
   * reader thread do its other work, such as checking timeouts.
   */
  private static final int MAX_READER_ROUNDS = 64;

  private final ClientSocket socket;
  private final Optional<HostLivenessMonitor> hostMonitor;
  private final UnflushedWrites unflushed;
  private volatile Duration requestTimeout;
  private final Env env;
  private final String name;
  private final Consumer<NbdClientConnection> onEnded;
  private final ReplyReader replies;
  private final ByteBuffer receiveBuffer = AlignedBuffers.allocateSparse(RECEIVE_BYTES);

  private final ReentrantLock sendLock = new ReentrantLock();

  /**
   * The outgoing request stream. Guarded by {@code sendLock}, but a thread may call {@code
   * sending()} without the lock.
   */
  private final RequestBatchWriter writer = new RequestBatchWriter();

  private final PendingRequestTracker requests;

  /** The requests that are waiting for their batch to be submitted, grouped by batch. */
  private final Map<Batch, SubmitHook> hooks = new ConcurrentHashMap<>();

  /**
   * Whether the socket's send buffer is full. The reader thread resumes sending when the buffer has
   * room again.
   */
  private volatile boolean blocked;

  /** The reason why the connection must end, or null if no reason has been recorded. */
  private final AtomicReference<IOException> reason = new AtomicReference<>();

  private volatile boolean receivedReply;

  /** The cookie to send with the disconnect request. */
  private volatile long disconnectCookie;

  /** The time at which the reader thread last checked for overdue replies. */
  private long checkedNanos;

  /** Whether any data has arrived since the last timeout check. */
  private boolean receivedSinceCheck;

  /**
   * The approximate time at which data last arrived from the server. This field is updated only
   * during timeout checks.
   */
  private long lastReceivedNanos;

  /** See {@link #timeLeft}. */
  private volatile Duration timeLeft = Duration.ZERO;

  private List<NbdRequest> unanswered = List.of();

  /**
   * Creates a connection on a negotiated socket.
   *
   * @param onEnded called once by the reader thread, as its last action
   */
  NbdClientConnection(
      ClientSocket socket,
      NegotiatedExport export,
      ClientSession.Setup setup,
      Consumer<NbdClientConnection> onEnded) {
    this.socket = socket;
    this.hostMonitor =
        export.toleratesResets() ? Optional.of(new HostLivenessMonitor(socket)) : Optional.empty();
    this.unflushed = setup.unflushed();
    this.requestTimeout = setup.config().requestTimeout();
    this.env = setup.env();
    this.name = setup.uri().toString();
    this.onEnded = onEnded;
    this.replies = new ReplyReader(export, this);
    this.requests = new PendingRequestTracker(env.ticker(), socket::wakeup);
    this.lastReceivedNanos = env.ticker().read();
  }

  // ---- for the owner -----------------------------------------------------------------------

  /** Changes the request timeout. The new timeout also applies to requests in flight. */
  void setRequestTimeout(Duration limit) {
    requestTimeout = limit;
  }

  /**
   * Submits a request, and takes ownership of it. If the connection ends before it has completed
   * the request, {@link #unansweredRequests} returns the request.
   *
   * @return false if this connection no longer accepts requests, in which case nothing was done
   */
  boolean submit(NbdRequest request) {
    if (!requests.add(request)) {
      return false;
    }
    send(MAX_CALLER_ROUNDS);
    return true;
  }

  /**
   * Submits a request like {@link #submit(NbdRequest)}, but as part of a batch. The connection
   * sends all requests of a batch together when the caller submits the batch.
   *
   * @param fallback the callback that receives the request if this connection ends before the batch
   *     is submitted
   */
  boolean submit(NbdRequest request, Batch batch, Consumer<NbdRequest> fallback) {
    if (!requests.announce()) {
      return false;
    }
    SubmitHook hook = hooks.get(batch); // Only one thread at a time uses a batch.
    if (hook == null) {
      hook = new SubmitHook(batch, fallback);
      hooks.put(batch, hook);
      batch.onSubmit(hook);
    }
    hook.batched.add(request);
    return true;
  }

  private final class SubmitHook implements Runnable {
    private final Batch batch;
    private final Consumer<NbdRequest> fallback;
    private final List<NbdRequest> batched = new ArrayList<>();

    private SubmitHook(Batch batch, Consumer<NbdRequest> fallback) {
      this.batch = batch;
      this.fallback = fallback;
    }

    @Override
    public void run() {
      hooks.remove(batch);
      if (requests.addAnnounced(batched)) {
        send(MAX_CALLER_ROUNDS);
      } else {
        batched.forEach(fallback);
      }
    }
  }

  /** Returns the number of unanswered requests. */
  int load() {
    return requests.size();
  }

  /**
   * Stops accepting requests, and disconnects cleanly once the pending requests have been answered.
   *
   * @param cookie the cookie to send with the disconnect request
   */
  void finish(long cookie) {
    disconnectCookie = cookie;
    requests.startDraining();
    socket.wakeup();
  }

  /**
   * Ends the connection as soon as possible, and records the reason unless one is already recorded.
   * Requests submitted from now on are not sent.
   */
  void abort(IOException cause) {
    reason.compareAndSet(null, cause);
    requests.end();
    socket.wakeup();
  }

  /** Returns the reason why the connection ended, or null if it was closed cleanly. */
  IOException reason() {
    return reason.get();
  }

  /** Returns whether the server has replied to at least one request. */
  boolean hasReceivedReply() {
    return receivedReply;
  }

  /**
   * Returns how much of the request timeout was left when the connection ended. The value is
   * meaningful only if the server's host was unresponsive at that time.
   */
  Duration timeLeft() {
    return timeLeft;
  }

  /**
   * Returns the unanswered requests, oldest first. Call this method only after the connection has
   * ended.
   */
  List<NbdRequest> unansweredRequests() {
    return unanswered;
  }

  // ---- sending -----------------------------------------------------------------------------

  private void send(int rounds) {
    // A thread that cannot acquire the lock may return, because the holder checks for unsent
    // requests after unlocking.
    while (!blocked
        && reason.get() == null
        && requests.hasSendableRequest()
        && sendLock.tryLock()) {
      try {
        if (!blocked) {
          sendLocked(rounds);
        }
      } finally {
        sendLock.unlock();
      }
      requests.completeForbidden();
    }
  }

  @GuardedBy("sendLock")
  private void sendLocked(int rounds) {
    try {
      if (writer.send(socket, () -> requests.next(writer, unflushed), rounds)
          != RequestBatchWriter.Result.ALL_SENT) {
        blocked = true;
        socket.setWriteInterest(true);
      }
    } catch (IOException e) {
      abort(e);
    } catch (RuntimeException | Error e) {
      abort(new IOException("sending failed unexpectedly: " + e, e));
    }
  }

  private void resumeSending() throws IOException {
    sendLock.lock();
    try {
      blocked = false;
      socket.setWriteInterest(false);
      sendLocked(MAX_READER_ROUNDS);
    } finally {
      sendLock.unlock();
    }
    requests.completeForbidden();
  }

  // ---- the reader thread -------------------------------------------------------------------

  /** Serves the connection until it ends. */
  void run() {
    Thread thread = Thread.currentThread();
    String idleName = thread.getName();
    thread.setName("nbd-reader " + name);
    try {
      serve();
    } catch (IOException e) {
      abort(e);
    } catch (RuntimeException | Error e) {
      abort(new IOException("reading failed unexpectedly: " + e, e));
    } finally {
      try {
        end();
      } finally {
        thread.setName(idleName);
        onEnded.accept(this);
      }
    }
  }

  private void serve() throws IOException {
    // Bytes of the first replies may have arrived with the end of the TLS handshake.
    boolean more = socket.mayHaveBufferedInput();
    boolean quiet = false;
    while (reason.get() == null) {
      int ready = more ? socket.poll() : socket.await(selectTimeoutMillis(quiet));
      // No code should interrupt this thread. Clear the flag, because the selector would otherwise
      // stop blocking.
      var _ = Thread.interrupted();
      if ((ready & SelectionKey.OP_WRITE) != 0) {
        resumeSending();
      }
      if (more || ready != 0) {
        more = receive();
        send(MAX_READER_ROUNDS);
      }
      quiet = ready == 0;
      checkTimeouts();
      if (requests.isDrained()) {
        return;
      }
    }
  }

  /**
   * Returns how many milliseconds to wait for the socket to become ready. Zero means that the wait
   * has no time limit.
   */
  private long selectTimeoutMillis(boolean quiet) {
    return quiet && requests.readerMaySleep() ? 0 : tickMillis();
  }

  /** Returns the interval between checks for overdue replies. */
  private long tickMillis() {
    return Math.clamp(requestTimeout.toMillis() / 8, 1, hostMonitor.isPresent() ? 250 : 1000);
  }

  /** Reads the available data, and returns whether more data might be available. */
  private boolean receive() throws IOException {
    for (int round = 0; round < MAX_READER_ROUNDS; round++) {
      ByteBuffer direct = replies.directSink();
      ByteBuffer into = direct == null ? receiveBuffer : direct;
      int n = socket.read(into);
      if (n < 0) {
        throw new EOFException("the server closed the connection");
      }
      if (n == 0) {
        return false;
      }
      receivedSinceCheck = true;
      boolean drained = into.hasRemaining() && !socket.mayHaveBufferedInput();
      IoCompletionGroup.deliver(() -> processReceived(direct));
      if (drained || reason.get() != null) {
        return false;
      }
    }
    return true;
  }

  private void processReceived(ByteBuffer direct) {
    try {
      if (direct != null) {
        replies.onDirectRead();
        return;
      }
      receiveBuffer.flip();
      replies.consume(receiveBuffer);
      receiveBuffer.compact();
    } catch (IOException e) {
      abort(e);
    }
  }

  @Override
  public NbdRequest findPending(long cookie) throws ProtocolViolation {
    return requests.findInFlight(cookie);
  }

  @Override
  public void onReply(long cookie, NbdRequest request) throws IOException {
    checkFullySent(request);
    receivedReply = true;
    boolean complete = request.onReplyComplete(unflushed);
    requests.onReply(cookie, request, complete);
    if (complete) {
      request.complete();
    }
  }

  /**
   * Rejects a reply that arrives before its request has been sent completely. Accepting the reply
   * would complete the request, and the caller could then reuse a buffer that is still being sent.
   */
  private void checkFullySent(NbdRequest request) throws ProtocolViolation {
    if (writer.sending() != request) {
      return;
    }
    // Another thread may have just finished sending the request without having recorded that yet.
    sendLock.lock();
    try {
      if (writer.sending() == request) {
        throw new ProtocolViolation(
            "received a reply to a " + request + " that has not been fully sent");
      }
    } finally {
      sendLock.unlock();
    }
  }

  private void checkTimeouts() throws DeviceException {
    long now = env.ticker().read();
    if (now - checkedNanos < tickMillis() * 1_000_000) {
      return;
    }
    checkedNanos = now;
    if (receivedSinceCheck) {
      receivedSinceCheck = false;
      lastReceivedNanos = now;
    }
    long waiting = now - requests.waitingSince(now);
    long silent = Math.min(waiting, now - lastReceivedNanos);
    if (hostMonitor.isPresent()) {
      boolean isUnreachable = hostMonitor.get().isUnreachable(silent);
      long left =
          hostMonitor.get().isProbing() ? Math.max(0, requestTimeout.toNanos() - waiting) : 0;
      // Record the remaining time now, because the kernel may close the connection.
      timeLeft = Duration.ofNanos(left);
      if (isUnreachable) {
        throw new DeviceException(IoFailure.TIMEOUT, "the server's host does not respond");
      }
    }
    if (waiting > requestTimeout.toNanos()) {
      throw new DeviceException(
          IoFailure.TIMEOUT,
          "the server has not answered a request for %d ms".formatted(requestTimeout.toMillis()));
    }
  }

  private void end() {
    requests.end();
    try {
      closeSocket();
    } finally {
      // A submitting thread may still be writing to the socket. That write returns immediately, and
      // no new write starts.
      sendLock.lock();
      try {
        unanswered = requests.removeAll();
      } finally {
        sendLock.unlock();
      }
    }
  }

  private void closeSocket() {
    IOException cause = reason.get();
    boolean shutdown = cause instanceof DeviceException e && e.failure() == IoFailure.GONE;
    if (cause == null || shutdown) {
      disconnect();
      socket.close();
    } else {
      socket.abort();
    }
  }

  private void disconnect() {
    sendLock.lock();
    try {
      writer.disconnect(socket, disconnectCookie);
    } catch (IOException e) {
      // The disconnect request is only a courtesy to the server.
    } finally {
      sendLock.unlock();
    }
  }
}
