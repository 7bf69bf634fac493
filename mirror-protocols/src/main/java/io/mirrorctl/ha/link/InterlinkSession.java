package io.mirrorctl.ha.link;

import com.google.common.base.MoreObjects;
import com.google.common.collect.ImmutableList;
import com.google.common.util.concurrent.Uninterruptibles;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.InterlinkFrameHeader.Kind;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * One connection between two heads, from the completion of the handshake until the connection ends.
 * Each new connection is a new session, so traffic from different connections is never confused.
 *
 * <p>Threading: safe to call from any thread; no method blocks. One thread at a time reads from the
 * connection, and that thread calls the listener and the {@link Completion} callbacks.
 */
public final class InterlinkSession implements ConnectionWatchdog.Watched {
  private static final System.Logger LOG = System.getLogger(InterlinkSession.class.getName());

  /** The number of buffers that each head can lend to the other at a time. */
  static final int MAX_BUFFERS = 256;

  /** The maximum size of a buffer that one head makes accessible to the other head. */
  static final int MAX_BUFFER_BYTES = AlignedBuffers.MAX_BUFFER_BYTES;

  /**
   * A callback that receives the outcome of a transfer. The callback is called once, and only if
   * the call that started the transfer returned {@link InterlinkRequestResult#WAIT}.
   */
  @FunctionalInterface
  public interface Completion {
    /**
     * Reports the outcome. The code that started the transfer owns the buffer again.
     *
     * @param result SUCCESS, ERROR or DISCONNECTED
     */
    void onComplete(InterlinkRequestResult result);
  }

  private final Env env;
  private final BlockingByteStream transport;
  private final ConnectionInputBuffer input;
  private final InterlinkPeer peer;
  private final InterlinkMessageListener listener;
  private final PingTracker pings;
  private final PeerAccessibleBufferRegistry buffers =
      new PeerAccessibleBufferRegistry(MAX_BUFFERS, MAX_BUFFER_BYTES);
  private final InterlinkSendQueue queue;
  private final InterlinkFrameReader reader;
  private final boolean acceptsInline;

  private final AtomicReference<@Nullable String> reason = new AtomicReference<>();

  private volatile boolean ended;
  private final CountDownLatch down = new CountDownLatch(1);

  /** The number of the last ping that was received. */
  private volatile long lastReceivedPing;

  /**
   * The transfers that this head has started. The map's monitor also guards {@code lastId} and
   * {@code transfersClosed}.
   */
  @GuardedBy("itself")
  private final Map<Long, PendingTransfer> pending = new LinkedHashMap<>();

  @GuardedBy("pending")
  private long lastId;

  @GuardedBy("pending")
  private boolean transfersClosed;

  /**
   * Creates a session on an established transport.
   *
   * @param input the input of the transport, positioned after the handshake
   * @param handshakeTime a timestamp taken before this head reported that it was ready
   * @param acceptsInline whether the other head accepts messages with inline data
   */
  InterlinkSession(
      Env env,
      BlockingByteStream transport,
      ConnectionInputBuffer input,
      InterlinkPeer peer,
      InterlinkMessageListener listener,
      DualClockTimestamp handshakeTime,
      boolean acceptsInline) {
    this.env = env;
    this.transport = transport;
    this.input = input;
    this.peer = peer;
    this.listener = listener;
    this.pings = new PingTracker(handshakeTime);
    this.acceptsInline = acceptsInline;
    this.queue = new InterlinkSendQueue(transport, buffers, env::ioWhenPossible, this::end);
    this.reader = new InterlinkFrameReader(env, new FrameSource());
  }

  /** A transfer that this head has started. */
  private static final class PendingTransfer {
    private final PeerAccessibleBuffer memory;
    private final Completion completion;

    /**
     * The number of bytes of this transfer that have not arrived yet, or 0 if this head is sending
     * the data.
     */
    private int missing;

    PendingTransfer(PeerAccessibleBuffer memory, int missing, Completion completion) {
      this.memory = memory;
      this.missing = missing;
      this.completion = completion;
    }
  }

  /** Returns the other head. */
  public InterlinkPeer peer() {
    return peer;
  }

  // ---- Sending

  /**
   * Sends a message. The other head receives messages in the order in which they were sent.
   *
   * @param id the ID that is passed to the other head's listener
   * @param content writes up to 256 bytes with relative puts, in little-endian order
   * @return SUCCESS, BUSY or DISCONNECTED
   */
  public InterlinkRequestResult send(long id, Consumer<ByteBuffer> content) {
    return queue.send(Kind.COMMAND, id, content);
  }

