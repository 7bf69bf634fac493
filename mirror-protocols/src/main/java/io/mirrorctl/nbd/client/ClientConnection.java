package io.mirrorctl.nbd.client;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.block.DeviceException;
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
 * One negotiated connection that carries many requests at a time.
 *
 * <p>Threading: a request is sent by the thread that submits it, unless another is sending, which
 * then takes it along; answers are read by the thread in {@link #run}. So a lone request costs one
 * hand-over between threads, and many at once share system calls. The socket never blocks: what it
 * does not take at once is sent by the reading thread.
 *
 * <p>Locks: {@code sendLock} is held while bytes are put on the socket, and the one of {@link
 * ConnectionRequests} inside it; neither across anything that waits.
 *
 * <p>End: a connection ends once, for whatever reason, and says so to its owner. By then nobody
 * touches the buffers of the requests that are left, see {@link #orphans}.
 */
final class ClientConnection implements ReplyReader.Requests {
  private static final int RECEIVE_BYTES = 256 << 10;

  /** Rounds of sending after which a caller leaves the rest to the reading thread. */
  private static final int CALLER_ROUNDS = 16;

  /** Rounds of reading or sending after which the reading thread looks at its other duties. */
  private static final int READER_ROUNDS = 64;

  private final ClientSocket socket;
  private final Optional<HostWatch> host;
  private final UnflushedWrites unflushed;
  private volatile Duration requestTimeout;
  private final Env env;
  private final String name;
  private final Consumer<ClientConnection> whenEnded;
  private final ReplyReader replies;
  private final ByteBuffer received = ByteBuffer.allocateDirect(RECEIVE_BYTES);

  private final ReentrantLock sendLock = new ReentrantLock();

  /** Used under {@code sendLock}, except for the question what it is sending. */
  private final RequestStream stream = new RequestStream();

  private final ConnectionRequests requests;

  /** What each batch will bring. */
  private final Map<Batch, SubmitHook> hooks = new ConcurrentHashMap<>();

  /** The socket is full; the reading thread will go on sending. */
  private volatile boolean blocked;

  /** Why the connection must end; null while it need not. */
  private final AtomicReference<IOException> reason = new AtomicReference<>();

  private volatile boolean answeredAny;

  /** The cookie of the last request. */
  private volatile long goodbye;

  /** When the reading thread last looked for late answers. */
  private long checkedNanos;

  /** Whether anything has come since. */
  private boolean heard;

  /** When it last had, before such a look. */
  private long heardNanos;

  /** See {@link #timeLeft}. */
  private volatile Duration timeLeft = Duration.ZERO;

  private List<NbdRequest> orphans = List.of();

  /**
   * @param whenEnded called once by the reading thread, as its last act
   */
  ClientConnection(
      ClientSocket socket,
      ServerExport export,
      ClientSession.Setup setup,
      Consumer<ClientConnection> whenEnded) {
    this.socket = socket;
    this.host = export.toleratesResets() ? Optional.of(new HostWatch(socket)) : Optional.empty();
    this.unflushed = setup.unflushed();
    this.requestTimeout = setup.config().requestTimeout();
    this.env = setup.env();
    this.name = setup.uri().toString();
    this.whenEnded = whenEnded;
    this.replies = new ReplyReader(export, this);
    this.requests = new ConnectionRequests(env.ticker(), socket::wakeup);
    this.heardNanos = env.ticker().read();
  }

  // ---- for the owner -----------------------------------------------------------------------

  /** Changes the request timeout, also for requests in flight. */
  void answerWithin(Duration limit) {
    requestTimeout = limit;
  }

  /**
   * Takes a request over, to answer it or to leave it among the {@link #orphans}.
   *
   * @return false, and nothing was done, if this connection takes no more requests
   */
  boolean submit(NbdRequest request) {
    if (!requests.add(request)) {
      return false;
    }
    send(CALLER_ROUNDS);
    return true;
  }

  /**
   * The same when the batch is submitted, for all requests in it together.
   *
   * @param otherwise gets the request then if this connection has ended in between
   */
  boolean submit(NbdRequest request, Batch with, Consumer<NbdRequest> otherwise) {
    if (!requests.announce()) {
      return false;
    }
    SubmitHook hook = hooks.get(with); // a batch is used by one thread at a time
    if (hook == null) {
      hook = new SubmitHook(with, otherwise);
      hooks.put(with, hook);
      with.onSubmit(hook);
    }
    hook.all.add(request);
    return true;
  }

  private final class SubmitHook implements Runnable {
    private final Batch batch;
    private final Consumer<NbdRequest> otherwise;
    private final List<NbdRequest> all = new ArrayList<>();

    private SubmitHook(Batch batch, Consumer<NbdRequest> otherwise) {
      this.batch = batch;
      this.otherwise = otherwise;
    }

    @Override
    public void run() {
      hooks.remove(batch);
      if (requests.addAnnounced(all)) {
        send(CALLER_ROUNDS);
      } else {
        all.forEach(otherwise);
      }
    }
  }

  /** Requests that are not answered yet. */
  int load() {
    return requests.size();
  }

  /**
   * Takes no more requests, and ends in order when those that are there have been answered.
   *
   * @param cookie of the last request
   */
  void finish(long cookie) {
    goodbye = cookie;
    requests.finish();
    socket.wakeup();
  }

  /**
   * Ends as soon as possible, for this reason unless there is one already. What is submitted from
   * now on is not sent.
   */
  void breakOff(IOException why) {
    reason.compareAndSet(null, why);
    requests.end();
    socket.wakeup();
  }

  /** Why the connection ended; null if it was finished in order. */
  IOException reason() {
    return reason.get();
  }

  /** Whether the server has answered a request at all. */
  boolean answeredAny() {
    return answeredAny;
  }

  /** How much of the request timeout was left, if it ended while the server's host was silent. */
  Duration timeLeft() {
    return timeLeft;
  }

  /** The requests without an answer, oldest first, once the connection has ended. */
  List<NbdRequest> orphans() {
    return orphans;
  }

  // ---- sending -----------------------------------------------------------------------------

  private void send(int rounds) {
    // a thread that finds the lock taken may leave: the holder checks again after unlocking
    while (!blocked && reason.get() == null && requests.anyToSend() && sendLock.tryLock()) {
      try {
        if (!blocked) {
          sendLocked(rounds);
        }
      } finally {
        sendLock.unlock();
      }
      requests.tellForbidden();
    }
  }

  @GuardedBy("sendLock")
  private void sendLocked(int rounds) {
    try {
      if (stream.send(socket, () -> requests.next(stream, unflushed), rounds)
          != RequestStream.Result.ALL_SENT) {
        blocked = true;
        socket.wantWrite(true);
      }
    } catch (IOException e) {
      breakOff(e);
    } catch (RuntimeException | Error e) {
      breakOff(new IOException("sending failed unexpectedly: " + e, e));
    }
  }

  private void sendOn() throws IOException {
    sendLock.lock();
    try {
      blocked = false;
      socket.wantWrite(false);
      sendLocked(READER_ROUNDS);
    } finally {
      sendLock.unlock();
    }
    requests.tellForbidden();
  }

  // ---- the reading thread ------------------------------------------------------------------

  /** Serves the connection until it ends. */
  void run() {
    Thread thread = Thread.currentThread();
    String idleName = thread.getName();
    thread.setName("nbd-reader " + name);
    try {
      serve();
    } catch (IOException e) {
      breakOff(e);
    } catch (RuntimeException | Error e) {
      breakOff(new IOException("reading failed unexpectedly: " + e, e));
    } finally {
      try {
        end();
      } finally {
        thread.setName(idleName);
        whenEnded.accept(this);
      }
    }
  }

  private void serve() throws IOException {
    // bytes of the first replies may have come in with the end of the TLS handshake
    boolean more = socket.holdsBytesBack();
    boolean quiet = false;
    while (reason.get() == null) {
      int ready = more ? socket.poll() : socket.await(patience(quiet));
      // nobody has a reason to interrupt this thread, and waiting would no longer work
      var _ = Thread.interrupted();
      if ((ready & SelectionKey.OP_WRITE) != 0) {
        sendOn();
      }
      if (more || ready != 0) {
        more = receive();
        send(READER_ROUNDS);
      }
      quiet = ready == 0;
      checkTimeouts();
      if (requests.finished()) {
        return;
      }
    }
  }

  /** How long to wait for the socket, in milliseconds; zero: until it is ready. */
  private long patience(boolean quiet) {
    return quiet && requests.readerMayDoze() ? 0 : tickMillis();
  }

  /** How often to look whether the server is late. */
  private long tickMillis() {
    return Math.clamp(requestTimeout.toMillis() / 8, 1, host.isPresent() ? 250 : 1000);
  }

  /** Reads what is there; returns whether there is more at hand. */
  private boolean receive() throws IOException {
    for (int round = 0; round < READER_ROUNDS; round++) {
      ByteBuffer direct = replies.directSink();
      ByteBuffer into = direct == null ? received : direct;
      int n = socket.read(into);
      if (n < 0) {
        throw new EOFException("the server closed the connection");
      }
      if (n == 0) {
        return false;
      }
      heard = true;
      boolean drained = into.hasRemaining() && !socket.holdsBytesBack();
      Burst.of(() -> take(direct));
      if (drained || reason.get() != null) {
        return false;
      }
    }
    return true;
  }

  private void take(ByteBuffer direct) {
    try {
      if (direct != null) {
        replies.filled();
        return;
      }
      received.flip();
      replies.consume(received);
      received.compact();
    } catch (IOException e) {
      breakOff(e);
    }
  }

  @Override
  public NbdRequest waiting(long cookie) throws ProtocolViolation {
    return requests.waiting(cookie);
  }

  @Override
  public void answered(long cookie, NbdRequest request) throws IOException {
    checkWhollySent(request);
    answeredAny = true;
    boolean over = request.answered(unflushed);
    requests.answered(cookie, request, over);
    if (over) {
      request.complete();
    }
  }

  /** The caller may use its buffer for something else as soon as its request is over. */
  private void checkWhollySent(NbdRequest request) throws ProtocolViolation {
    if (stream.sending() != request) {
      return;
    }
    // it may just have been sent by a thread that has not noted it yet
    sendLock.lock();
    try {
      if (stream.sending() == request) {
        throw new ProtocolViolation("an answer to a " + request + " that it does not have yet");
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
    if (heard) {
      heard = false;
      heardNanos = now;
    }
    long waiting = now - requests.oldestNanos(now);
    long silent = Math.min(waiting, now - heardNanos);
    if (host.isPresent()) {
      boolean isGone = host.get().isGone(silent);
      long left = host.get().isAsking() ? Math.max(0, requestTimeout.toNanos() - waiting) : 0;
      timeLeft = Duration.ofNanos(left); // noted now, as the kernel may end the connection
      if (isGone) {
        throw new DeviceException(IoFailure.TIMEOUT, "the server's host does not answer");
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
      hangUp();
    } finally {
      // a caller may still be at the socket; it leaves at once, and nobody follows
      sendLock.lock();
      try {
        orphans = requests.removeAll();
      } finally {
        sendLock.unlock();
      }
    }
  }

  private void hangUp() {
    IOException why = reason.get();
    boolean shutdown = why instanceof DeviceException e && e.failure() == IoFailure.GONE;
    if (why == null || shutdown) {
      disconnect();
      socket.close();
    } else {
      socket.abort();
    }
  }

  private void disconnect() {
    sendLock.lock();
    try {
      stream.disconnect(socket, goodbye);
    } catch (IOException e) {
      // it was a courtesy
    } finally {
      sendLock.unlock();
    }
  }
}
