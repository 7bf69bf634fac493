package io.mirrorctl.ha.link;

import com.google.common.base.MoreObjects;
import com.google.common.collect.ImmutableList;
import com.google.common.util.concurrent.Uninterruptibles;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Moment;
import io.mirrorctl.ha.link.Frame.Kind;
import io.mirrorctl.ha.link.Loan.Access;
import io.mirrorctl.ha.link.Loan.Place;
import io.mirrorctl.net.ConnectionWatch;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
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
 * One connection between the heads, from the moment at which they have agreed until it ends. The
 * next one is another session, so nothing is ever taken for its predecessor's.
 *
 * <p>Threading: safe from any thread, and nothing here waits. One thread at a time reads, and calls
 * the listener and the completions.
 */
public final class LinkSession implements ConnectionWatch.Watched {
  private static final System.Logger LOG = System.getLogger(LinkSession.class.getName());

  /** How many buffers each head can lend to the other at a time. */
  static final int BUFFERS = 256;

  /** How long each of them may be. */
  static final int BUFFER_BYTES = AlignedBuffers.LARGEST;

  /** Called once with the outcome of a transfer, if it began with {@link LinkAnswer#WAIT}. */
  @FunctionalInterface
  public interface Completion {
    /**
     * The memory is the caller's again.
     *
     * @param how SUCCESS, ERROR or DISCONNECTED
     */
    void ended(LinkAnswer how);
  }

  private final Env env;
  private final Transport transport;
  private final Input input;
  private final LinkPeer peer;
  private final LinkListener listener;
  private final PingTimes pings;
  private final LentBuffers buffers = new LentBuffers(BUFFERS, BUFFER_BYTES);
  private final LinkQueue queue;
  private final LinkReader reader;
  private final boolean takesLoaded;

  private final AtomicReference<@Nullable String> reason = new AtomicReference<>();

  private volatile boolean ended;
  private final CountDownLatch down = new CountDownLatch(1);

  /** Of the last ping that has come. */
  private volatile long heard;

  /** Transfers that this head has begun; guards what is below, too. */
  @GuardedBy("itself")
  private final Map<Long, Begun> pending = new LinkedHashMap<>();

  @GuardedBy("pending")
  private long lastId;

  @GuardedBy("pending")
  private boolean over;

  /**
   * @param input of the transport, positioned after what the heads have agreed on
   * @param agreed a moment before this head said that it is ready
   * @param takesLoaded whether the other head takes messages with data
   */
  LinkSession(
      Env env,
      Transport transport,
      Input input,
      LinkPeer peer,
      LinkListener listener,
      Moment agreed,
      boolean takesLoaded) {
    this.env = env;
    this.transport = transport;
    this.input = input;
    this.peer = peer;
    this.listener = listener;
    this.pings = new PingTimes(agreed);
    this.takesLoaded = takesLoaded;
    this.queue = new LinkQueue(transport, buffers, env::ioWhenPossible, this::end);
    this.reader = new LinkReader(env, new Frames());
  }

  /** A transfer that this head has begun. */
  private static final class Begun {
    private final Loan memory;
    private final Completion completion;

    /** Bytes that have not come yet; 0 if this head sends them. */
    private int missing;

    Begun(Loan memory, int missing, Completion completion) {
      this.memory = memory;
      this.missing = missing;
      this.completion = completion;
    }
  }

  /** The other head. */
  public LinkPeer peer() {
    return peer;
  }

  // ---- what this head says

  /**
   * Sends a message. The other head gets messages in the order in which they were sent.
   *
   * @param id for the other head's listener
   * @param content writes up to 256 bytes by relative puts, in little-endian order
   * @return SUCCESS, BUSY or DISCONNECTED
   */
  public LinkAnswer send(long id, Consumer<ByteBuffer> content) {
    return queue.send(Kind.COMMAND, id, content);
  }

  /** Whether this may be the data of {@link #sendLoaded}; else they go by {@link #lend}. */
  public boolean takesLoaded(int bytes) {
    return takesLoaded && bytes <= Frame.PIECE_BYTES;
  }

  /**
   * Sends a message followed by data, which {@link #takesLoaded} has allowed.
   *
   * @param data what remains of it; the link's until the end is reported, or the link is down
   * @param whenGone called once if this returns SUCCESS; must not wait
   * @return as {@link #send}
   */
  public LinkAnswer sendLoaded(
      long id, Consumer<ByteBuffer> content, ByteBuffer data, Runnable whenGone) {
    return queue.send(Kind.LOADED_COMMAND, id, content, data, whenGone);
  }

  /** The data that follow a received message; nothing remains if there are none. */
  public static ByteBuffer dataBehind(ByteBuffer message) {
    return message.duplicate().position(Frame.MESSAGE_BYTES);
  }

  /**
   * Lends the other head what remains of a buffer: to read it, by {@link #pull}, or to write into
   * it, by {@link #push}.
   *
   * @return null if too many buffers are lent
   */
  public @Nullable Loan lend(ByteBuffer memory, Access access) {
    return buffers.lend(memory, access);
  }