  /**
   * Returns whether data of this size can be sent with {@link #sendInline}. Data that cannot be
   * sent inline must be transferred through {@link #lend}.
   */
  public boolean acceptsInline(int bytes) {
    return acceptsInline && bytes <= InterlinkFrameHeader.MAX_PIECE_BYTES;
  }

  /**
   * Sends a message followed by inline data. The caller must first check the data's size with
   * {@link #acceptsInline}.
   *
   * @param data the buffer whose remaining bytes are sent; it belongs to the link until completion
   *     is reported or the link is down
   * @param onRelease called once if this method returns SUCCESS; must not block
   * @return the same results as {@link #send}
   */
  public InterlinkRequestResult sendInline(
      long id, Consumer<ByteBuffer> content, ByteBuffer data, Runnable onRelease) {
    return queue.send(Kind.LOADED_COMMAND, id, content, data, onRelease);
  }

  /**
   * Returns the inline data that follows a received message. If the message has no inline data, the
   * returned buffer has no remaining bytes.
   */
  public static ByteBuffer inlineData(ByteBuffer message) {
    return message.duplicate().position(InterlinkFrameHeader.MESSAGE_BYTES);
  }

  /**
   * Lends the remaining bytes of a buffer to the other head, which can read them with {@link #pull}
   * or write them with {@link #push}.
   *
   * @return the loan, or null if too many buffers are lent
   */
  public @Nullable PeerAccessibleBuffer lend(ByteBuffer memory, Access access) {
    return buffers.lend(memory, access);
  }

  /**
   * Copies the remaining bytes of {@code data} into a remote buffer that the other head has made
   * available.
   *
   * @param data belongs to the link until the completion is called
   * @return WAIT, or the reason why the data is not sent
   */
  public InterlinkRequestResult push(ByteBuffer data, Region to, Completion completion) {
    return push(data, to, null, completion);
  }

  /**
   * Copies a local buffer's remaining bytes to a buffer on the other head, and then sends a
   * message. The other head receives the message once all data has arrived.
   *
   * @param id the ID of the message; the ID and the content have the same meaning as in {@link
   *     #send}
   * @return WAIT, or the reason why neither the data nor the message is sent
   */
  public InterlinkRequestResult push(
      ByteBuffer data, Region to, long id, Consumer<ByteBuffer> content, Completion completion) {
    return push(data, to, InterlinkSendQueue.encode(Kind.COMMAND, id, content), completion);
  }

  private InterlinkRequestResult push(
      ByteBuffer data, Region to, @Nullable ByteBuffer trailingMessage, Completion completion) {
    return begin(
        data,
        Access.READ,
        to,
        completion,
        (id, local) ->
            queue.send(Kind.PUSH, id, local, to, trailingMessage)
                ? InterlinkRequestResult.SUCCESS
                : InterlinkRequestResult.BUSY);
  }

  /**
   * Fetches data from a buffer on the other head into the remaining space of a local buffer.
   *
   * @param into belongs to the link until the completion is called
   * @return WAIT, or the reason why the data is not requested
   */
  public InterlinkRequestResult pull(Region from, ByteBuffer into, Completion completion) {
    return begin(
        into,
        Access.WRITE,
        from,
        completion,
        (id, local) ->
            queue.send(
                Kind.PULL,
                id,
                message -> {
                  from.write(message);
                  local.write(message);
                }));
  }

  private interface TransferStarter {
    InterlinkRequestResult start(long id, Region local);
  }

  private InterlinkRequestResult begin(
      ByteBuffer data,
      Access access,
      Region remote,
      Completion completion,
      TransferStarter starter) {
    if (!data.hasRemaining()
        || data.remaining() > MAX_BUFFER_BYTES
        || data.remaining() != remote.length()) {
      return InterlinkRequestResult.INVALID;
    }
    PeerAccessibleBuffer memory = buffers.lend(data, access);
    if (memory == null) {
      return InterlinkRequestResult.BUSY;
    }
    long id;
    synchronized (pending) {
      if (transfersClosed) {
        memory.revoke();
        return InterlinkRequestResult.DISCONNECTED;
      }
      id = ++lastId;
      int missing = access == Access.WRITE ? remote.length() : 0;
      pending.put(id, new PendingTransfer(memory, missing, completion));
    }
    boolean isBusy = starter.start(id, memory.region()) == InterlinkRequestResult.BUSY;
    if (isBusy && remove(id) != null) {
      memory.revoke();
      return InterlinkRequestResult.BUSY;
    }
    // WAIT is correct even if the link goes down now, because the completion then reports the
    // disconnection.
    return InterlinkRequestResult.WAIT;
  }

