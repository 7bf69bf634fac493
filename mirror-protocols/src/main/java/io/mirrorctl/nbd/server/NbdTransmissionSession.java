package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.RequestDispatcher;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * An NBD connection in the transmission phase. This class executes NBD requests on the device and
 * manages their buffers. The {@link RequestDispatcher} receives and schedules the requests, and
 * sends the replies.
 *
 * <p>Threading: {@link #serve} is called once and returns when its thread is no longer needed,
 * which may be before the session ends. The other methods are thread-safe.
 */
final class NbdTransmissionSession
    implements RequestDispatcher.Protocol<Request, NbdRequestResult> {
  private final String peer;
  private final RequestReader reader;
  private final MessageTransferTimeout arriving;
  private final NbdCommandExecutor commands;
  private final AsyncReadWriteSubmitter started;
  private final RequestDispatcher<Request, NbdRequestResult> exchange;
  private final AlignedBuffers memory;
  private final PayloadMemoryLimiter.Share share;
  private final DiskClientIdentity client;
  private final Optional<SessionId> id;
  private final boolean mayWrite;

  private volatile boolean detached;

  /**
   * The number of modifying requests that have been received and have not yet completed on the
   * device.
   */
  private final AtomicInteger changes = new AtomicInteger();

  /**
   * Creates a session.
   *
   * @param peer a human-readable name of the client
   * @param input the part of the stream that has already been read
   * @param whenOver runs when the last thread has finished and the socket is closed
   */
  NbdTransmissionSession(
      String peer,
      BlockingByteStream transport,
      ConnectionInputBuffer input,
      HandshakeResult agreed,
      NbdServerContext server,
      Runnable whenOver) {
    this.peer = peer;
    this.memory = server.memory();
    this.share = server.budget().share();
    this.client = agreed.client();
    this.id = agreed.session();
    this.mayWrite = !agreed.rules().isReadOnly();
    this.arriving = new MessageTransferTimeout(server.env().ticker(), server.config().stallLimit());
    this.reader =
        new RequestReader(input, agreed.headers(), agreed.rules(), memory, share, arriving, client);
    BlockDevice device = agreed.rules().device();
    this.commands = new NbdCommandExecutor(device, memory, agreed.headers().haveChunks(), client);
    this.exchange =
        new RequestDispatcher<>(
            peer + " " + agreed.export().name(),
            transport,
            this,
            new ReplyBatch(agreed.headers(), NbdServerHandshake.CONTEXT_ID, memory),
            server.connectionResources(device),
            whenOver);
    this.started =
        new AsyncReadWriteSubmitter(
            device,
            commands,
            memory,
            () -> !exchange.isCut(),
            exchange::executeOnThread,
            this::answered);
  }

  @Override
  public String toString() {
    return exchange.toString();
  }

  /** Serves requests on the calling thread; see {@link RequestDispatcher#serve}. */
  void serve() {
    exchange.serve();
  }

  /**
   * Releases the resources of a connection that was not admitted; see {@link
   * RequestDispatcher#abandon}.
   */
  void abandon() {
    exchange.abandon();
  }

  /** Returns whether this session accepts no further requests. */
  boolean isEnding() {
    return exchange.isEnding();
  }

  /** Returns whether a modifying request is in flight or about to be executed. */
  boolean isChanging() {
    return changes.get() > 0;
  }

  PeerSocket line() {
    return exchange.line();
  }

  Ticker ticker() {
    return exchange.ticker();
  }

  /** Returns the client's address in human-readable form. */
  String peer() {
    return peer;
  }

  /** Returns whether the handshake granted the client write access. */
  boolean mayWrite() {
    return mayWrite;
  }

  /** Returns the identity that the client has reported, which may be incomplete. */
  DiskClientIdentity client() {
    return client;
  }

  /** Returns whether the client opened this session to replace the other session. */
  boolean replaces(NbdTransmissionSession other) {
    return client.isSameAs(other.client)
        && id.isPresent()
        && other.id.filter(earlier -> earlier.isEarlierThan(id.get())).isPresent();
  }

  /**
   * Returns whether this session is the session {@code last} or an earlier session of the same
   * client device.
   */
  boolean isUpTo(SessionId last) {
    return id.filter(own -> own.equals(last) || own.isEarlierThan(last)).isPresent();
  }

  /** Returns whether the client has reported that it will not reconnect. */
  boolean hasDetached() {
    return detached;
  }

  /** Rejects new requests. Requests that have already been received continue. */
  void drain() {
    exchange.drain();
  }

  /** Ends the session immediately. No further request is started, and the socket is closed. */
  void cut(String why, Level level) {
    exchange.cut(why, level);
  }

  /** Waits until every request received so far has been answered. Returns false on timeout. */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return exchange.awaitAnswered(nanos);
  }

  /** Waits until the session's last thread has finished. */
  void awaitOver() throws InterruptedException {
    exchange.awaitOver();
  }

  /** Waits until the session's last thread has finished. Returns false on timeout. */
  boolean awaitOver(long nanos) throws InterruptedException {
    return exchange.awaitOver(nanos);
  }

  @Override
  public String protocolName() {
    return "NBD";
  }

  @Override
  public @Nullable Request next() throws IOException, InterruptedException {
    return reader.next();
  }

  @Override
  public @Nullable Request tryNext() throws IOException, InterruptedException {
    return reader.tryNext();
  }

  @Override
  public boolean moreArrived() {
    return reader.moreArrived();
  }

  @Override
  public boolean awaitsRest() {
    return reader.awaitsRest();
  }

  @Override
  public boolean isStalled(long now) {
    return arriving.isExpired(now);
  }

  @Override
  public boolean isDisconnect(Request request) {
    boolean goodbye = request.type() == NbdProtocolConstants.CMD_DISC;
    if (goodbye && request.cookie() == NbdProtocolConstants.DETACH_COOKIE) {
      detached = true;
    }
    return goodbye;
  }

  @Override
  public void taken(Request request) {
    if (request.modifies()) {
      changes.incrementAndGet();
    }
  }

  @Override
  public void discard(Request request) {
    if (request.modifies()) {
      changes.decrementAndGet();
    }
    if (request.payload() != null) {
      memory.release(request.payload());
    }
    share.give(request.reserved());
  }

  @Override
  public Request refused(Request request) {
    discard(request);
    return request.refused(RequestError.SHUTDOWN);
  }

  @Override
  public boolean start(Request request, Batch batch) {
    return started.start(request, batch);
  }

  /**
   * Handles the completion of an asynchronous request. Runs on a thread that must not be blocked.
   */
  private void answered(NbdRequestResult reply) {
    endedAtDevice(reply);
    exchange.ended(reply);
  }

  @Override
  public NbdRequestResult reply(Request request) {
    if (request.fault() != null) {
      share.give(request.reserved());
      return new NbdRequestResult.Failed(request, request.fault());
    }
    if (exchange.isCut()) {
      discard(request);
      return new NbdRequestResult.Failed(request, RequestError.SHUTDOWN);
    }
    NbdRequestResult reply = commands.execute(request);
    endedAtDevice(reply);
    return reply;
  }

  private void endedAtDevice(NbdRequestResult reply) {
    Request request = reply.request();
    if (request.modifies()) {
      changes.decrementAndGet();
    }
    if (!(reply instanceof NbdRequestResult.Data)) {
      share.give(request.reserved());
    }
  }

  @Override
  public RequestDispatcher.Ended gone(NbdRequestResult reply) {
    if (reply instanceof NbdRequestResult.Data data) {
      memory.release(data.payload());
      share.give(data.request().reserved());
    }
    return RequestError.SHUTDOWN.equals(reply.request().fault())
        ? RequestDispatcher.Ended.REFUSED
        : RequestDispatcher.Ended.REQUEST;
  }
}
