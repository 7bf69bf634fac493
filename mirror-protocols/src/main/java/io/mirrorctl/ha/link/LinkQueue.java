package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.ha.link.Frame.Kind;
import io.mirrorctl.ha.link.Loan.Place;
import io.mirrorctl.net.Outbox;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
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
 * What is sent to the other head: messages in their order, between them the pieces of transfers,
 * which take turns.
 *
 * <p>Threading: safe from any thread, and nothing here waits.
 */
final class LinkQueue implements Outbox.Fate<LinkQueue.Parcel> {
  /** Messages of this head's own that may wait. */
  private static final int MOST_MESSAGES = 1024;

  /** With answers, which are sent also beyond that; an honest head does not wait for so many. */
  private static final int MOST_WITH_ANSWERS = 4 * MOST_MESSAGES;

  /** What each of the two heads may have in the other's memory at most. */
  private static final int MOST_SENDINGS = 2 * LinkSession.BUFFERS;

  /** Pieces that messages may have to wait for. */
  private static final int MOST_PIECES = 2;

  private static final int ONE_MESSAGE = Frame.HEADER_BYTES + Frame.MESSAGE_BYTES;

  /** No more is added to a write that has so many bytes: some twenty requests of 4 KiB. */
  private static final int ENOUGH = 96 << 10;

  /** The longest write. If the transport cannot take it without waiting, it costs a thread. */
  static final int WRITE_BYTES = ENOUGH + Frame.LONGEST + ONE_MESSAGE;

  /** The content of a message that says all by its kind; of {@link Kind#DONE}, that it is. */
  static final Consumer<ByteBuffer> NOTHING = _ -> {};

  /** The content of {@link Kind#DONE} if a buffer is not lent any more. */
  static final Consumer<ByteBuffer> FAILED = message -> message.putInt(1);

  private final LentBuffers buffers;
  private final Consumer<String> end;
  private final Outbox<Parcel> outbox;
  private final Runnable writing;

  /** Messages that have not left. */
  private final AtomicInteger messages = new AtomicInteger();

  /** Transfers that wait for their turn; guards what is below, too. */
  @GuardedBy("itself")
  private final Queue<Sending> sendings = new ArrayDeque<>();

  @GuardedBy("sendings")
  private int pieces;

  private volatile boolean closed;

  /**
   * @param patient runs what has to wait for the other head
   * @param end called with the reason why nothing more can be sent
   */
  LinkQueue(Transport transport, LentBuffers buffers, Executor patient, Consumer<String> end) {
    this.buffers = buffers;
    this.end = end;
    this.outbox = new Outbox<>(transport, new Packed(), patient, this);
    this.writing = outbox::sendWithoutWaiting;
  }

  /** A part of what is sent. */
  interface Parcel {
    void writeTo(ByteBuffer out);

    /** It has left, or never will. */
    void gone();
  }

  private record Message(ByteBuffer bytes, @Nullable ByteBuffer data, Runnable whenGone)
      implements Parcel {
    @Override
    public void writeTo(ByteBuffer out) {
      out.put(bytes);
      if (data != null) {
        out.put(data);
      }
    }

    @Override
    public void gone() {
      whenGone.run();
    }
  }

  // ---- messages

  /**
   * Has a message sent, unless too many wait.
   *
   * @param content writes what it says, by relative puts; the rest of it is zeroes
   */
  LinkAnswer send(Kind kind, long id, Consumer<ByteBuffer> content) {
    return send(new Message(encode(kind, id, content), null, messages::decrementAndGet));
  }

  /**
   * The same with data after the message.
   *
   * @param data stays as it is until the end is reported, or the link is down
   * @param whenGone called unless the message is not sent; must not wait
   */
  LinkAnswer send(
      Kind kind, long id, Consumer<ByteBuffer> content, ByteBuffer data, Runnable whenGone) {
    ByteBuffer message = encode(kind, id, data.remaining(), content);
    return send(
        new Message(
            message,
            data.duplicate(),
            () -> {
              messages.decrementAndGet();
              whenGone.run();
            }));
  }

  private LinkAnswer send(Message message) {
    if (closed) {
      return LinkAnswer.DISCONNECTED;
    }
    if (messages.get() >= MOST_MESSAGES) {
      return LinkAnswer.BUSY;
    }
    add(message);
    return LinkAnswer.SUCCESS;
  }