  private @Nullable PendingTransfer pendingTransfer(long id) {
    synchronized (pending) {
      return pending.get(id);
    }
  }

  private @Nullable PendingTransfer remove(long id) {
    synchronized (pending) {
      return pending.remove(id);
    }
  }

  // ---- Age of messages

  /**
   * Returns the number of the last ping received from the other head. This head can include the
   * ping number in a message. The other head can then compute an upper bound on the message's age;
   * see {@link #nanosSince}.
   */
  public long lastReceivedPing() {
    return lastReceivedPing;
  }

  /**
   * Returns an upper bound on the time since the other head {@link #lastReceivedPing received} the
   * given ping. If the other head sent a message after receiving that ping, the message cannot be
   * older than this bound.
   *
   * @return the age in nanoseconds, or {@link Long#MAX_VALUE} if it is unknown
   */
  public long nanosSince(long ping) {
    return pings.nanosSince(ping, now());
  }

  private DualClockTimestamp now() {
    return DualClockTimestamp.now(env.ticker(), env.wallClock());
  }

  /**
   * Pings the other head when a ping is due, and closes the link if the other head does not
   * respond.
   */
  @Override
  public void check(long ticks) { // The ticks are not used, because the wall clock matters too.
    reader.replaceIfBlocked();
    DualClockTimestamp now = now();
    if (pings.isTimedOut(now)) {
      end("no answer for 2 s");
    } else if (pings.isDue(now)) {
      try {
        queue.sendReply(Kind.PING, pings.recordPing(now), InterlinkSendQueue.NO_CONTENT);
      } catch (ProtocolViolation e) {
        end(e.getMessage());
      }
    }
  }

  // ---- Lifecycle

  /**
   * Ends the session, unless it has already ended for another reason. The listener is notified
   * shortly afterwards.
   */
  public void end(String endReason) {
    boolean _ = reason.compareAndSet(null, endReason);
    ended = true;
    queue.stopSending();
    transport.abort();
  }

  /** Ends the session once all messages have been sent. */
  void closeGracefully() {
    boolean _ = reason.compareAndSet(null, "closed by this head");
    queue.sendGoodbye();
  }

  /** Returns the human-readable reason why the session has ended. */
  String reason() {
    return String.valueOf(reason.get());
  }

  /**
   * Runs the session, and returns when the link is down. The calling thread reports the new
   * connection to the listener, and other threads then read and deliver the messages.
   */
  void run() {
    try {
      listener.onConnected(this);
      env.io().execute(reader::run);
      Uninterruptibles.awaitUninterruptibly(down);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      end("no thread is available for the connection: " + e.getMessage());
      notifyDown();
    } catch (RuntimeException | Error e) {
      fail(e);
      notifyDown();
    }
  }

  private void fail(Throwable cause) {
    end(cause.toString());
    LOG.log(Level.ERROR, "interlink " + peer, cause);
  }

  /**
   * Starts an operation that may block on a disk. When called from a listener callback, this method
   * batches the operation with the other operations that have just arrived. When called on any
   * other thread, this method starts the operation immediately.
   *
   * @param starter adds the operation to a batch, which is submitted afterwards; must not throw
   */
  public void begin(Consumer<Batch> starter) {
    reader.begin(starter);
  }

