package io.mirrorctl.iscsi;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.iscsi.IscsiServer.SessionStatus;
import io.mirrorctl.net.ConnectionWatch;
import io.mirrorctl.net.Exchange;
import io.mirrorctl.net.Patience;
import io.mirrorctl.net.Transport;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * A session after its login: what an initiator wants, and what that does to logical units. How
 * messages come, run and leave is the {@link Exchange}'s business.
 *
 * <p>Threading: {@link #serve} is called once and returns when its thread is not needed any more,
 * which may be before the session is over; the other methods are safe from anywhere.
 */
final class IscsiSession
    implements Exchange.Protocol<Message, Message>, IscsiTask.Owner, ConnectionWatch.Watched {
  private static final System.Logger LOG = System.getLogger(IscsiSession.class.getName());

  private static final long LOOK_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** Each command needs two at a time at most. */
  private static final int MOST_NOTICES = 4 * CommandWindow.SIZE;

  /** The longest that a new login waits until what the old session held is free at all heads. */
  private static final Duration FREEING = Duration.ofSeconds(1);

  /** What becomes of a session, reported to the code that began it. */
  interface Fate {
    /** The session is about to end, and not by a logout. */
    void lost(String why);

    /** The initiator wants that all sessions of its target end. */
    void resetTarget();

    /** Nothing of the session is left; its nexus is closed. */
    void over();
  }

  private final IscsiResources server;
  private final Agreed agreed;
  private final @Nullable Nexus nexus;
  private final Fate fate;
  private final Patience arriving;
  private final MessageReader reader;
  private final TaskTable tasks = new TaskTable();
  private final CommandWindow window;
  private final DataMemory memory;
  private final ConnectionLease lease;
  private final Exchange<Message, Message> exchange;

  /** On their way out. */
  private final AtomicInteger notices = new AtomicInteger();

  private final AtomicLong commands = new AtomicLong();
  private final AtomicLong writtenBytes = new AtomicLong();
  private final AtomicLong readBytes = new AtomicLong();

  /** With one that only wants to know what there is: others need its place. */
  private final @Nullable Patience discovering;

  /** When the data of commands was last asked after; used by the watch. */
  private long looked;

  private volatile long lastLun;

  /** Open once the initiator was notified of the end, or cannot be. */
  private final CountDownLatch goodbye = new CountDownLatch(1);

  /** The initiator or this server wants the end; else the session is lost. */
  private volatile boolean endWanted;

  /**
   * Begins after the answer that ends the login.
   *
   * @param peer for people
   * @param pdu reads on where the login has ended
   * @param patience of that
   * @param command number of the next command
   * @param status number of the next status
   * @param nexus null in a session for discovery
   */
  IscsiSession(
      String peer,
      Transport transport,
      PduReader pdu,
      Patience patience,
      Agreed agreed,
      int command,
      int status,
      @Nullable Nexus nexus,
      TextRequests texts,
      IscsiResources server,
      Fate fate) {
    this.server = server;
    this.agreed = agreed;
    this.nexus = nexus;
    this.fate = fate;
    this.arriving = patience;
    this.window = new CommandWindow(command);
    this.memory =
        new DataMemory(
            server.env(),
            server.little().share(),
            server.asked().share(),
            server.unasked().share());
    this.lease = new ConnectionLease(server.env());
    this.reader = new MessageReader(this, pdu, agreed, window, memory, lease, texts);
    this.exchange =
        new Exchange<>(
            peer + " " + agreed.initiator().name(),
            transport,
            this,
            new PduBatch(
                agreed,
                status,
                window,
                lease,
                this::dataArrives,
                this::leaves,
                AlignedBuffers.shared()),
            server.terms(),
            this::over);
    this.looked = server.env().ticker().read();
    this.discovering = nexus == null ? patience(0) : null;
  }

  @Override
  public String toString() {
    return exchange.toString();
  }

  /** See {@link Exchange#serve}. */
  void serve() {
    server.watch().add(this);
    exchange.serve();
  }

  /** Refuses commands that come from now on; what was read before goes on. */
  void drain() {
    exchange.drain();
  }

  /** Waits until every command read before is answered; false if the time was not enough. */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return exchange.awaitAnswered(nanos);
  }

  /** Notifies the initiator that the session is about to end. */
  void sayGoodbye() {
    endWanted = true;
    tell(new Message.Event(Message.Event.SESSION_DROPPED));
  }

  /** Waits until the initiator has been notified; returns early on timeout. */
  void awaitGoodbye(long nanos) throws InterruptedException {
    boolean _ = goodbye.await(nanos, TimeUnit.NANOSECONDS);
  }

  /** Ends the session now: nothing is begun any more, the socket is closed. */
  void cut(String why, Level level) {
    exchange.cut(why, level);
  }

  /** As operators see it. */
  SessionStatus status(String peer, Instant since) {
    return new SessionStatus(
        agreed.initiator(),
        agreed.target().orElse(""),
        peer,
        since,
        commands.get(),
        tasks.size(),
        readBytes.get(),
        writtenBytes.get());
  }

  // ---- what the reader of its messages needs

  boolean isCut() {
    return exchange.isCut();
  }

  TaskTable tasks() {
    return tasks;
  }

  /** Takes the command whose header was read; null if the tag is in use. */
  @Nullable IscsiTask take(PduReader pdu) {
    var task = new IscsiTask(this, nexus, pdu, lease, server.env().ticker());
    if (!tasks.add(task)) {
      return null;
    }
    lastLun = task.lun();
    commands.lazySet(commands.getPlain() + 1);
    return task;
  }

  /** So much data has come. */
  void count(int bytes) {
    writtenBytes.lazySet(writtenBytes.getPlain() + bytes);
  }

  /** Begins a function, see {@link TaskManagement#begin}. */
  void begin(TaskManagement management, boolean foundTask) {
    management.begin(nexus, foundTask, tasks);
  }

  /** With an initiator that is to send so many bytes of a command. */
  Patience patience(int bytes) {
    var patience = new Patience(exchange.ticker(), server.config().stallLimit());
    patience.begin(bytes);
    return patience;
  }

  /** Sends a notice, which is not counted like an answer; ends the session if too much waits. */
  void tell(Message.Notice notice) {
    if (notices.incrementAndGet() > MOST_NOTICES) {
      exchange.cut("closed, the initiator does not take what it is asked for", Level.WARNING);
    }
    exchange.tell(notice);
  }

  /** Asks the initiator for a sign of life, if that is due. */
  void ping() {
    if (lease.wantsPing()) {
      tell(new Message.Ping(lastLun));
    }
  }

  private boolean dataArrives() {
    return tasks.all().stream().anyMatch(IscsiTask::isArriving);
  }

  /** Ends a command without an answer that was not handed on yet. */
  void forget(IscsiTask task) {
    if (leaves(task)) {
      task.release();
    }
  }

  /** Answers a command that was not handed on yet. */
  void end(IscsiTask task, ScsiStatus status) {
    if (leaves(task)) {
      task.refuse(status);
      task.release(); // now, as the end of the session may drop queued messages
      exchange.tell(task);
    }
  }

  /**
   * The answer to a command is about to leave, or there will be none: the initiator may use the tag
   * again, and send one command more. False if that is known already.
   */
  private boolean leaves(IscsiTask task) {
    boolean first = tasks.remove(task);
    if (first && !task.isImmediate()) {
      window.ended();
    }
    return first;
  }

  // ---- Exchange.Protocol

  @Override
  public String protocolName() {
    return "iSCSI";
  }

  @Override
  public @Nullable Message next() throws IOException {
    return reader.next();
  }

  @Override
  public @Nullable Message tryNext() throws IOException {
    return reader.tryNext();
  }

  @Override
  public boolean moreArrived() {
    return reader.moreArrived();
  }

  @Override
  public boolean isStalled(long now) {
    return arriving.isOver(now);
  }

  @Override
  public boolean isGoodbye(Message request) {
    return false; // a logout wants an answer
  }

  @Override
  public void taken(Message request) {
    if (request instanceof IscsiTask task) {
      task.completed();
    }
  }

  @Override
  public void giveUp(Message request) {
    if (request instanceof IscsiTask task) {
      tasks.remove(task);
      task.release();
    }
  }

  @Override
  public Message refused(Message request) {
    if (request instanceof IscsiTask task) {
      task.refuse(ScsiStatus.BUSY);
      task.releaseData();
    }
    return new Message.Last(request);
  }

  @Override
  public boolean start(Message request, Batch batch) {
    return switch (request) {
      case IscsiTask task -> start(task, batch);
      case TaskManagement _ -> false;
      case Message.Logout logout when logout.endsSession() -> {
        exchange.drain(); // a write may still get its data, and must not begin any more
        yield false;
      }
      case Message.Answer answer -> {
        exchange.ended(answer);
        yield true;
      }
      case Message.Notice notice -> throw new IllegalStateException("asked for " + notice);
    };
  }

  private boolean start(IscsiTask task, Batch batch) {
    if (task.isOld()) {
      task.refuse(ScsiStatus.BUSY);
    }
    if (task.hasEnded()) {
      ended(task);
      return true;
    }
    int gives = task.gives();
    if (gives > 0 && !task.holdsMemory() && !memory.tryTake(task, gives)) {
      memory.takeLater(task, gives, () -> exchange.undone(task));
      return true;
    }
    if (task.isLong()) { // its thread waits for the initiator, and this one has to read on
      exchange.undone(task);
      return true;
    }
    return task.start(batch);
  }

  @Override
  public void undone(IscsiTask task) {
    exchange.undone(task);
  }

  /** On a thread that must not be kept. */
  @Override
  public void ended(IscsiTask task) {
    task.releaseData();
    exchange.ended(task);
  }

  @Override
  public Message reply(Message request) {
    switch (request) {
      case IscsiTask task -> {
        execute(task);
        task.releaseData();
      }
      case TaskManagement management -> uncut(() -> management.run(this));
      case Message.Logout logout when logout.endsSession() -> {
        endWanted = true;
        uncut(this::leave);
      }
      case Message.Answer _, Message.Notice _ -> {} // nobody hears of them: the session is cut
    }
    return request;
  }

  private interface Waiting {
    void run() throws InterruptedException;
  }

  /** Runs something that only the end of the connection interrupts: then nobody hears of it. */
  private static void uncut(Waiting task) {
    try {
      task.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void execute(IscsiTask task) {
    boolean isLong = task.isLong();
    try {
      while (!task.hasEnded()) {
        if (exchange.isCut() || task.isAborted()) {
          task.forsake();
        } else if (task.isOld()) {
          task.refuse(ScsiStatus.BUSY);
        } else if (task.modifies() && !lease.isValid()) {
          uncut(lease::await);
        } else if (task.execute()) {
          moveOn(task);
        }
      }
    } finally {
      if (isLong) {
        uncut(() -> letGo(task));
      }
    }
  }

  private void letGo(IscsiTask task) throws InterruptedException {
    try {
      task.letGo();
    } catch (TimeoutException e) {
      LOG.log(Level.WARNING, "{0}: {1}", this, e.getMessage());
    }
  }

  /** Has the initiator take the data of a piece, or send that of the next one. */
  private void moveOn(IscsiTask task) {
    if (task.returned() > 0) {
      var gone = new CountDownLatch(1);
      tell(new Message.Part(task, gone));
      Uninterruptibles.awaitUninterruptibly(gone); // as its buffer is in use until then
    }
    task.goOn();
    if (task.wanted() > 0) {
      reader.ask(task);
      task.awaitData();
    }
  }

  /** Ends a command that was handed on, unless it ends by itself; waits until it does nothing. */
  void abort(IscsiTask task) throws InterruptedException, TimeoutException {
    if (memory.forget(task)) {
      task.forsake();
      ended(task);
    } else {
      task.abort();
    }
  }

  /** When the initiator hears that it is out, others can have what it held. */
  private void leave() throws InterruptedException {
    if (abortAll() && nexus != null) {
      nexus.free();
      nexus.close();
    }
  }

  /** Returns whether all have ended. */
  private boolean abortAll() throws InterruptedException {
    boolean ended = true;
    for (IscsiTask task : tasks.all()) {
      try {
        if (task.isComplete()) {
          abort(task);
        }
      } catch (TimeoutException e) {
        LOG.log(Level.WARNING, "{0}: {1}", this, e.getMessage());
        ended = false;
      }
    }
    return ended;
  }

  @Override
  public Exchange.Ended gone(Message reply) {
    return switch (reply) {
      case IscsiTask task -> {
        readBytes.lazySet(readBytes.getPlain() + task.returned());
        task.release();
        tasks.signal();
        yield task.isComplete() ? Exchange.Ended.REQUEST : Exchange.Ended.NOTHING;
      }
      case Message.Last last -> {
        Exchange.Ended _ = gone(last.message());
        yield Exchange.Ended.REFUSED;
      }
      case Message.Logout logout when logout.endsSession() -> {
        exchange.cut("logged out", Level.DEBUG);
        yield Exchange.Ended.REQUEST;
      }
      case TaskManagement management when management.endsSessions() -> {
        fate.resetTarget();
        yield Exchange.Ended.REQUEST;
      }
      case Message.Notice notice -> {
        notices.decrementAndGet();
        if (notice instanceof Message.Event) {
          goodbye.countDown();
        } else if (notice instanceof Message.Part part) {
          readBytes.lazySet(readBytes.getPlain() + part.task().returned());
          part.gone().countDown();
        }
        yield Exchange.Ended.NOTHING;
      }
      default -> Exchange.Ended.REQUEST;
    };
  }

  // ---- its end

  @Override
  public void look(long now) {
    ping();
    if (lease.isGivenUp()) {
      exchange.cut(
          "closed, the initiator has not answered a ping for %d s"
              .formatted(ConnectionLease.SILENCE.toSeconds()),
          Level.WARNING);
    } else if (discovering != null && discovering.isOver(now)) {
      exchange.cut("closed, the discovery session timed out", Level.INFO);
    } else if (now - looked > LOOK_NANOS) {
      looked = now;
      if (tasks.all().stream().anyMatch(task -> task.isOverdue(now))) {
        exchange.cut(
            "closed, the initiator did not send the data of a write in time", Level.WARNING);
      } else if (!lease.isValid() && tasks.all().stream().anyMatch(IscsiTask::fetches)) {
        lease.want(); // others may wait for that write
      }
    }
  }

  @Override
  public void wasCut(String why) {
    goodbye.countDown();
    lease.end();
    if (!endWanted) {
      fate.lost(why);
    }
    server.env().ioWhenPossible(this::cancel);
  }

  /** Ends what has not begun at a device. */
  private void cancel() {
    memory.close();
    uncut(this::abortAll);
  }

  private void over() {
    server.watch().remove(this);
    memory.close();
    for (IscsiTask task : tasks.all()) {
      forget(task); // its data has not come
    }
    CompletableFuture<Void> free = CompletableFuture.completedFuture(null);
    try {
      if (nexus != null) {
        free = nexus.leave();
      }
    } finally {
      overAfter(free); // also if a lack of memory, say, ends that
    }
  }

  private void overAfter(CompletableFuture<Void> free) {
    if (free.isDone()) {
      fate.over();
      return;
    }
    CompletableFuture<Void> known = free.copy();
    CompletableFuture<Void> _ =
        known.whenCompleteAsync((_, _) -> fate.over(), server.env()::ioWhenPossible);
    Future<?> _ =
        server
            .env()
            .timer()
            .schedule(() -> known.complete(null), FREEING.toNanos(), TimeUnit.NANOSECONDS);
  }
}