  /**
   * Has a message sent that the other head waits for, however many wait.
   *
   * @throws ProtocolViolation if it asks for more and more, and takes no answers
   */
  void answer(Kind kind, long id, Consumer<ByteBuffer> content) throws ProtocolViolation {
    if (messages.get() >= MOST_WITH_ANSWERS) {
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
    Burst.afterwards(writing);
  }

  static ByteBuffer encode(Kind kind, long id, Consumer<ByteBuffer> content) {
    return encode(kind, id, 0, content);
  }

  private static ByteBuffer encode(
      Kind kind, long id, int dataBytes, Consumer<ByteBuffer> content) {
    ByteBuffer message = ByteBuffer.allocate(ONE_MESSAGE).order(ByteOrder.LITTLE_ENDIAN);
    new Frame(kind, false, Frame.MESSAGE_BYTES + dataBytes, id).write(message);
    content.accept(message);
    return message.rewind();
  }

  // ---- transfers

  /**
   * Has data sent, unless too much is on its way.
   *
   * @param kind {@link Kind#PUSH} or {@link Kind#PULLED}
   * @param behind an encoded message that follows them at once; null for none
   */
  boolean send(Kind kind, long id, Place from, Place to, @Nullable ByteBuffer behind) {
    synchronized (sendings) {
      if (sendings.size() >= MOST_SENDINGS) {
        return false;
      }
      sendings.add(new Sending(kind, id, from, to, behind));
    }
    sendPieces();
    return true;
  }

  private void sendPieces() {
    synchronized (sendings) {
      while (pieces < MOST_PIECES && !sendings.isEmpty() && !closed) {
        pieces++;
        outbox.add(sendings.remove());
      }
    }
    Burst.afterwards(writing);
  }

  /** Data on their way, from a buffer that this head has lent into one that the other one has. */
  private final class Sending implements Parcel {
    private final Kind kind;
    private final long id;
    private final Place from;
    private final Place to;
    private final @Nullable ByteBuffer behind;
    private int sent;

    Sending(Kind kind, long id, Place from, Place to, @Nullable ByteBuffer behind) {
      this.kind = kind;
      this.id = id;
      this.from = from;
      this.to = to;
      this.behind = behind;
    }

    /** Writes the next piece. */
    @Override
    public void writeTo(ByteBuffer out) {
      int length = Math.min(Frame.PIECE_BYTES, from.length() - sent);
      boolean last = sent + length == from.length();
      int begin = out.position();
      new Frame(kind, last, Place.BYTES + length, id).write(out);
      to.part(sent, length).write(out);
      if (!isCopied(from.part(sent, length), out)) {
        out.position(begin);
        out.put(encode(Kind.DONE, id, FAILED));
        sent = from.length();
        return;
      }
      sent += length;
      if (last && behind != null) {
        out.put(behind);
      }
    }

    private boolean isCopied(Place from, ByteBuffer out) {
      try {
        return buffers.read(from, out);
      } catch (ProtocolViolation e) {
        throw new IllegalStateException(e); // it was looked at before it was taken in
      }
    }

    @Override
    public void gone() {
      synchronized (sendings) {
        pieces--;
        if (sent < from.length()) {
          sendings.add(this);
        }
      }
      sendPieces();
    }
  }

  // ---- the end

  /** Says goodbye after all messages, and then ends. */
  void sayGoodbye() {
    if (!closed) {
      add(
          new Message(
              encode(Kind.GOODBYE, 0, NOTHING), null, () -> end.accept("closed by this head")));
      closed = true;
    }
  }

  /** Sends nothing more. */
  void drop() {
    closed = true;
  }

  // ---- how it leaves

  @Override
  public void gone(Parcel parcel) {
    parcel.gone();
  }

  @Override
  public void writing(long bytes) {} // pings notice when the other head takes nothing

  @Override
  public void broken(IOException cause) {
    end.accept(String.valueOf(cause.getMessage()));
  }

  /** What leaves in one write. */
  private static final class Packed implements Outbox.Packing<Parcel> {
    private final ByteBuffer out = ByteBuffer.allocate(WRITE_BYTES).order(ByteOrder.LITTLE_ENDIAN);

    private final ByteBuffer[] outs = {out};
    private boolean packed;

    @Override
    public boolean hasRoom() {
      return out.position() < ENOUGH;
    }

    @Override
    public void add(Parcel parcel) {
      Invariant.check(!packed, "something is added to what is being sent");
      parcel.writeTo(out);
    }

    @Override
    public long bytes() {
      return packed ? out.limit() : out.position();
    }

    @Override
    public boolean writeTo(Transport transport, boolean mayWait) throws IOException {
      if (!packed) {
        packed = true;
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
      packed = false;
      out.clear();
    }

    @Override
    public void close() {}
  }
}