  private void notifyDown() {
    List<PendingTransfer> rest;
    synchronized (pending) {
      transfersClosed = true;
      rest = ImmutableList.copyOf(pending.values());
      pending.clear();
    }
    rest.forEach(transfer -> complete(transfer, InterlinkRequestResult.DISCONNECTED));
    try {
      listener.onDisconnected(this, reason());
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "interlink " + peer, e);
    }
  }

  private void complete(PendingTransfer transfer, InterlinkRequestResult result) {
    transfer.memory.revoke();
    try {
      transfer.completion.onComplete(result);
    } catch (RuntimeException | Error e) { // The other transfers still need their completions.
      LOG.log(Level.ERROR, "interlink " + peer, e);
    }
  }

  // ---- Receiving

  private final class FrameSource implements InterlinkFrameReader.Source {
    @Override
    public void read() {
      try {
        do {
          readFrame();
        } while (!ended && hasBufferedFrame());
      } catch (IOException e) {
        end(MoreObjects.firstNonNull(e.getMessage(), "the other head closed the connection"));
      }
    }

    private boolean hasBufferedFrame() {
      ByteBuffer buffered = input.bytes();
      int rest = buffered.remaining() - InterlinkFrameHeader.HEADER_BYTES;
      // An invalid length also yields true, so that it gets reported.
      return rest >= 0 && rest >= buffered.getInt(buffered.position());
    }

    @Override
    public boolean hasEnded() {
      return ended;
    }

    @Override
    public void onFailure(Throwable cause) {
      fail(cause);
    }

    @Override
    public void onStopped() {
      end("closed");
      notifyDown();
      down.countDown();
    }
  }

  private void readFrame() throws IOException {
    if (!input.await(InterlinkFrameHeader.HEADER_BYTES)) {
      throw new IOException("the other head closed the connection");
    }
    InterlinkFrameHeader frame = InterlinkFrameHeader.read(input.bytes());
    input.require(frame.length());
    ByteBuffer all = input.bytes();
    ByteBuffer payload = all.slice(all.position(), frame.length()).order(ByteOrder.LITTLE_ENDIAN);
    all.position(all.position() + frame.length());
    dispatch(frame, payload);
  }

  private void dispatch(InterlinkFrameHeader frame, ByteBuffer payload) throws ProtocolViolation {
    switch (frame.kind()) {
      case PING -> {
        lastReceivedPing = frame.id();
        queue.sendReply(Kind.PONG, frame.id(), InterlinkSendQueue.NO_CONTENT);
      }
      case PONG -> pings.onPong(frame.id());
      case GOODBYE -> end("the other head closed the connection");
      case COMMAND, LOADED_COMMAND -> listener.onMessage(this, frame.id(), payload);
      case NOTICE -> {}
      case PUSH -> {
        boolean lent = storePiece(payload);
        if (frame.last()) {
          queue.sendReply(
              Kind.DONE,
              frame.id(),
              lent ? InterlinkSendQueue.NO_CONTENT : InterlinkSendQueue.FAILED);
        }
      }
      case PULL -> onPullRequest(frame.id(), Region.read(payload), Region.read(payload));
      case PULLED -> onPulledData(frame, payload);
      case DONE -> {
        boolean good = payload.getInt() == 0;
        PendingTransfer transfer = pendingTransfer(frame.id());
        if (transfer == null || (good && transfer.missing > 0)) {
          throw new ProtocolViolation("received the completion of a transfer that has not ended");
        }
        boolean _ = remove(frame.id()) != null;
        complete(transfer, good ? InterlinkRequestResult.SUCCESS : InterlinkRequestResult.ERROR);
      }
      case HELLO, READY, REFUSED ->
          throw new ProtocolViolation(
              frame.kind() + " was received after the handshake had completed");
    }
  }

  /**
   * Copies the data of a received frame to its destination. Returns false if access to the
   * destination buffer has been withdrawn.
   */
  private boolean storePiece(ByteBuffer piece) throws ProtocolViolation {
    Region to = Region.read(piece);
    if (to.length() != piece.remaining()) {
      throw new ProtocolViolation(
          "received %d bytes, which does not match the length of %s"
              .formatted(piece.remaining(), to));
    }
    return buffers.write(to, piece);
  }

  /** Handles the other head's request for data. */
  private void onPullRequest(long id, Region from, Region to) throws ProtocolViolation {
    if (from.length() != to.length()) {
      throw new ProtocolViolation(
          "the lengths of the source %s and the destination %s differ".formatted(from, to));
    }
    if (!buffers.isReadable(from)) {
      queue.sendReply(Kind.DONE, id, InterlinkSendQueue.FAILED);
    } else if (!queue.send(Kind.PULLED, id, from, to, null)) {
      throw new ProtocolViolation(
          "the other head requested more transfers than it has buffers for");
    }
  }

  private void onPulledData(InterlinkFrameHeader frame, ByteBuffer payload)
      throws ProtocolViolation {
    int length = payload.remaining() - Region.BYTES;
    PendingTransfer transfer = pendingTransfer(frame.id());
    if (transfer == null || !storePiece(payload)) {
      throw new ProtocolViolation("received data that was not requested");
    }
    transfer.missing -= length;
    if (frame.last()) {
      if (transfer.missing != 0) {
        throw new ProtocolViolation("a transfer ended %d bytes short".formatted(transfer.missing));
      }
      boolean _ = remove(frame.id()) != null;
      complete(transfer, InterlinkRequestResult.SUCCESS);
    }
  }

  @Override
  public String toString() {
    return "interlink to " + peer.name();
  }
}
