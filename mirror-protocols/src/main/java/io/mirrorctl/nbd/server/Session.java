package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.net.ByteBudget;
import io.mirrorctl.net.Exchange;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.Line;
import io.mirrorctl.net.Patience;
import io.mirrorctl.net.Transport;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * A connection in the transmission phase: the requests of NBD, their memory, and what they do on
 * the device. How they come, run and are answered is the {@link Exchange}'s business.
 *
 * <p>Threading: {@link #serve} is called once and returns when its thread is not needed any more,
 * which may be before the session is over; the other methods are safe from anywhere.
 */
final class Session implements Exchange.Protocol<Request, Reply> {
  private final String peer;
  private final RequestReader reader;
  private final Patience arriving;
  private final Commands commands;
  private final StartedCommands started;
  private final Exchange<Request, Reply> exchange;
  private final AlignedBuffers memory;
  private final ByteBudget.Share share;
  private final DiskClient client;
  private final Optional<SessionId> id;
  private final boolean mayWrite;

  private volatile boolean detached;

  /** Changes of the device that were read and have not ended there. */
  private final AtomicInteger changes = new AtomicInteger();

  /**
   * @param peer for people
   * @param input what of the stream has been read already
   * @param whenOver runs when the last thread has left and the socket is closed
   */
  Session(
      String peer,
      Transport transport,
      Input input,
      Negotiated agreed,
      Resources server,
      Runnable whenOver) {
    this.peer = peer;
    this.memory = server.memory();
    this.share = server.budget().share();
    this.client = agreed.client();
    this.id = agreed.session();
    this.mayWrite = !agreed.rules().isReadOnly();
    this.arriving = new Patience(server.env().ticker(), server.config().stallLimit());
    this.reader =
        new RequestReader(input, agreed.headers(), agreed.rules(), memory, share, arriving, client);
    BlockDevice device = agreed.rules().device();
    this.commands = new Commands(device, memory, agreed.headers().haveChunks(), client);
    this.exchange =
        new Exchange<>(
            peer + " " + agreed.export().name(),
            transport,
            this,
            new ReplyBatch(agreed.headers(), Negotiation.CONTEXT_ID, memory),
            server.terms(device),
            whenOver);
    this.started =
        new StartedCommands(
            device, commands, memory, () -> !exchange.isCut(), exchange::undone, this::answered);
  }

  @Override
  public String toString() {
    return exchange.toString();
  }

  /** See {@link Exchange#serve}. */
  void serve() {
    exchange.serve();
  }

  /** See {@link Exchange#abandon}. */
  void abandon() {
    exchange.abandon();
  }

  /** Whether this session takes no further requests. */
  boolean isEnding() {
    return exchange.isEnding();
  }

  /** Whether a change of the device is under way or about to be made. */
  boolean isChanging() {
    return changes.get() > 0;
  }

  Line line() {
    return exchange.line();
  }

  Ticker ticker() {
    return exchange.ticker();
  }

  /** Where the client is, for people. */
  String peer() {
    return peer;
  }

  /** Whether the handshake allowed the client to change the device. */
  boolean mayWrite() {
    return mayWrite;
  }

  /** The client's identity, as far as it has stated that. */
  DiskClient client() {
    return client;
  }

  /** Whether its client has begun this one in place of the other. */
  boolean replaces(Session other) {
    return client.isSameAs(other.client)
        && id.isPresent()
        && other.id.filter(earlier -> earlier.isEarlierThan(id.get())).isPresent();
  }

  /** Whether it is this session of a client's device, or an earlier one. */
  boolean isUpTo(SessionId last) {
    return id.filter(own -> own.equals(last) || own.isEarlierThan(last)).isPresent();
  }

  /** Whether the client has said that it does not come back. */
  boolean hasDetached() {
    return detached;
  }

  /** Refuses what comes from now on; what was read before goes on. */
  void drain() {
    exchange.drain();
  }

  /** Ends the session now: nothing is begun any more, the socket is closed. */
  void cut(String why, Level level) {
    exchange.cut(why, level);
  }

  /** Waits until every request read before is answered; false if the time was not enough. */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return exchange.awaitAnswered(nanos);
  }

  /** Waits until the last thread has left. */
  void awaitOver() throws InterruptedException {
    exchange.awaitOver();
  }

  /** Waits until the last thread has left; false if the time was not enough. */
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
    return arriving.isOver(now);
  }

  @Override
  public boolean isGoodbye(Request request) {
    boolean goodbye = request.type() == Nbd.CMD_DISC;
    if (goodbye && request.cookie() == Nbd.DETACHES) {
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
  public void giveUp(Request request) {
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
    giveUp(request);
    return request.refused(RequestError.SHUTDOWN);
  }

  @Override
  public boolean start(Request request, Batch batch) {
    return started.start(request, batch);
  }

  /** A request that was started has ended. On a thread that must not be kept. */
  private void answered(Reply reply) {
    endedAtDevice(reply);
    exchange.ended(reply);
  }

  @Override
  public Reply reply(Request request) {
    if (request.fault() != null) {
      share.give(request.reserved());
      return new Reply.Failed(request, request.fault());
    }
    if (exchange.isCut()) {
      giveUp(request);
      return new Reply.Failed(request, RequestError.SHUTDOWN);
    }
    Reply reply = commands.execute(request);
    endedAtDevice(reply);
    return reply;
  }

  private void endedAtDevice(Reply reply) {
    Request request = reply.request();
    if (request.modifies()) {
      changes.decrementAndGet();
    }
    if (!(reply instanceof Reply.Data)) {
      share.give(request.reserved());
    }
  }

  @Override
  public Exchange.Ended gone(Reply reply) {
    if (reply instanceof Reply.Data data) {
      memory.release(data.payload());
      share.give(data.request().reserved());
    }
    return RequestError.SHUTDOWN.equals(reply.request().fault())
        ? Exchange.Ended.REFUSED
        : Exchange.Ended.REQUEST;
  }
}
