package io.mirrorctl.iscsi;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.iscsi.IscsiServer.SessionStatus;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.RequestDispatcher;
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
 * An iSCSI session in the full feature phase, which applies the initiator's requests to logical
 * units. The {@link RequestDispatcher} handles receiving, scheduling and sending the messages.
 *
 * <p>Threading: {@link #serve} is called once and returns when its thread is no longer needed,
 * which may be before the session has ended. The other methods are thread-safe.
 */
final class IscsiSession
    implements RequestDispatcher.Protocol<IscsiMessage, IscsiMessage>,
        IscsiTask.Owner,
        ConnectionWatchdog.Watched {
  private static final System.Logger LOG = System.getLogger(IscsiSession.class.getName());

  private static final long DATA_CHECK_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The maximum number of queued notices. Each command has at most two notices queued at a time.
   */
  private static final int MAX_NOTICES = 4 * CommandWindow.SIZE;

  /**
   * The maximum time that a new login waits for the old session's resources to be released. The
   * resources must be released on all heads (the nodes that serve the target).
   */
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(1);

  /**
   * A listener for the lifecycle events of a session, implemented by the connection that starts it.
   */
  interface LifecycleListener {
    /** Called when the session is about to end for a reason other than a logout. */
    void lost(String why);

    /** Called when the initiator requests that all sessions of its target be terminated. */
    void resetTarget();

    /** Called when the session has released all its resources and its nexus is closed. */
    void over();
  }

  private final IscsiServerResources server;
  private final LoginParameters agreed;
  private final @Nullable Nexus nexus;
  private final LifecycleListener lifecycleListener;
  private final MessageTransferTimeout receiveTimeout;
  private final InitiatorRequestReader reader;
  private final TaskTable tasks = new TaskTable();
  private final CommandWindow window;
  private final SessionMemoryBudget memory;
  private final InitiatorLivenessLease lease;
  private final RequestDispatcher<IscsiMessage, IscsiMessage> exchange;

  /** The number of notices that are waiting to be sent. */
  private final AtomicInteger notices = new AtomicInteger();

  private final AtomicLong commands = new AtomicLong();
  private final AtomicLong writtenBytes = new AtomicLong();
  private final AtomicLong readBytes = new AtomicLong();

  /**
   * The timeout that ends a discovery session, or null in a normal session. The timeout frees the
   * discovery quota for other initiators.
   */
  private final @Nullable MessageTransferTimeout discoveryTimeout;

  /**
   * The time of the last check for overdue write data. Only the connection watchdog uses this
   * field.
   */
  private long lastDataCheck;

  private volatile long lastLun;

  /**
   * Released when the initiator has been notified that the session is ending, or can no longer be
   * notified.
   */
  private final CountDownLatch shutdownNoticeSent = new CountDownLatch(1);

  /**
   * Whether the initiator or this server asked to end the session. A session that ends without such
   * a request counts as lost.
   */
  private volatile boolean endWanted;

  /**
   * Creates a session that starts after the final login response.
   *
   * @param peer a human-readable description of the remote end
   * @param pdu the reader, which continues where the login ended
   * @param patience the stall timeout of that reader
   * @param command the next command sequence number (CmdSN)
   * @param status the next status sequence number (StatSN)
   * @param nexus the I_T nexus, or null in a discovery session
   */
  IscsiSession(
      String peer,
      BlockingByteStream transport,
      PduReader pdu,
      MessageTransferTimeout patience,
      LoginParameters agreed,
      int command,
      int status,
      @Nullable Nexus nexus,
      TextRequestHandler texts,
      IscsiServerResources server,
      LifecycleListener fate) {
    this.server = server;
    this.agreed = agreed;
    this.nexus = nexus;
    this.lifecycleListener = fate;
    this.receiveTimeout = patience;
    this.window = new CommandWindow(command);
    this.memory =
        new SessionMemoryBudget(
            server.env(),
            server.little().share(),
            server.asked().share(),
            server.unasked().share());
    this.lease = new InitiatorLivenessLease(server.env());
    this.reader = new InitiatorRequestReader(this, pdu, agreed, window, memory, lease, texts);
    this.exchange =
        new RequestDispatcher<>(
            peer + " " + agreed.initiator().name(),
            transport,
            this,
            new PduBatch(
                agreed,
                status,
                window,
                lease,
                this::dataArrives,
                this::retire,
                AlignedBuffers.shared()),
            server.terms(),
            this::over);
    this.lastDataCheck = server.env().ticker().read();
    this.discoveryTimeout = nexus == null ? startDataTimeout(0) : null;
  }

  @Override
  public String toString() {
    return exchange.toString();
  }

  /** Serves the session in the calling thread; see {@link RequestDispatcher#serve}. */
  void serve() {
    server.watch().add(this);
    exchange.serve();
  }

  /** Rejects all further commands. Commands that have already been read continue. */
  void drain() {
    exchange.drain();
  }

  /**
   * Waits until the session has responded to every command that it read earlier. Returns false on
   * timeout.
   */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return exchange.awaitAnswered(nanos);
  }

  /** Notifies the initiator that the session is about to end. */
  void sendShutdownNotice() {
    endWanted = true;
    sendNotice(new IscsiMessage.Event(IscsiMessage.Event.SESSION_DROPPED));
  }

  /**
   * Waits until the initiator has been notified that the session is ending, or the timeout expires.
   */
  void awaitShutdownNotice(long nanos) throws InterruptedException {
    boolean _ = shutdownNoticeSent.await(nanos, TimeUnit.NANOSECONDS);
  }

  /**
   * Terminates the session immediately. No further command is started, and the socket is closed.
   */
  void cut(String why, Level level) {
    exchange.cut(why, level);
  }

  /** Returns the status that is shown to operators. */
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

  // ---- methods for the message reader

  boolean isCut() {
    return exchange.isCut();
  }

  TaskTable tasks() {
    return tasks;
  }

  /**
   * Creates and registers a task for the command whose header has been read. Returns null if the
   * task tag is in use.
   */
  @Nullable IscsiTask take(PduReader pdu) {
    var task = new IscsiTask(this, nexus, pdu, lease, server.env().ticker());
    if (!tasks.add(task)) {
      return null;
    }
    lastLun = task.lun();
    commands.lazySet(commands.getPlain() + 1);
    return task;
  }

  /** Adds received data bytes to the session's statistics. */
  void count(int bytes) {
    writtenBytes.lazySet(writtenBytes.getPlain() + bytes);
  }

  /** Starts a task management function; see {@link TaskManagementRequest#begin}. */
  void begin(TaskManagementRequest management, boolean foundTask) {
    management.begin(nexus, foundTask, tasks);
  }

  /**
   * Starts and returns a timeout within which the initiator must send the given number of data
   * bytes.
   */
  MessageTransferTimeout startDataTimeout(int bytes) {
    var patience = new MessageTransferTimeout(exchange.ticker(), server.config().stallLimit());
    patience.begin(bytes);
    return patience;
  }

  /**
   * Sends a notice, which is a message that does not count as a response. Terminates the session if
   * too many notices are queued.
   */
  void sendNotice(IscsiMessage.Notice notice) {
    if (notices.incrementAndGet() > MAX_NOTICES) {
      exchange.cut("closed, the initiator is not reading the messages sent to it", Level.WARNING);
    }
    exchange.send(notice);
  }

  /** Pings the initiator if a ping is due. */
  void ping() {
    if (lease.wantsPing()) {
      sendNotice(new IscsiMessage.Ping(lastLun));
    }
  }

  private boolean dataArrives() {
    return tasks.all().stream().anyMatch(IscsiTask::isArriving);
  }

  /** Discards a command that has not been dispatched yet, without sending a response. */
  void forget(IscsiTask task) {
    if (retire(task)) {
      task.release();
    }
  }

  /** Completes a command that has not been dispatched yet with the given status. */
  void end(IscsiTask task, ScsiStatus status) {
    if (retire(task)) {
      task.refuse(status);
      task.release(); // Release now, because queued messages may be dropped when the session ends.
      exchange.send(task);
    }
  }

  /**
   * Removes a task just before its response is sent, or when the task will get no response. After
   * the removal, the initiator may reuse the task's tag and send one more command. Returns false if
   * the task has already been removed.
   */
  private boolean retire(IscsiTask task) {
    boolean first = tasks.remove(task);
    if (first && !task.isImmediate()) {
      window.ended();
    }
    return first;
  }

  // ---- RequestDispatcher.Protocol

  @Override
  public String protocolName() {
    return "iSCSI";
  }

  @Override
  public @Nullable IscsiMessage next() throws IOException {
    return reader.next();
  }

  @Override
  public @Nullable IscsiMessage tryNext() throws IOException {
    return reader.tryNext();
  }

  @Override
  public boolean moreArrived() {
    return reader.moreArrived();
  }

  @Override
  public boolean isStalled(long now) {
    return receiveTimeout.isExpired(now);
  }

  @Override
  public boolean isDisconnect(IscsiMessage request) {
    return false; // A logout requires a response.
  }

  @Override
  public void taken(IscsiMessage request) {
    if (request instanceof IscsiTask task) {
      task.markDispatched();
    }
  }

  @Override
  public void discard(IscsiMessage request) {
    if (request instanceof IscsiTask task) {
      tasks.remove(task);
      task.release();
    }
  }

  @Override
  public IscsiMessage refused(IscsiMessage request) {
    if (request instanceof IscsiTask task) {
      task.refuse(ScsiStatus.BUSY);
      task.releaseData();
    }
    return new IscsiMessage.Last(request);
  }

  @Override
  public boolean start(IscsiMessage request, Batch batch) {
    return switch (request) {
      case IscsiTask task -> start(task, batch);
      case TaskManagementRequest _ -> false;
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        exchange.drain(); // A write may still receive its data, but must no longer start.
        yield false;
      }
      case IscsiMessage.Answer answer -> {
        exchange.ended(answer);
        yield true;
      }
      case IscsiMessage.Notice notice ->
          throw new IllegalStateException(
              "an internal notification was submitted as a request: " + notice);
    };
  }

  private boolean start(IscsiTask task, Batch batch) {
    if (task.isExpired()) {
      task.refuse(ScsiStatus.BUSY);
    }
    if (task.hasEnded()) {
      ended(task);
      return true;
    }
    int gives = task.readBufferBytes();
    if (gives > 0 && !task.holdsMemory() && !memory.tryTake(task, gives)) {
      memory.takeLater(task, gives, () -> exchange.executeOnThread(task));
      return true;
    }
    // A command with several pieces waits for the initiator, so it needs its own thread while this
    // thread keeps reading.
    if (task.isLong()) {
      exchange.executeOnThread(task);
      return true;
    }
    return task.start(batch);
  }

  @Override
  public void undone(IscsiTask task) {
    exchange.executeOnThread(task);
  }

  /** Queues the response of a completed task. The calling thread must not be blocked. */
  @Override
  public void ended(IscsiTask task) {
    task.releaseData();
    exchange.ended(task);
  }

  @Override
  public IscsiMessage reply(IscsiMessage request) {
    switch (request) {
      case IscsiTask task -> {
        execute(task);
        task.releaseData();
      }
      case TaskManagementRequest management -> runUntilInterrupted(() -> management.run(this));
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        endWanted = true;
        runUntilInterrupted(this::leave);
      }
      case IscsiMessage.Answer _,
          IscsiMessage.Notice
              _ -> {} // These are never sent, because the session has been terminated.
    }
    return request;
  }

  private interface Waiting {
    void run() throws InterruptedException;
  }

  /**
   * Runs a blocking action and stops if the thread is interrupted. An interrupt means that the
   * connection is closing, so no outcome needs to be reported.
   */
  private static void runUntilInterrupted(Waiting task) {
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
          task.endWithoutResponse();
        } else if (task.isExpired()) {
          task.refuse(ScsiStatus.BUSY);
        } else if (task.modifies() && !lease.isValid()) {
          runUntilInterrupted(lease::await);
        } else if (task.execute()) {
          advanceToNextPiece(task);
        }
      }
    } finally {
      if (isLong) {
        runUntilInterrupted(() -> abandonRemainder(task));
      }
    }
  }

  private void abandonRemainder(IscsiTask task) throws InterruptedException {
    try {
      task.abandonRemainder();
    } catch (TimeoutException e) {
      LOG.log(Level.WARNING, "{0}: {1}", this, e.getMessage());
    }
  }

  /**
   * Transfers one piece of a large command's data. Either sends the current piece to the initiator,
   * or requests the next piece from the initiator and waits for it.
   */
  private void advanceToNextPiece(IscsiTask task) {
    if (task.returned() > 0) {
      var gone = new CountDownLatch(1);
      sendNotice(new IscsiMessage.Part(task, gone));
      // The buffer is in use until the data has been sent.
      Uninterruptibles.awaitUninterruptibly(gone);
    }
    task.nextPiece();
    if (task.wanted() > 0) {
      reader.ask(task);
      task.awaitData();
    }
  }

  /**
   * Aborts a dispatched command, unless it completes first, and waits until it is no longer active.
   */
  void abort(IscsiTask task) throws InterruptedException, TimeoutException {
    if (memory.forget(task)) {
      task.endWithoutResponse();
      ended(task);
    } else {
      task.abort();
    }
  }

  /**
   * Aborts all commands and frees the I_T nexus. The resources of the nexus thus become available
   * to other initiators before the logout response is sent.
   */
  private void leave() throws InterruptedException {
    if (abortAll() && nexus != null) {
      nexus.free();
      nexus.close();
    }
  }

  /** Aborts all dispatched commands and returns whether all of them have ended. */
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
  public RequestDispatcher.Ended gone(IscsiMessage reply) {
    return switch (reply) {
      case IscsiTask task -> {
        readBytes.lazySet(readBytes.getPlain() + task.returned());
        task.release();
        tasks.signal();
        yield task.isComplete() ? RequestDispatcher.Ended.REQUEST : RequestDispatcher.Ended.NOTHING;
      }
      case IscsiMessage.Last last -> {
        RequestDispatcher.Ended _ = gone(last.message());
        yield RequestDispatcher.Ended.REFUSED;
      }
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        exchange.cut("logged out", Level.DEBUG);
        yield RequestDispatcher.Ended.REQUEST;
      }
      case TaskManagementRequest management when management.endsSessions() -> {
        lifecycleListener.resetTarget();
        yield RequestDispatcher.Ended.REQUEST;
      }
      case IscsiMessage.Notice notice -> {
        notices.decrementAndGet();
        if (notice instanceof IscsiMessage.Event) {
          shutdownNoticeSent.countDown();
        } else if (notice instanceof IscsiMessage.Part part) {
          readBytes.lazySet(readBytes.getPlain() + part.task().returned());
          part.gone().countDown();
        }
        yield RequestDispatcher.Ended.NOTHING;
      }
      default -> RequestDispatcher.Ended.REQUEST;
    };
  }

  // ---- session termination

  @Override
  public void check(long now) {
    ping();
    if (lease.isTimedOut()) {
      exchange.cut(
          "closed, the initiator has not answered a ping for %d s"
              .formatted(InitiatorLivenessLease.SILENCE.toSeconds()),
          Level.WARNING);
    } else if (discoveryTimeout != null && discoveryTimeout.isExpired(now)) {
      exchange.cut("closed, the discovery session timed out", Level.INFO);
    } else if (now - lastDataCheck > DATA_CHECK_INTERVAL_NANOS) {
      lastDataCheck = now;
      if (tasks.all().stream().anyMatch(task -> task.isOverdue(now))) {
        exchange.cut(
            "closed, the initiator did not send the data of a write in time", Level.WARNING);
      } else if (!lease.isValid() && tasks.all().stream().anyMatch(IscsiTask::isAwaitingData)) {
        lease.want(); // Other commands may be waiting for that write.
      }
    }
  }

  @Override
  public void wasCut(String why) {
    shutdownNoticeSent.countDown();
    lease.end();
    if (!endWanted) {
      lifecycleListener.lost(why);
    }
    server.env().ioWhenPossible(this::cancel);
  }

  /** Cancels the commands that have not started on a device. */
  private void cancel() {
    memory.close();
    runUntilInterrupted(this::abortAll);
  }

  private void over() {
    server.watch().remove(this);
    memory.close();
    for (IscsiTask task : tasks.all()) {
      forget(task); // The write data of this task never arrived.
    }
    CompletableFuture<Void> free = CompletableFuture.completedFuture(null);
    try {
      if (nexus != null) {
        free = nexus.leave();
      }
    } finally {
      overAfter(free); // This also runs if leaving fails, for example for lack of memory.
    }
  }

  private void overAfter(CompletableFuture<Void> free) {
    if (free.isDone()) {
      lifecycleListener.over();
      return;
    }
    CompletableFuture<Void> known = free.copy();
    CompletableFuture<Void> _ =
        known.whenCompleteAsync((_, _) -> lifecycleListener.over(), server.env()::ioWhenPossible);
    Future<?> _ =
        server
            .env()
            .timer()
            .schedule(() -> known.complete(null), RELEASE_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS);
  }
}
