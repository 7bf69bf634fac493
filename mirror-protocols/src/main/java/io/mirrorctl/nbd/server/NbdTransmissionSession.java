package io.mirrorctl.nbd.server;

import static java.util.Objects.requireNonNull;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAttachLock;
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
    implements ExportSession, RequestDispatcher.Protocol<Request, NbdRequestResult> {
  private final String peer;
  private final RequestReader reader;
  private final MessageTransferTimeout receiveTimeout;
  private final NbdCommandExecutor commands;
  private final AsyncReadWriteSubmitter asyncSubmitter;
  private final RequestDispatcher<Request, NbdRequestResult> dispatcher;
  private final AlignedBuffers buffers;
  private final PayloadMemoryLimiter.Share memoryShare;
  private final DiskClientIdentity client;
  private final Optional<SessionId> id;
  private final boolean mayWrite;

  private volatile boolean detached;

  /** The admission of a shared attachment, or null for any other client. */
  private volatile SharedAttachLock.@Nullable Admission sharing;

  /** The right to write of a client that is no attachment, or null if the client needs none. */
  private volatile @Nullable UnattachedWriter unattached;

  private final ClientLivenessCheck liveness = new ClientLivenessCheck(this::mayBegin);

  /**
   * The number of modifying requests that have been received and have not yet completed on the
   * device.
   */
  private final AtomicInteger writesInFlight = new AtomicInteger();

  /**
   * Creates a session.
   *
   * @param peer a human-readable name of the client
   * @param input the part of the stream that has already been read
   * @param onClosed runs when the last thread has finished and the socket is closed
   */
  NbdTransmissionSession(
      String peer,
      BlockingByteStream transport,
      ConnectionInputBuffer input,
      HandshakeResult handshake,
      NbdServerContext server,
      Runnable onClosed) {
    this.peer = peer;
    this.buffers = server.buffers();
    this.memoryShare = server.memoryLimiter().newShare();
    this.client = handshake.client();
    this.id = handshake.session();
    this.mayWrite = !handshake.validator().isReadOnly();
    this.receiveTimeout =
        new MessageTransferTimeout(server.env().ticker(), server.config().stallTimeout());
    this.reader =
        new RequestReader(
            input,
            handshake.headers(),
            handshake.validator(),
            buffers,
            memoryShare,
            receiveTimeout,
            client);
    BlockDevice device = handshake.export().deviceFor(client);
    this.commands =
        new NbdCommandExecutor(device, buffers, handshake.headers().supportsChunks(), client);
    this.dispatcher =
        new RequestDispatcher<>(
            peer + " " + handshake.export().name(),
            transport,
            this,
            new ReplyBatch(handshake.headers(), NbdServerHandshake.CONTEXT_ID, buffers),
            server.connectionSettings(handshake.export().device()),
            onClosed);
    this.asyncSubmitter =
        new AsyncReadWriteSubmitter(
            device,
            commands,
            buffers,
            this::mayBegin,
            dispatcher::executeOnThread,
            this::onAsyncResult);
  }

  @Override
  public String toString() {
    return dispatcher.toString();
  }

  @Override
  public void share(SharedAttachLock.Admission admission) {
    sharing = admission;
  }

  @Override
  public void restrict(UnattachedWriter writer) {
    unattached = writer;
  }

  @Override
  public boolean isUnattachedWriter() {
    UnattachedWriter writer = unattached;
    return writer != null && writer.isAdmitted();
  }

  private boolean needsAdmission(Request request) {
    return unattached != null && request.modifies() && !isUnattachedWriter();
  }

  /** Waits until an unattached client may write, and returns the error if it may not. */
  private @Nullable RequestError awaitAdmission() {
    UnattachedWriter writer = requireNonNull(unattached);
    try {
      if (writer.awaitAdmission()) {
        return null;
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return writer.isRefused()
        ? new RequestError(NbdProtocolConstants.EPERM, UnattachedWriter.RESERVED)
        : RequestError.SHUTDOWN;
  }

  @Override
  public void endSharing() {
    SharedAttachLock.Admission admission = sharing;
    if (admission != null) {
      admission.end(detached);
    }
  }

  /** Returns whether a write may start on the disks now. */
  private boolean mayBegin() {
    SharedAttachLock.Admission admission = sharing;
    return !dispatcher.isAborted() && (admission == null || admission.isLive());
  }

  /** Serves requests on the calling thread; see {@link RequestDispatcher#serve}. */
  void serve() {
    dispatcher.serve();
  }

  /**
   * Releases the resources of a connection that was not admitted; see {@link
   * RequestDispatcher#abandon}.
   */
  void abandon() {
    dispatcher.abandon();
  }

  @Override
  public boolean isEnding() {
    return dispatcher.isEnding();
  }

  @Override
  public boolean hasWritesInFlight() {
    return writesInFlight.get() > 0;
  }

  @Override
  public PeerSocket socket() {
    return dispatcher.socket();
  }

  @Override
  public Ticker ticker() {
    return dispatcher.ticker();
  }

  @Override
  public String peer() {
    return peer;
  }

  @Override
  public boolean mayWrite() {
    return mayWrite;
  }

  @Override
  public DiskClientIdentity client() {
    return client;
  }

  @Override
  public Optional<SessionId> id() {
    return id;
  }

  /**
   * Returns whether this session has the ID {@code last}, or an earlier ID from the same client
   * device.
   */
  boolean isUpTo(SessionId last) {
    return id.filter(own -> own.equals(last) || own.isEarlierThan(last)).isPresent();
  }

  @Override
  public boolean hasDetached() {
    return detached;
  }

  @Override
  public void drain() {
    dispatcher.drain();
  }

  @Override
  public void abort(String reason, Level level) {
    dispatcher.abort(reason, level);
  }

  @Override
  public boolean awaitAnswered(long nanos) throws InterruptedException {
    return dispatcher.awaitAnswered(nanos);
  }

  @Override
  public void awaitTermination() throws InterruptedException {
    dispatcher.awaitTermination();
  }

  @Override
  public boolean awaitTermination(long nanos) throws InterruptedException {
    return dispatcher.awaitTermination(nanos);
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
  public boolean hasBufferedInput() {
    return reader.hasBufferedInput();
  }

  @Override
  public boolean awaitsRemainder() {
    return reader.awaitsRemainder();
  }

  @Override
  public boolean isStalled(long now) {
    return receiveTimeout.isExpired(now);
  }

  @Override
  public boolean isDisconnect(Request request) {
    boolean disconnect = request.type() == NbdProtocolConstants.CMD_DISC;
    if (disconnect && request.cookie() == NbdProtocolConstants.DETACH_COOKIE) {
      detached = true;
    }
    return disconnect;
  }

  @Override
  public void onReceived(Request request) {
    SharedAttachLock.Admission admission = sharing;
    if (admission != null) {
      admission.onRequest();
    }
    if (request.modifies()) {
      writesInFlight.incrementAndGet();
    }
  }

  @Override
  public void discard(Request request) {
    if (request.modifies()) {
      writesInFlight.decrementAndGet();
    }
    if (request.payload() != null) {
      buffers.release(request.payload());
    }
    memoryShare.release(request.reservedBytes());
  }

  @Override
  public Request rejectForShutdown(Request request) {
    discard(request);
    return request.withFault(RequestError.SHUTDOWN);
  }

  @Override
  public boolean start(Request request, Batch batch) {
    return !needsAdmission(request) && asyncSubmitter.start(request, batch);
  }

  /**
   * Handles the completion of an asynchronous request. This method must not block the calling
   * thread.
   */
  private void onAsyncResult(NbdRequestResult reply) {
    onDeviceCompleted(reply);
    dispatcher.complete(reply);
  }

  @Override
  public NbdRequestResult executeRequest(Request request) {
    if (request.fault() != null) {
      memoryShare.release(request.reservedBytes());
      return new NbdRequestResult.Failed(request, request.fault());
    }
    RequestError refusal = needsAdmission(request) ? awaitAdmission() : null;
    if (refusal != null) {
      discard(request);
      return new NbdRequestResult.Failed(request, refusal);
    }
    if (dispatcher.isAborted()) {
      discard(request);
      return new NbdRequestResult.Failed(request, RequestError.SHUTDOWN);
    }
    NbdRequestResult reply = sharing == null ? commands.execute(request) : executeIfLive(request);
    onDeviceCompleted(reply);
    return reply;
  }

  private NbdRequestResult executeIfLive(Request request) {
    try {
      return liveness.run(() -> commands.execute(request));
    } catch (IOException e) {
      return commands.failureResult(request, e);
    }
  }

  private void onDeviceCompleted(NbdRequestResult reply) {
    Request request = reply.request();
    if (request.modifies()) {
      writesInFlight.decrementAndGet();
    }
    if (!(reply instanceof NbdRequestResult.Data)) {
      memoryShare.release(request.reservedBytes());
    }
  }

  @Override
  public RequestDispatcher.ReplyTarget releaseReply(NbdRequestResult reply) {
    if (reply instanceof NbdRequestResult.Data data) {
      buffers.release(data.payload());
      memoryShare.release(data.request().reservedBytes());
    }
    return RequestError.SHUTDOWN.equals(reply.request().fault())
        ? RequestDispatcher.ReplyTarget.REFUSED
        : RequestDispatcher.ReplyTarget.REQUEST;
  }
}
