package io.mirrorctl.net;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Locale;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * The requests of a connection and their replies, in any order. Requests that lie ready begin
 * together, by one {@link Batch}; those that have to wait run on {@link ConnectionThreads}.
 *
 * <p>Ends in one of two ways. <em>Cut</em>: the peer is gone or broke the protocol, or time is up;
 * the socket is closed, what has not begun is given up, and what is in a device is waited for.
 * <em>Drained</em>: the peer said goodbye, or what it uses is taken away; every request that was
 * read is finished and answered first.
 *
 * <p>Threading: {@link #serve} is called once and returns when its thread is not needed any more,
 * which may be before the exchange is over; the other methods are safe from anywhere.
 *
 * @param <Q> a request
 * @param <R> a reply, or another message to the peer
 */
public final class Exchange<Q, R>
    implements ConnectionThreads.Duty<Exchange.Work<Q>>,
        Outbox.Fate<R>,
        ConnectionWatch.Watched,
        SharedReader.Guest {
  private static final System.Logger LOG = System.getLogger(Exchange.class.getName());

  /**
   * What requests and replies are. {@link #next} and {@link #tryNext} have one caller at a time.
   */
  public interface Protocol<Q, R> {
    /** For people, such as "NBD". */
    String protocolName();

    /**
     * Waits for the next request; null if the stream ended before it.
     *
     * @throws ProtocolViolation if what came is none
     */
    @Nullable Q next() throws IOException, InterruptedException;

    /** The next request, if all that it needs is here; else null. */
    @Nullable Q tryNext() throws IOException, InterruptedException;

    /** Whether another request, or its beginning, has arrived. */
    boolean moreArrived();

    /**
     * Whether the beginning of a request has arrived, and {@link #tryNext} gives it as soon as the
     * rest is here; that has to come in time.
     */
    default boolean awaitsRest() {
      return false;
    }

    /** Whether a message that has begun to arrive takes too long, by the ticker. */
    boolean isStalled(long now);

    /** Whether the peer says with it that no more will come, and wants no answer. */
    boolean isGoodbye(Q request);

    /** The request is counted; {@link #reply}, {@link #start} or {@link #giveUp} follows. */
    void taken(Q request);

    /** Gives back what a request holds that will not be executed. */
    void giveUp(Q request);

    /** The same request, given up, to be answered by saying that the server is ending. */
    Q refused(Q request);

    /**
     * Begins a request with the next submit; {@link Exchange#ended} or {@link Exchange#undone}
     * reports its end. False, with nothing done, if a thread has to execute it.
     */
    boolean start(Q request, Batch batch);

    /** Executes a request, as long as it takes. */
    R reply(Q request);

    /** The reply has left, or never will; says what ended with it. */
    Ended gone(R reply);

    /** Nothing is begun any more: what waits is to end soon. Must not block. */
    default void wasCut(String why) {}
  }

  /** What ends when a message has left. */
  public enum Ended {
    REQUEST,
    /** One that was refused as the exchange was about to end. */
    REFUSED,
    NOTHING
  }

  /**
   * What the thread that reads lays the reader role down for: one of the two, as a batch may hold
   * its thread, and no other request with it.
   *
   * @param batch requests that begin when it is submitted
   * @param request to be executed
   * @param lone whether the peer is likely to wait for its end
   */
  public record Work<Q>(@Nullable Batch batch, @Nullable Q request, boolean lone) {}

  /** To change threads costs more than some requests. */
  private static final int LONGEST_STAY = 32;

  private enum State {
    OPEN,
    /** What was read is finished, what is read from now on is refused. */
    DRAINING,
    /** Nothing is begun any more. */
    CUT
  }

  private final String name;
  private final Transport transport;
  private final Protocol<Q, R> protocol;
  private final Patience leaving;
  private final Outbox<R> outbox;
  private final Runnable sending;
  private final ConnectionThreads<Work<Q>> pool;
  private final Env env;

  private final SpareBatch batches = new SpareBatch();

  /** Where another thread reads for this connection, if that can be. */
  private final SharedReader.@Nullable Registration registration;

  /** Read after a batch that it could not join; used with the reader role. */
  private @Nullable Q postponed;

  /** Whether the last request was the only one; used with the reader role. */
  private boolean lone;

  /** Requests to be read here before another thread may read again; used with the reader role. */
  private int stay;

  private final RequestPace pace = new RequestPace();
  private final ConnectionWatch watch;
  private final Runnable whenOver;

  private final AtomicReference<State> state = new AtomicReference<>(State.OPEN);

  private final RequestTally tally;

  /** No thread works here any more; replies may still be on their way. */
  private volatile boolean left;

  private final AtomicBoolean ended = new AtomicBoolean();

  /**
   * @param name of the connection, for people
   * @param packing is closed at the end
   * @param whenOver runs when the last thread has left and the socket is closed
   */
  public Exchange(
      String name,
      Transport transport,
      Protocol<Q, R> protocol,
      Outbox.Packing<R> packing,
      ConnectionTerms terms,
      Runnable whenOver) {
    this.name = protocol.protocolName().toLowerCase(Locale.ROOT) + " " + name;
    this.transport = transport;
    this.protocol = protocol;
    this.watch = terms.watch();
    this.tally = new RequestTally(terms.requests());
    this.whenOver = whenOver;
    this.env = terms.env();
    this.leaving = new Patience(env.ticker(), terms.stallLimit());
    this.outbox = new Outbox<>(transport, packing, env::ioWhenPossible, this);
    this.sending = outbox::sendWithoutWaiting;
    this.registration =
        terms
            .reader()
            .filter(_ -> !transport.isTls()) // whose bytes can be here before they are asked for
            .map(reader -> reader.register(this, transport.line()))
            .orElse(null);
    this.pool =
        new ConnectionThreads<>(this, this.name, env.io(), terms.requests(), terms.extraThreads());
  }

  @Override
  public String toString() {
    return name;
  }

  /** Serves requests in the calling thread, and in more where that helps. */
  public void serve() {
    watch.add(this);
    pool.lead();
  }

  /** Gives back what it holds; called instead of {@link #serve} for one that was not admitted. */
  public void abandon() {
    outbox.close();
    tally.over();
  }

  /** Whether no further requests are taken. */
  public boolean isEnding() {
    return state.get() != State.OPEN;
  }

  /** Whether nothing may be begun any more. */
  public boolean isCut() {
    return state.get() == State.CUT;
  }

  public Line line() {
    return transport.line();
  }

  public Ticker ticker() {
    return env.ticker();
  }

  /** Refuses what comes from now on; what was read before goes on. */
  public void drain() {
    state.compareAndSet(State.OPEN, State.DRAINING);
  }

  /** Ends the exchange now: nothing is begun any more, the socket is closed. */
  public void cut(String why, Level level) {
    if (state.getAndSet(State.CUT) == State.CUT) {
      return;
    }
    LOG.log(level, "{0}: {1}", name, why);
    transport.abort();
    protocol.wasCut(why);
    pool.dismiss(true);
    if (registration != null) {
      registration.recall();
    }
    tally.signal();
  }

  /** Waits until every request read before is answered; false if the time was not enough. */
  public boolean awaitAnswered(long nanos) throws InterruptedException {
    return tally.awaitAnswered(nanos);
  }

  /** Waits until the last thread has left, and that has been reported. */
  public void awaitOver() throws InterruptedException {
    var _ = tally.awaitOver(Long.MAX_VALUE);
  }

  /** Waits until the last thread has left; false if the time was not enough. */
  public boolean awaitOver(long nanos) throws InterruptedException {
    return tally.awaitOver(nanos);
  }

  /** Begins requests as long as nothing has to be waited for. */
  @Override
  public @Nullable Work<Q> next() {
    Q request = postponed == null ? read(false) : postponed;
    postponed = null;
    if (request == null) {
      return null;
    }
    lone = isLone();
    Batch batch = batches.take();
    if (!start(request, batch)) {
      batches.give(batch);
      return new Work<>(null, request, lone);
    }
    if (!lone) {
      startMore(batch);
    }
    return new Work<>(batch, null, lone);
  }

  @Override
  public boolean lendsRole() {
    stay = Math.max(0, stay - 1);
    return registration != null
        && registration.isOneOfMany()
        && lone
        && stay == 0
        && postponed == null
        && !protocol.moreArrived()
        && !isEnding();
  }

  @Override
  public void lent() {
    registration.take();
  }

  @Override
  public boolean beginNext(Batch batch) {
    lone = !tally.isFull() && beginLone(batch);
    return lone;
  }

  /** Begins the request that lies ready, if any; false if something has to be waited for. */
  private boolean beginLone(Batch batch) {
    Q request = read(true);
    if (request == null) {
      if (protocol.awaitsRest() && !isEnding() && !transport.line().hasEnded()) {
        return true;
      }
      if (protocol.moreArrived()) { // it needs a thread with patience; so may the next
        stay = LONGEST_STAY;
        return false;
      }
      return transport.line().isEmpty();
    }
    if (!start(request, batch)) {
      undone(request);
    }
    return !protocol.moreArrived();
  }

  @Override
  public void readAlone() {
    env.ioWhenPossible(pool::goOn);
  }

  /** Begins what else lies ready, up to the first request that cannot join. */
  private void startMore(Batch batch) {
    Q request;
    do {
      request = batch.hasRoom() ? read(true) : null;
    } while (request != null && start(request, batch));
    postponed = request;
  }

  /** Whether the request just read is likely to be answered before another comes. */
  private boolean isLone() {
    Line line = transport.line();
    boolean lone =
        !pace.expectMore(tally.atWork() - 1, protocol.moreArrived(), line.lastLayReady());
    line.readPatiently(lone);
    line.poll(lone && registration != null && registration.isOneOfFew());
    return lone;
  }

  private boolean start(Q request, Batch batch) {
    try {
      return !isCut() && protocol.start(request, batch);
    } catch (RuntimeException | Error e) { // no memory, say; a thread will report it
      LOG.log(Level.DEBUG, name, e);
      return false;
    }
  }

  /**
   * The next request, counted in.
   *
   * @param atOnce whether to give up what has to be waited for
   * @return null if there is none, or will be none
   */
  private @Nullable Q read(boolean atOnce) {
    try {
      if (tally.isFull()) {
        if (atOnce) {
          return null;
        }
        tally.awaitRoom(this::isCut);
      }
      if (isCut()) {
        return null;
      }
      Q request = atOnce ? protocol.tryNext() : protocol.next();
      if (request == null) {
        if (!atOnce) {
          cut("client closed the connection", Level.DEBUG);
        }
        return null;
      }
      if (protocol.isGoodbye(request)) {
        LOG.log(Level.DEBUG, "{0}: client said goodbye", name);
        state.compareAndSet(State.OPEN, State.DRAINING);
        pool.dismiss(false);
        return null;
      }
      return begin(request);
    } catch (ProtocolViolation e) {
      cut(
          "closed, this is not %s: %s".formatted(protocol.protocolName(), e.getMessage()),
          Level.WARNING);
    } catch (IOException e) {
      cut("connection lost: " + e, Level.DEBUG);
    } catch (InterruptedException e) {
      // only the end of the exchange interrupts
      cut("interrupted", Level.DEBUG);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, name, e);
      cut("internal error", Level.ERROR);
    }
    return null;
  }

  /**
   * Counts the request in; a thread that ends the exchange from now on sees it, or is seen here.
   */
  private @Nullable Q begin(Q request) {
    tally.begun();
    protocol.taken(request);
    return switch (state.get()) {
      case OPEN -> request;
      case DRAINING -> {
        tally.notDue();
        yield protocol.refused(request);
      }
      case CUT -> {
        protocol.giveUp(request);
        tally.done();
        var _ = tally.gone(false);
        yield null;
      }
    };
  }

  @Override
  public boolean expectMore(Work<Q> work) {
    boolean more = work.request != null && !work.lone;
    if (!more) {
      watch.attention(); // the thread is back soon, unless a disk holds it
    }
    return more;
  }

  @Override
  public void execute(Work<Q> work) {
    if (work.batch != null) {
      pool.apart(work.lone ? work.batch::submitAndTell : work.batch::submit);
      batches.give(work.batch);
    } else {
      answer(work.request);
    }
  }

  /** A request that was started has ended with this reply. On a thread that must not be kept. */
  public void ended(R reply) {
    tally.done();
    tell(reply);
  }

  /** Sends a message that answers no request: {@link Ended#NOTHING} ends with it. Does not wait. */
  public void tell(R message) {
    outbox.add(message);
    Burst.afterwards(sending);
  }

  /** A request that was started is to be executed by a thread, after all. */
  public void undone(Q request) {
    env.ioWhenPossible(() -> answer(request));
  }

  private void answer(Q request) {
    R reply;
    try {
      reply = protocol.reply(request);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, name, e);
      cut("internal error", Level.ERROR);
      tally.done();
      countOut(Ended.REQUEST);
      return;
    }
    tally.done();
    outbox.send(reply);
  }

  @Override
  public void gone(R reply) {
    countOut(protocol.gone(reply));
  }

  private void countOut(Ended what) {
    if (what == Ended.NOTHING) {
      return;
    }
    boolean last = tally.gone(what == Ended.REFUSED);
    if (last && left) {
      env.ioWhenPossible(this::end);
    }
  }

  @Override
  public void writing(long bytes) {
    if (bytes > 0) {
      leaving.begin(bytes);
    } else {
      leaving.end();
    }
  }

  @Override
  public void broken(IOException cause) {
    cut("reply not taken: " + cause, Level.DEBUG);
  }

  @Override
  public void look(long now) {
    if (protocol.isStalled(now)) {
      cut("closed, client stopped in the middle of a request", Level.WARNING);
    } else if (leaving.isOver(now)) {
      cut("closed, client is not reading its replies", Level.WARNING);
    } else {
      pool.callIfStuck();
    }
  }

  /** The last thread has left. */
  @Override
  public void over() {
    Q unbegun = postponed;
    if (unbegun != null) {
      undone(unbegun);
    }
    left = true;
    if (tally.isEmpty()) {
      end();
    }
  }

  private void end() {
    if (!ended.compareAndSet(false, true)) {
      return;
    }
    try {
      outbox.close();
      if (state.get() == State.DRAINING) {
        leaving.begin(0);
        transport.close();
      }
    } finally {
      transport.abort();
      watch.remove(this);
      try {
        whenOver.run();
      } finally {
        tally.over();
      }
    }
  }
}
