package io.mirrorctl.net;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Locale;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * A dispatcher that reads the requests of one connection, executes them, and sends their replies in
 * any order. Requests that have already arrived are started together in one {@link Batch}. A
 * request that has to block is executed by a thread of the {@link ConnectionThreadPool}.
 *
 * <p>A dispatcher ends by being either aborted or drained. The dispatcher is <em>aborted</em> if
 * the peer has disconnected, has violated the protocol or has timed out. An aborted dispatcher
 * closes the socket, abandons the requests that have not started, and waits for the requests in
 * flight on a device. The dispatcher is <em>drained</em> if the peer asks to disconnect, or if the
 * resource that the peer uses is removed. Before a draining dispatcher ends, it completes and
 * answers every request that it has read.
 *
 * <p>Threading: {@link #serve} is called once. It returns as soon as the dispatcher no longer needs
 * the calling thread, which may be before the dispatcher ends. The other methods are thread-safe.
 *
 * @param <Q> the type of a request
 * @param <R> the type of a reply or other message to the peer
 */
public final class RequestDispatcher<Q, R>
    implements ConnectionThreadPool.Worker<RequestDispatcher.Work<Q>>,
        OutgoingMessageQueue.SendListener<R>,
        ConnectionWatchdog.Watched,
        MultiConnectionReader.ServedConnection {
  private static final System.Logger LOG = System.getLogger(RequestDispatcher.class.getName());

  /**
   * The protocol-specific handling of requests and replies. Only one thread at a time calls {@link
   * #next} and {@link #tryNext}.
   */
  public interface Protocol<Q, R> {
    /** Returns the human-readable name of the protocol, such as "NBD". */
    String protocolName();

    /**
     * Waits for the next request. Returns null at the end of the stream.
     *
     * @throws ProtocolViolation if the received data is not a request
     */
    @Nullable Q next() throws IOException, InterruptedException;

    /** Returns the next request if it can be read without waiting, or null otherwise. */
    @Nullable Q tryNext() throws IOException, InterruptedException;

    /** Returns whether at least the beginning of another request has arrived. */
    boolean hasBufferedInput();

    /**
     * Returns whether only part of a request has arrived, so that a later call to {@link #tryNext}
     * can read the rest. The rest of a partly received request must arrive within the time limit
     * for one message.
     */
    default boolean awaitsRemainder() {
      return false;
    }

    /**
     * Returns whether a partly received message is overdue at the given ticker time. The time limit
     * is the stall timeout, plus extra time for a large message.
     */
    boolean isStalled(long now);

    /**
     * Returns whether the request is a disconnect request. Such a request announces that the peer
     * will send nothing more, and it gets no reply.
     */
    boolean isDisconnect(Q request);

    /**
     * Called when a request has been read and counted as in flight. The dispatcher then calls
     * {@link #executeRequest}, {@link #start} or {@link #discard} for the request.
     */
    void onReceived(Q request);

    /** Releases the resources of a request that will not be executed. */
    void discard(Q request);

    /** Discards a request, and returns a copy that will be answered with a shutdown error. */
    Q rejectForShutdown(Q request);

    /**
     * Adds a request to the batch, so that the request starts when the batch is submitted. The
     * protocol later reports the outcome by calling {@link RequestDispatcher#complete} or {@link
     * RequestDispatcher#executeOnThread}. If the request needs a thread that can block, this method
     * does nothing and returns false.
     */
    boolean start(Q request, Batch batch);

    /** Executes a request, blocking for as long as necessary. */
    R executeRequest(Q request);

    /**
     * Called when a reply has been sent or can never be sent. Returns the kind of request, if any,
     * that the reply answered.
     */
    ReplyTarget releaseReply(R reply);

    /**
     * Called when the dispatcher is aborted and starts no more requests. Operations that are
     * waiting should end soon afterwards. This method must not block.
     */
    default void onAborted(String reason) {}
  }

  /** The kind of request, if any, that an outgoing message answers. */
  public enum ReplyTarget {
    REQUEST,
    /** A request that was rejected because the dispatcher was shutting down. */
    REFUSED,
    NOTHING
  }

  /**
   * A unit of work that a thread executes after it has stopped reading from the connection. The
   * work is either a batch or a single request. The two are never combined, because submitting the
   * batch can block and would then delay the single request.
   *
   * @param batch requests that start when the batch is submitted
   * @param request a request to execute
   * @param unpipelined whether the peer is likely to wait for the work to complete before sending
   *     more requests
   */
  public record Work<Q>(@Nullable Batch batch, @Nullable Q request, boolean unpipelined) {}

  /**
   * The minimum number of requests that a connection reads on its own thread before it returns to
   * the shared reader thread. The minimum exists because one switch between threads costs more than
   * handling several requests.
   */
  private static final int REQUESTS_BEFORE_HANDOFF = 32;

  private enum State {
    OPEN,
    /** The dispatcher completes the requests that it has already read, and rejects new requests. */
    DRAINING,
    /** No more requests are started. */
    ABORTED
  }

  private final String name;
  private final BlockingByteStream transport;
  private final Protocol<Q, R> protocol;
  private final MessageTransferTimeout sendTimeout;
  private final OutgoingMessageQueue<R> outbox;
  private final Runnable flushOutbox;
  private final ConnectionThreadPool<Work<Q>> pool;
  private final Env env;

  private final ReusableIoBatchPool batches = new ReusableIoBatchPool();

  /**
   * The registration with the shared reader, or null if the shared reader cannot serve this
   * connection.
   */
  private final MultiConnectionReader.@Nullable Registration registration;

  /**
   * A request that was read but could not be added to the previous batch. Only the thread that is
   * currently reading accesses this field.
   */
  private @Nullable Q postponed;

  /**
   * Whether the last request was the only one in flight. Only the thread that is currently reading
   * accesses this field.
   */
  private boolean unpipelined;

  /**
   * The number of requests that this connection must still read on its own thread before it is
   * allowed to return to the shared reader. Only the thread that is currently reading accesses this
   * field.
   */
  private int requestsUntilHandoff;

  private final PipeliningDetector pipelining = new PipeliningDetector();
  private final ConnectionWatchdog watchdog;
  private final Runnable onClosed;

  private final AtomicReference<State> state = new AtomicReference<>(State.OPEN);

  private final InFlightRequestCounter inFlight;

  /** Whether all threads have exited. Replies may still be in transit. */
  private volatile boolean threadsExited;

  private final AtomicBoolean terminated = new AtomicBoolean();

  /**
   * Creates a dispatcher.
   *
   * @param name a human-readable name of the connection
   * @param encoder the reply encoder, which is closed when the dispatcher ends
   * @param onClosed runs when the last thread has exited and the socket is closed
   */
  public RequestDispatcher(
      String name,
      BlockingByteStream transport,
      Protocol<Q, R> protocol,
      OutgoingMessageQueue.BatchEncoder<R> encoder,
      ServerConnectionSettings settings,
      Runnable onClosed) {
    this.name = protocol.protocolName().toLowerCase(Locale.ROOT) + " " + name;
    this.transport = transport;
    this.protocol = protocol;
    this.watchdog = settings.watchdog();
    this.inFlight = new InFlightRequestCounter(settings.maxRequests());
    this.onClosed = onClosed;
    this.env = settings.env();
    this.sendTimeout = new MessageTransferTimeout(env.ticker(), settings.stallTimeout());
    this.outbox = new OutgoingMessageQueue<>(transport, encoder, env::ioWhenPossible, this);
    this.flushOutbox = outbox::sendWithoutWaiting;
    this.registration =
        settings
            .sharedReader()
            .filter(_ -> !transport.isTls()) // TLS can buffer bytes that a selector does not see.
            .map(reader -> reader.register(this, transport.socket()))
            .orElse(null);
    this.pool =
        new ConnectionThreadPool<>(
            this, this.name, env.io(), settings.maxRequests(), settings.extraThreads());
  }

  @Override
  public String toString() {
    return name;
  }

  /** Serves requests on the calling thread, and adds threads when more concurrency is useful. */
  public void serve() {
    watchdog.add(this);
    pool.runFirstThread();
  }

  /**
   * Releases all resources. Called instead of {@link #serve} for a connection that was not
   * admitted.
   */
  public void abandon() {
    outbox.close();
    inFlight.markTerminated();
  }

  /** Returns whether no further requests are accepted. */
  public boolean isEnding() {
    return state.get() != State.OPEN;
  }

  /**
   * Returns whether the dispatcher has been aborted, in which case no more requests are allowed to
   * start.
   */
  public boolean isAborted() {
    return state.get() == State.ABORTED;
  }

  public PeerSocket socket() {
    return transport.socket();
  }

  public Ticker ticker() {
    return env.ticker();
  }

  /** Rejects new requests. Requests that have already been read are still executed. */
  public void drain() {
    state.compareAndSet(State.OPEN, State.DRAINING);
  }

  /** Ends the dispatcher immediately. No further request is started, and the socket is closed. */
  public void abort(String reason, Level level) {
    if (state.getAndSet(State.ABORTED) == State.ABORTED) {
      return;
    }
    LOG.log(level, "{0}: {1}", name, reason);
    transport.abort();
    protocol.onAborted(reason);
    pool.shutdown(true);
    if (registration != null) {
      registration.recall();
    }
    inFlight.signal();
  }

  /** Waits until every request read so far has been answered. Returns false on timeout. */
  public boolean awaitAnswered(long nanos) throws InterruptedException {
    return inFlight.awaitAnswered(nanos);
  }

  /** Waits until the last thread has exited and the {@code onClosed} callback has run. */
  public void awaitTermination() throws InterruptedException {
    var _ = inFlight.awaitTermination(Long.MAX_VALUE);
  }

  /** Waits until the last thread has exited. Returns false on timeout. */
  public boolean awaitTermination(long nanos) throws InterruptedException {
    return inFlight.awaitTermination(nanos);
  }

  /** Reads and starts requests until a request needs to block. */
  @Override
  public @Nullable Work<Q> next() {
    Q request = postponed == null ? read(false) : postponed;
    postponed = null;
    if (request == null) {
      return null;
    }
    unpipelined = isUnpipelined();
    Batch batch = batches.acquire();
    batch.setAwaited(unpipelined);
    if (!start(request, batch)) {
      batches.release(batch);
      return new Work<>(null, request, unpipelined);
    }
    if (!unpipelined) {
      startMore(batch);
    }
    return new Work<>(batch, null, unpipelined);
  }

  @Override
  public boolean shouldHandOffReading() {
    requestsUntilHandoff = Math.max(0, requestsUntilHandoff - 1);
    return registration != null
        && registration.shouldShareReader()
        && unpipelined
        && requestsUntilHandoff == 0
        && postponed == null
        && !protocol.hasBufferedInput()
        && !isEnding();
  }

  @Override
  public void onReadingHandedOff() {
    registration.takeOver();
  }

  @Override
  public boolean startNextRequest(Batch batch) {
    unpipelined = !inFlight.isFull() && tryStartSingle(batch);
    return unpipelined;
  }

  /**
   * Starts the next request if it has already arrived. Returns false if further work on the
   * connection could block, in which case another thread has to take over.
   */
  private boolean tryStartSingle(Batch batch) {
    Q request = read(true);
    if (request == null) {
      if (protocol.awaitsRemainder() && !isEnding() && !transport.socket().isAtEndOfStream()) {
        return true;
      }
      // This request needs a thread that can block, and the next request may too.
      if (protocol.hasBufferedInput()) {
        requestsUntilHandoff = REQUESTS_BEFORE_HANDOFF;
        return false;
      }
      return transport.socket().wasLastReadEmpty();
    }
    if (!start(request, batch)) {
      executeOnThread(request);
    }
    return !protocol.hasBufferedInput();
  }

  @Override
  public void resumeOnOwnThread() {
    env.ioWhenPossible(pool::resumeReading);
  }

  /**
   * Fills the batch with further requests that have already arrived. Stops at the first request
   * that cannot be added to the batch, or when the receive buffer is empty, because asking the
   * socket again would delay the batch.
   */
  private void startMore(Batch batch) {
    Q request;
    do {
      request = batch.hasRoom() && protocol.hasBufferedInput() ? read(true) : null;
    } while (request != null && start(request, batch));
    postponed = request;
  }

  /**
   * Returns whether the reply to the current request will probably be sent before the next request
   * arrives.
   */
  private boolean isUnpipelined() {
    PeerSocket socket = transport.socket();
    boolean unpipelined =
        !pipelining.expectMore(
            inFlight.executing() - 1, protocol.hasBufferedInput(), socket.wasLastReadImmediate());
    socket.setWaitBeforeRead(unpipelined);
    socket.busyPoll(unpipelined && registration != null && registration.hasSpareProcessors());
    return unpipelined;
  }

  private boolean start(Q request, Batch batch) {
    try {
      return !isAborted() && protocol.start(request, batch);
    } catch (RuntimeException
        // For example, memory is exhausted. The thread that executes the request will report the
        // error.
        | Error e) {
      LOG.log(Level.DEBUG, name, e);
      return false;
    }
  }

  /**
   * Reads and counts the next request.
   *
   * @param nonBlocking whether to return immediately instead of waiting
   * @return the request, or null if none is available or none will follow
   */
  private @Nullable Q read(boolean nonBlocking) {
    try {
      if (inFlight.isFull()) {
        if (nonBlocking) {
          return null;
        }
        inFlight.awaitCapacity(this::isAborted);
      }
      if (isAborted()) {
        return null;
      }
      Q request = nonBlocking ? protocol.tryNext() : protocol.next();
      if (request == null) {
        if (!nonBlocking) {
          abort("client closed the connection", Level.DEBUG);
        }
        return null;
      }
      if (protocol.isDisconnect(request)) {
        LOG.log(Level.DEBUG, "{0}: the client requested a disconnect", name);
        state.compareAndSet(State.OPEN, State.DRAINING);
        pool.shutdown(false);
        return null;
      }
      return admit(request);
    } catch (ProtocolViolation e) {
      abort(
          "closed because the peer violated the %s protocol: %s"
              .formatted(protocol.protocolName(), e.getMessage()),
          Level.WARNING);
    } catch (IOException e) {
      abort("connection lost: " + e, Level.DEBUG);
    } catch (InterruptedException e) {
      // This thread is interrupted only when the dispatcher ends.
      abort("interrupted", Level.DEBUG);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, name, e);
      abort("internal error", Level.ERROR);
    }
    return null;
  }

  /**
   * Counts a request as in flight, and then checks whether the dispatcher is shutting down. The
   * request is counted first to prevent a race with a concurrent shutdown. This order guarantees
   * that either the thread that starts the shutdown sees the request in the count, or this method
   * sees the shutdown.
   */
  private @Nullable Q admit(Q request) {
    inFlight.onReceived();
    protocol.onReceived(request);
    return switch (state.get()) {
      case OPEN -> request;
      case DRAINING -> {
        inFlight.excludeFromDrain();
        yield protocol.rejectForShutdown(request);
      }
      case ABORTED -> {
        protocol.discard(request);
        inFlight.onExecuted();
        inFlight.onReplyFinished(false);
        yield null;
      }
    };
  }

  @Override
  public boolean expectMore(Work<Q> work) {
    boolean more = work.request != null && !work.unpipelined;
    if (!more) {
      watchdog.requestFastCheck(); // The thread returns soon, unless a disk blocks it.
    }
    return more;
  }

  @Override
  public void execute(Work<Q> work) {
    if (work.batch != null) {
      pool.runDetached(work.unpipelined ? work.batch::submitAndDeliver : work.batch::submit);
      batches.release(work.batch);
    } else {
      executeAndReply(work.request);
    }
  }

  /**
   * Reports that a started request has completed with the given reply. Called on a thread that must
   * not be blocked.
   */
  public void complete(R reply) {
    inFlight.onExecuted();
    send(reply);
  }

  /**
   * Sends a message that is not a reply to a request. This method does not block. Because the
   * message answers no request, its reply target is {@link ReplyTarget#NOTHING}.
   */
  public void send(R message) {
    outbox.add(message);
    IoCompletionGroup.defer(flushOutbox);
  }

  /**
   * Executes a request that could not be completed asynchronously, using a thread that is allowed
   * to block.
   */
  public void executeOnThread(Q request) {
    env.ioWhenPossible(() -> executeAndReply(request));
  }

  private void executeAndReply(Q request) {
    R reply;
    try {
      reply = protocol.executeRequest(request);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, name, e);
      abort("internal error", Level.ERROR);
      inFlight.onExecuted();
      retireRequest(ReplyTarget.REQUEST);
      return;
    }
    inFlight.onExecuted();
    outbox.send(reply);
  }

  @Override
  public void onSendFinished(R reply) {
    retireRequest(protocol.releaseReply(reply));
  }

  private void retireRequest(ReplyTarget target) {
    if (target == ReplyTarget.NOTHING) {
      return;
    }
    inFlight.onReplyFinished(target == ReplyTarget.REFUSED);
    // Read the count last, because new requests can start until the last thread has left.
    if (threadsExited && inFlight.isEmpty()) {
      env.ioWhenPossible(this::terminate);
    }
  }

  @Override
  public void onWriteProgress(long bytes) {
    if (bytes > 0) {
      sendTimeout.start(bytes);
    } else {
      sendTimeout.stop();
    }
  }

  @Override
  public void onSendFailed(IOException cause) {
    abort("cannot send a reply: " + cause, Level.DEBUG);
  }

  @Override
  public void check(long now) {
    if (protocol.isStalled(now)) {
      abort("closed because the client stopped in the middle of a request", Level.WARNING);
    } else if (sendTimeout.isExpired(now)) {
      abort("closed because the client is not reading its replies", Level.WARNING);
    } else {
      pool.wakeReaderIfStalled();
    }
  }

  /** Called when the last thread has exited. */
  @Override
  public void onTerminated() {
    Q unstarted = postponed;
    if (unstarted != null) {
      executeOnThread(unstarted);
    }
    threadsExited = true;
    if (inFlight.isEmpty()) {
      terminate();
    }
  }

  private void terminate() {
    if (!terminated.compareAndSet(false, true)) {
      return;
    }
    try {
      outbox.close();
      if (state.get() == State.DRAINING) {
        sendTimeout.start(0);
        transport.close();
      }
    } finally {
      transport.abort();
      watchdog.remove(this);
      try {
        onClosed.run();
      } finally {
        inFlight.markTerminated();
      }
    }
  }
}