  /**
   * Sends what remains of a buffer into one that the other head has lent.
   *
   * @param data the link's until the completion is called
   * @return WAIT, or why it is not sent
   */
  public LinkAnswer push(ByteBuffer data, Place to, Completion completion) {
    return push(data, to, null, completion);
  }

  /**
   * The same with a message that the other head gets when all data are there.
   *
   * @param id as for {@link #send}, and so the content
   * @return WAIT, or why neither is sent
   */
  public LinkAnswer push(
      ByteBuffer data, Place to, long id, Consumer<ByteBuffer> content, Completion completion) {
    return push(data, to, LinkQueue.encode(Kind.COMMAND, id, content), completion);
  }

  private LinkAnswer push(
      ByteBuffer data, Place to, @Nullable ByteBuffer behind, Completion completion) {
    return begin(
        data,
        Access.READ,
        to,
        completion,
        (id, here) ->
            queue.send(Kind.PUSH, id, here, to, behind) ? LinkAnswer.SUCCESS : LinkAnswer.BUSY);
  }

  /**
   * Fills what remains of a buffer from one that the other head has lent.
   *
   * @param into the link's until the completion is called
   * @return WAIT, or why that is not asked
   */
  public LinkAnswer pull(Place from, ByteBuffer into, Completion completion) {
    return begin(
        into,
        Access.WRITE,
        from,
        completion,
        (id, here) ->
            queue.send(
                Kind.PULL,
                id,
                message -> {
                  from.write(message);
                  here.write(message);
                }));
  }

  private interface Start {
    LinkAnswer of(long id, Place here);
  }

  private LinkAnswer begin(
      ByteBuffer data, Access access, Place there, Completion completion, Start start) {
    if (!data.hasRemaining()
        || data.remaining() > BUFFER_BYTES
        || data.remaining() != there.length()) {
      return LinkAnswer.INVALID;
    }
    Loan memory = buffers.lend(data, access);
    if (memory == null) {
      return LinkAnswer.BUSY;
    }
    long id;
    synchronized (pending) {
      if (over) {
        memory.end();
        return LinkAnswer.DISCONNECTED;
      }
      id = ++lastId;
      int missing = access == Access.WRITE ? there.length() : 0;
      pending.put(id, new Begun(memory, missing, completion));
    }
    boolean isBusy = start.of(id, memory.place()) == LinkAnswer.BUSY;
    if (isBusy && remove(id) != null) {
      memory.end();
      return LinkAnswer.BUSY;
    }
    return LinkAnswer.WAIT; // also if the link goes down now: the completion reports that
  }

  private @Nullable Begun begun(long id) {
    synchronized (pending) {
      return pending.get(id);
    }
  }

  private @Nullable Begun remove(long id) {
    synchronized (pending) {
      return pending.remove(id);
    }
  }

  // ---- the age of what is said

  /**
   * The last ping that has come from the other head. Sent back in a later message, it gives an
   * upper bound on that message's age, see {@link #nanosSince}.
   */
  public long heard() {
    return heard;
  }

  /**
   * How long ago something happened at most that the other head did after it had {@link #heard}
   * this ping.
   *
   * @return {@link Long#MAX_VALUE} if nothing can be said
   */
  public long nanosSince(long ping) {
    return pings.nanosSince(ping, now());
  }

  private Moment now() {
    return Moment.now(env.ticker(), env.wallClock());
  }

  /** Asks the other head whether it is there, and ends the link if it does not say so. */
  @Override
  public void look(long ticks) { // which are not all that counts
    reader.look();
    Moment now = now();
    if (pings.isSilent(now)) {
      end("no answer for 2 s");
    } else if (pings.isDue(now)) {
      try {
        queue.answer(Kind.PING, pings.next(now), LinkQueue.NOTHING);
      } catch (ProtocolViolation e) {
        end(e.getMessage());
      }
    }
  }

  // ---- its life

  /** Ends it, unless it has ended for another reason; the listener is notified soon. */
  public void end(String why) {
    boolean _ = reason.compareAndSet(null, why);
    ended = true;
    queue.drop();
    transport.abort();
  }

  /** Ends it when all messages have been sent. */
  void sayGoodbye() {
    boolean _ = reason.compareAndSet(null, "closed by this head");
    queue.sayGoodbye();
  }

  /** Why it has ended, for people. */
  String reason() {
    return String.valueOf(reason.get());
  }

  /** Has threads read and notify, from link up to link down; then returns. */
  void run() {
    try {
      listener.up(this);
      env.io().execute(reader::run);
      Uninterruptibles.awaitUninterruptibly(down);
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      end("no thread for it: " + e.getMessage());
      tellDown();
    } catch (RuntimeException | Error e) {
      fail(e);
      tellDown();
    }
  }

  private void fail(Throwable cause) {
    end(cause.toString());
    LOG.log(Level.ERROR, "interlink " + peer, cause);
  }

