package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.ha.link.InterlinkFrameHeader.Kind;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.OutgoingMessageQueue;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The send queue of an interlink. Messages are sent in order. Data transfers are split into frames,
 * which are interleaved with the messages. Concurrent transfers are served round-robin.
 *
 * <p>Threading: safe to call from any thread; no method blocks.
 */
final class InterlinkSendQueue
    implements OutgoingMessageQueue.SendListener<InterlinkSendQueue.Item> {
  /** The queue length at which new messages are refused, unless they are replies. */
  private static final int MAX_MESSAGES = 1024;

  /**
   * The maximum number of queued messages, including replies. Replies are allowed to fill the queue
   * beyond {@link #MAX_MESSAGES}. A well-behaved head never has enough outstanding replies to reach
   * this limit.
   */
  private static final int MAX_MESSAGES_WITH_REPLIES = 4 * MAX_MESSAGES;

  /**
   * The maximum number of queued transfers. The limit allows one transfer for each buffer that
   * either head can lend.
   */
  private static final int MAX_TRANSFERS = 2 * InterlinkSession.MAX_BUFFERS;

  /** The maximum number of data frames that can be queued ahead of a message. */
  private static final int MAX_PIECES = 2;

  private static final int MESSAGE_FRAME_BYTES =
      InterlinkFrameHeader.HEADER_BYTES + InterlinkFrameHeader.MESSAGE_BYTES;

  /**
   * The batch size, in bytes, at which the queue stops adding frames to one socket write. This size
   * corresponds to about twenty requests of 4 KiB.
   */
  private static final int WRITE_THRESHOLD_BYTES = 96 << 10;

  /**
   * The maximum size of a write to the transport. If the transport cannot accept a write
   * immediately, a thread has to block on that write.
   */
  static final int WRITE_BYTES =
      WRITE_THRESHOLD_BYTES + InterlinkFrameHeader.MAX_BYTES + MESSAGE_FRAME_BYTES;

  /**
   * An empty payload, for messages in which only the type matters. In a {@link Kind#DONE} message,
   * an empty payload means that the transfer succeeded.
   */
  static final Consumer<ByteBuffer> NO_CONTENT = _ -> {};

  /**
   * The content of a {@link Kind#DONE} message that reports a failed transfer. A transfer fails if
   * the buffer's owner has withdrawn access to the buffer.
   */
  static final Consumer<ByteBuffer> FAILED = message -> message.putInt(1);

  private final PeerAccessibleBufferRegistry buffers;
  private final Consumer<String> closeLink;
  private final OutgoingMessageQueue<Item> outbox;
  private final Runnable sendTask;

  /** The number of messages that have not been sent yet. */
  private final AtomicInteger messages = new AtomicInteger();

  /**
   * The transfers that are waiting for their turn. The queue's monitor also guards {@code pieces}.
   */
  @GuardedBy("itself")
  private final Queue<Transfer> transfers = new ArrayDeque<>();

  @GuardedBy("transfers")
  private int pieces;

  private volatile boolean closed;

  /**
   * Creates an empty queue.
   *
   * @param blockingExecutor the executor for writes that have to wait for the other head
   * @param closeLink called with the reason when nothing more can be sent
   */
  InterlinkSendQueue(
      BlockingByteStream transport,
      PeerAccessibleBufferRegistry buffers,
      Executor blockingExecutor,
      Consumer<String> closeLink) {
    this.buffers = buffers;
    this.closeLink = closeLink;
    this.outbox = new OutgoingMessageQueue<>(transport, new WriteBuffer(), blockingExecutor, this);
    this.sendTask = outbox::sendWithoutWaiting;
  }

  /** An item in the send queue. */
  interface Item {
    void writeTo(ByteBuffer out);

    /** Reports that the item has been sent or will never be sent. */
    void release();
  }

  private record Message(ByteBuffer bytes, @Nullable ByteBuffer data, Runnable onRelease)
      implements Item {
    @Override
    public void writeTo(ByteBuffer out) {
      out.put(bytes);
      if (data != null) {
        out.put(data);
      }
    }

    @Override
    public void release() {
      onRelease.run();
    }
  }

  // ---- Messages

  /**
   * Queues a message, unless too many are already queued.
   *
   * @param content writes the content with relative puts; the rest of the message is zeroes
   */
  InterlinkRequestResult send(Kind kind, long id, Consumer<ByteBuffer> content) {
    return send(new Message(encode(kind, id, content), null, messages::decrementAndGet));
  }

  /**
   * Queues a message that is followed by inline data, unless too many messages are already queued.
   *
   * @param data must remain unchanged until completion is reported or the link is down
   * @param onRelease the completion callback, which is called only if the message was queued and
   *     must not block
   */
  InterlinkRequestResult send(
      Kind kind, long id, Consumer<ByteBuffer> content, ByteBuffer data, Runnable onRelease) {
    ByteBuffer message = encode(kind, id, data.remaining(), content);
    return send(
        new Message(
            message,
            data.duplicate(),
            () -> {
              messages.decrementAndGet();
              onRelease.run();
            }));
  }

  private InterlinkRequestResult send(Message message) {
    if (closed) {
      return InterlinkRequestResult.DISCONNECTED;
    }
    if (messages.get() >= MAX_MESSAGES) {
      return InterlinkRequestResult.BUSY;
    }
    add(message);
    return InterlinkRequestResult.SUCCESS;
  }

  /**
   * Queues a reply that the other head is waiting for, regardless of the normal queue limit.
   *
   * @throws ProtocolViolation if the other head keeps sending requests without reading the replies
   */
  void sendReply(Kind kind, long id, Consumer<ByteBuffer> content) throws ProtocolViolation {
    if (messages.get() >= MAX_MESSAGES_WITH_REPLIES) {
      throw new ProtocolViolation(
          "the other head is not reading replies; %d are queued".formatted(messages.get()));
    }
    if (!closed) {
      add(new Message(encode(kind, id, content), null, messages::decrementAndGet));
    }
  }

  private void add(Message message) {
    messages.incrementAndGet();
    outbox.add(message);
    IoCompletionGroup.defer(sendTask);
  }

  static ByteBuffer encode(Kind kind, long id, Consumer<ByteBuffer> content) {
    return encode(kind, id, 0, content);
  }

  private static ByteBuffer encode(
      Kind kind, long id, int dataBytes, Consumer<ByteBuffer> content) {
    ByteBuffer message = ByteBuffer.allocate(MESSAGE_FRAME_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    new InterlinkFrameHeader(kind, false, InterlinkFrameHeader.MESSAGE_BYTES + dataBytes, id)
        .write(message);
    content.accept(message);
    return message.rewind();
  }

  // ---- Transfers

  /**
   * Queues a data transfer, unless too many are in flight.
   *
   * @param kind {@link Kind#PUSH} or {@link Kind#PULLED}
   * @param trailingMessage an encoded message that immediately follows the data, or null for none
   */
  boolean send(Kind kind, long id, Region from, Region to, @Nullable ByteBuffer trailingMessage) {
    synchronized (transfers) {
      if (transfers.size() >= MAX_TRANSFERS) {
        return false;
      }
      transfers.add(new Transfer(kind, id, from, to, trailingMessage));
    }
    sendPieces();
    return true;
  }

  private void sendPieces() {
    synchronized (transfers) {
      while (pieces < MAX_PIECES && !transfers.isEmpty() && !closed) {
        pieces++;
        outbox.add(transfers.remove());
      }
    }
    IoCompletionGroup.defer(sendTask);
  }

  /** An ongoing transfer of data from a local buffer to a buffer on the other head. */
  private final class Transfer implements Item {
    private final Kind kind;
    private final long id;
    private final Region from;
    private final Region to;
    private final @Nullable ByteBuffer trailingMessage;
    private int sent;

    Transfer(Kind kind, long id, Region from, Region to, @Nullable ByteBuffer trailingMessage) {
      this.kind = kind;
      this.id = id;
      this.from = from;
      this.to = to;
      this.trailingMessage = trailingMessage;
    }

    /** Writes the next piece. */
    @Override
    public void writeTo(ByteBuffer out) {
      int length = Math.min(InterlinkFrameHeader.MAX_PIECE_BYTES, from.length() - sent);
      boolean last = sent + length == from.length();
      int begin = out.position();
      new InterlinkFrameHeader(kind, last, Region.BYTES + length, id).write(out);
      to.part(sent, length).write(out);
      if (!tryCopy(from.part(sent, length), out)) {
        out.position(begin);
        out.put(encode(Kind.DONE, id, FAILED));
        sent = from.length();
        return;
      }
      sent += length;
      if (last && trailingMessage != null) {
        out.put(trailingMessage);
      }
    }

    private boolean tryCopy(Region from, ByteBuffer out) {
      try {
        return buffers.read(from, out);
      } catch (ProtocolViolation e) {
        // This cannot happen, because the region was validated before the transfer was queued.
        throw new IllegalStateException(e);
      }
    }

    @Override
    public void release() {
      synchronized (transfers) {
        pieces--;
        if (sent < from.length()) {
          transfers.add(this);
        }
      }
      sendPieces();
    }
  }

  // ---- Shutdown

  /** Sends a goodbye message after all queued messages, and then closes the link. */
  void sendGoodbye() {
    if (!closed) {
      add(
          new Message(
              encode(Kind.GOODBYE, 0, NO_CONTENT),
              null,
              () -> closeLink.accept("closed by this head")));
      closed = true;
    }
  }

  /** Stops sending. */
  void stopSending() {
    closed = true;
  }

  // ---- Outbox callbacks

  @Override
  public void onSendFinished(Item item) {
    item.release();
  }

  @Override
  public void onWriteProgress(long bytes) {} // The pings detect when the other head is not reading.

  @Override
  public void onSendFailed(IOException cause) {
    closeLink.accept(String.valueOf(cause.getMessage()));
  }

  /** The data that is sent in one write. */
  private static final class WriteBuffer implements OutgoingMessageQueue.BatchEncoder<Item> {
    private final ByteBuffer out = ByteBuffer.allocate(WRITE_BYTES).order(ByteOrder.LITTLE_ENDIAN);

    private final ByteBuffer[] outs = {out};
    private boolean flipped;

    @Override
    public boolean hasRoom() {
      return out.position() < WRITE_THRESHOLD_BYTES;
    }

    @Override
    public void add(Item item) {
      Invariant.check(!flipped, "an item was added to a write that is already in progress");
      item.writeTo(out);
    }

    @Override
    public long bytes() {
      return flipped ? out.limit() : out.position();
    }

    @Override
    public boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException {
      if (!flipped) {
        flipped = true;
        out.flip();
      }
      if (!mayWait) {
        return transport.writeNow(outs, 1);
      }
      transport.write(out);
      return true;
    }

    @Override
    public void clear() {
      flipped = false;
      out.clear();
    }

    @Override
    public void close() {}
  }
}