  /**
   * Begins something that a disk may block, together with all else that has just arrived. Meant for
   * the thread that calls the listener; any other thread begins it at once.
   *
   * @param start adds it to a batch, which is submitted afterwards; throws nothing
   */
  public void begin(Consumer<Batch> start) {
    reader.begin(start);
  }

  private void tellDown() {
    List<Begun> rest;
    synchronized (pending) {
      over = true;
      rest = ImmutableList.copyOf(pending.values());
      pending.clear();
    }
    rest.forEach(one -> tell(one, LinkAnswer.DISCONNECTED));
    try {
      listener.down(this, reason());
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, "interlink " + peer, e);
    }
  }

  private void tell(Begun one, LinkAnswer how) {
    one.memory.end();
    try {
      one.completion.ended(how);
    } catch (RuntimeException | Error e) { // others wait for theirs
      LOG.log(Level.ERROR, "interlink " + peer, e);
    }
  }

  // ---- what the other head says

  private final class Frames implements LinkReader.Source {
    @Override
    public void read() {
      try {
        do {
          readOne();
        } while (!ended && isNextHere());
      } catch (IOException e) {
        end(MoreObjects.firstNonNull(e.getMessage(), "closed by the other head"));
      }
    }

    private boolean isNextHere() {
      ByteBuffer here = input.bytes();
      int rest = here.remaining() - Frame.HEADER_BYTES;
      return rest >= 0 && rest >= here.getInt(here.position()); // also if invalid: to be reported
    }

    @Override
    public boolean hasEnded() {
      return ended;
    }

    @Override
    public void failed(Throwable cause) {
      fail(cause);
    }

    @Override
    public void over() {
      end("closed");
      tellDown();
      down.countDown();
    }
  }

  private void readOne() throws IOException {
    if (!input.await(Frame.HEADER_BYTES)) {
      throw new IOException("closed by the other head");
    }
    Frame frame = Frame.read(input.bytes());
    input.require(frame.length());
    ByteBuffer all = input.bytes();
    ByteBuffer payload = all.slice(all.position(), frame.length()).order(ByteOrder.LITTLE_ENDIAN);
    all.position(all.position() + frame.length());
    take(frame, payload);
  }

  private void take(Frame frame, ByteBuffer payload) throws ProtocolViolation {
    switch (frame.kind()) {
      case PING -> {
        heard = frame.id();
        queue.answer(Kind.PONG, frame.id(), LinkQueue.NOTHING);
      }
      case PONG -> pings.answered(frame.id());
      case GOODBYE -> end("closed by the other head");
      case COMMAND, LOADED_COMMAND -> listener.received(this, frame.id(), payload);
      case NOTICE -> {}
      case PUSH -> {
        boolean lent = put(payload);
        if (frame.last()) {
          queue.answer(Kind.DONE, frame.id(), lent ? LinkQueue.NOTHING : LinkQueue.FAILED);
        }
      }
      case PULL -> pulled(frame.id(), Place.read(payload), Place.read(payload));
      case PULLED -> takePulled(frame, payload);
      case DONE -> {
        boolean good = payload.getInt() == 0;
        Begun one = begun(frame.id());
        if (one == null || (good && one.missing > 0)) {
          throw new ProtocolViolation("the end of a transfer that has not ended");
        }
        boolean _ = remove(frame.id()) != null;
        tell(one, good ? LinkAnswer.SUCCESS : LinkAnswer.ERROR);
      }
      case HELLO, READY, REFUSED ->
          throw new ProtocolViolation(frame.kind() + " in the middle of a connection");
    }
  }

  /** Puts a piece where it belongs; false if that is not lent any more. */
  private boolean put(ByteBuffer piece) throws ProtocolViolation {
    Place to = Place.read(piece);
    if (to.length() != piece.remaining()) {
      throw new ProtocolViolation("%d bytes for %s".formatted(piece.remaining(), to));
    }
    return buffers.write(to, piece);
  }

  /** The other head wants data. */
  private void pulled(long id, Place from, Place to) throws ProtocolViolation {
    if (from.length() != to.length()) {
      throw new ProtocolViolation("%s is to fill %s".formatted(from, to));
    }
    if (!buffers.isReadable(from)) {
      queue.answer(Kind.DONE, id, LinkQueue.FAILED);
    } else if (!queue.send(Kind.PULLED, id, from, to, null)) {
      throw new ProtocolViolation("it pulls more than it has buffers for");
    }
  }

  private void takePulled(Frame frame, ByteBuffer payload) throws ProtocolViolation {
    int length = payload.remaining() - Place.BYTES;
    Begun one = begun(frame.id());
    if (one == null || !put(payload)) {
      throw new ProtocolViolation("data that nobody has asked for");
    }
    one.missing -= length;
    if (frame.last()) {
      if (one.missing != 0) {
        throw new ProtocolViolation("a transfer that ends %d bytes short".formatted(one.missing));
      }
      boolean _ = remove(frame.id()) != null;
      tell(one, LinkAnswer.SUCCESS);
    }
  }

  @Override
  public String toString() {
    return "interlink to " + peer.name();
  }
}
