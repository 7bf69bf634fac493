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
 * An iSCSI session in the full feature phase. The session applies the initiator's requests to
 * logical units. The {@link RequestDispatcher} handles receiving, scheduling and sending the
 * messages.
 *
 * <p>Threading: {@link #serve} is called once. It returns when the session no longer needs the
 * calling thread, which can be before the session ends. The other methods are thread-safe.
 */
final class IscsiSession
    implements RequestDispatcher.Protocol<IscsiMessage, IscsiMessage>,
        IscsiTask.Owner,
        ConnectionWatchdog.Watched {
  private static final System.Logger LOG = System.getLogger(IscsiSession.class.getName());

  private static final long DATA_CHECK_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The maximum number of queued messages that are not final responses, such as R2Ts and pings.
   * Each command has at most two such messages queued at a time.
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
    void onLost(String reason);

    /** Called when the initiator requests that all sessions of its target be terminated. */
    void resetTarget();

    /** Called when the session has released all its resources and its nexus is closed. */
    void onClosed();
  }

  private final IscsiServerResources server;
  private final LoginParameters parameters;
  private final @Nullable Nexus nexus;
  private final LifecycleListener lifecycleListener;
  private final MessageTransferTimeout receiveTimeout;
  private final InitiatorRequestReader reader;
  private final TaskTable tasks = new TaskTable();
  private final CommandWindow window;
  private final SessionMemoryBudget memory;
  private final InitiatorLivenessLease lease;
  private final RequestDispatcher<IscsiMessage, IscsiMessage> dispatcher;

  /** The number of queued messages that are not final responses, such as R2Ts and pings. */
  private final AtomicInteger notices = new AtomicInteger();

  private final AtomicLong commands = new AtomicLong();
  private final AtomicLong writtenBytes = new AtomicLong();
  private final AtomicLong readBytes = new AtomicLong();

  /**
   * The timeout that ends a discovery session, or null in a normal session. The number of discovery
   * sessions is limited, so no initiator is allowed to keep one open indefinitely.
   */
  private final @Nullable MessageTransferTimeout discoveryTimeout;

  /**
   * The time of the last check for overdue write data. Only the connection watchdog uses this
   * field.
   */
  private long lastDataCheck;

  private volatile long lastLun;

  /**
   * A latch that opens when the initiator has been notified that the session is ending. The latch
   * also opens if the notification can no longer be sent.
   */
  private final CountDownLatch shutdownNoticeSent = new CountDownLatch(1);

  /**
   * Whether the initiator or this server asked to end the session. If neither side asked, the
   * session counts as lost when it ends.
   */
  private volatile boolean closeRequested;

  /**
   * Creates a session that starts after the final login response.
   *
   * @param peer a human-readable description of the remote end
   * @param pdu the reader, which continues where the login ended
   * @param timeout the stall timeout of that reader
   * @param cmdSn the next command sequence number (CmdSN)
   * @param status the next status sequence number (StatSN)
   * @param nexus the I_T nexus, or null in a discovery session
   */
  IscsiSession(
      String peer,
      BlockingByteStream transport,
      PduReader pdu,
      MessageTransferTimeout timeout,
      LoginParameters parameters,
      int cmdSn,
      int status,
      @Nullable Nexus nexus,
      TextRequestHandler textHandler,
      IscsiServerResources server,
      LifecycleListener lifecycleListener) {
    this.server = server;
    this.parameters = parameters;
    this.nexus = nexus;
    this.lifecycleListener = lifecycleListener;
    this.receiveTimeout = timeout;
    this.window = new CommandWindow(cmdSn);
    this.memory =
        new SessionMemoryBudget(
            server.env(),
            server.smallMemory().newShare(),
            server.solicitedMemory().newShare(),
            server.unsolicitedMemory().newShare());
    this.lease = new InitiatorLivenessLease(server.env());
    this.reader =
        new InitiatorRequestReader(this, pdu, parameters, window, memory, lease, textHandler);
    this.dispatcher =
        new RequestDispatcher<>(
            peer + " " + parameters.initiator().name(),
            transport,
            this,
            new PduBatch(
                parameters,
                status,
                window,
                lease,
                this::isDataArriving,
                this::retire,
                AlignedBuffers.shared()),
            server.connectionSettings(),
            this::onClosed);
    this.lastDataCheck = server.env().ticker().read();
    this.discoveryTimeout = nexus == null ? startDataTimeout(0) : null;
  }

  @Override
  public String toString() {
    return dispatcher.toString();
  }

  /** Serves the session in the calling thread; see {@link RequestDispatcher#serve}. */
  void serve() {
    server.watchdog().add(this);
    dispatcher.serve();
  }

  /** Rejects all further commands. Commands that have already been read continue. */
  void drain() {
    dispatcher.drain();
  }

  /**
   * Waits until the session has responded to every command that was read before this call. Returns
   * false on timeout.
   */
  boolean awaitAnswered(long nanos) throws InterruptedException {
    return dispatcher.awaitAnswered(nanos);
  }

  /** Notifies the initiator that the session is about to end. */
  void sendShutdownNotice() {
    closeRequested = true;
    sendNotice(new IscsiMessage.AsyncEvent(IscsiMessage.AsyncEvent.SESSION_DROPPED));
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
  void terminate(String reason, Level level) {
    dispatcher.abort(reason, level);
  }

  /** Returns the status that is shown to operators. */
  SessionStatus status(String peer, Instant since) {
    return new SessionStatus(
        parameters.initiator(),
        parameters.target().orElse(""),
        peer,
        since,
        commands.get(),
        tasks.size(),
        readBytes.get(),
        writtenBytes.get());
  }

  // ---- methods for the message reader

  boolean isTerminated() {
    return dispatcher.isAborted();
  }

  TaskTable tasks() {
    return tasks;
  }

  /**
   * Creates and registers a task for the command whose header has been read. Returns null if the
   * task tag is in use.
   */
  @Nullable IscsiTask createTask(PduReader pdu) {
    var task = new IscsiTask(this, nexus, pdu, lease, server.env().ticker());
    if (!tasks.add(task)) {
      return null;
    }
    lastLun = task.lun();
    commands.lazySet(commands.getPlain() + 1);
    return task;
  }

  /** Adds received data bytes to the session's statistics. */
  void countWrittenBytes(int bytes) {
    writtenBytes.lazySet(writtenBytes.getPlain() + bytes);
  }

  /** Starts a task management function; see {@link TaskManagementRequest#begin}. */
  void startTaskManagement(TaskManagementRequest management, boolean foundTask) {
    management.begin(nexus, foundTask, tasks);
  }

  /**
   * Starts and returns a timeout within which the initiator must send the given number of data
   * bytes.
   */
  MessageTransferTimeout startDataTimeout(int bytes) {
    var timeout = new MessageTransferTimeout(dispatcher.ticker(), server.config().stallTimeout());
    timeout.start(bytes);
    return timeout;
  }

  /**
   * Sends a message that is not a final response, such as an R2T or a ping. Terminates the session
   * if too many such messages are queued.
   */
  void sendNotice(IscsiMessage.Notice notice) {
    if (notices.incrementAndGet() > MAX_NOTICES) {
      dispatcher.abort(
          "closed, the initiator is not reading the messages sent to it", Level.WARNING);
    }
    dispatcher.send(notice);
  }

  /** Pings the initiator if a ping is due. */
  void ping() {
    if (lease.tryClaimPing()) {
      sendNotice(new IscsiMessage.Ping(lastLun));
    }
  }

  private boolean isDataArriving() {
    return tasks.all().stream().anyMatch(IscsiTask::isDataArriving);
  }

  /** Discards a command that has not been dispatched yet, without sending a response. */
  void discardUndispatched(IscsiTask task) {
    if (retire(task)) {
      task.release();
    }
  }

  /** Completes an undispatched command with the given status. */
  void failUndispatched(IscsiTask task, ScsiStatus status) {
    if (retire(task)) {
      task.refuse(status);
      task.release(); // Release now, because queued messages may be dropped when the session ends.
      dispatcher.send(task);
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
      window.onCommandEnded();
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
  public boolean hasBufferedInput() {
    return reader.hasBufferedInput();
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
  public void onReceived(IscsiMessage request) {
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
  public IscsiMessage rejectForShutdown(IscsiMessage request) {
    if (request instanceof IscsiTask task) {
      task.refuse(ScsiStatus.BUSY);
      task.releaseData();
    }
    return new IscsiMessage.ShutdownResponse(request);
  }

  @Override
  public boolean start(IscsiMessage request, Batch batch) {
    return switch (request) {
      case IscsiTask task -> start(task, batch);
      case TaskManagementRequest _ -> false;
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        dispatcher.drain(); // A write may still receive its data, but must no longer start.
        yield false;
      }
      case IscsiMessage.DirectResponse answer -> {
        dispatcher.complete(answer);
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
      onTaskEnded(task);
      return true;
    }
    int readBufferBytes = task.readBufferBytes();
    if (readBufferBytes > 0 && !task.holdsMemory() && !memory.tryReserve(task, readBufferBytes)) {
      memory.reserveAsync(task, readBufferBytes, () -> dispatcher.executeOnThread(task));
      return true;
    }
    // A command with several pieces waits for the initiator, so it needs its own thread while this
    // thread keeps reading.
    if (task.isMultiPiece()) {
      dispatcher.executeOnThread(task);
      return true;
    }
    return task.start(batch);
  }

  @Override
  public void onWouldBlock(IscsiTask task) {
    dispatcher.executeOnThread(task);
  }

  /** Queues the response of a completed task. This method must not block. */
  @Override
  public void onTaskEnded(IscsiTask task) {
    task.releaseData();
    dispatcher.complete(task);
  }

  @Override
  public IscsiMessage executeRequest(IscsiMessage request) {
    switch (request) {
      case IscsiTask task -> {
        execute(task);
        task.releaseData();
      }
      case TaskManagementRequest management -> runUntilInterrupted(() -> management.run(this));
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        closeRequested = true;
        runUntilInterrupted(this::logOut);
      }
      case IscsiMessage.DirectResponse _,
          IscsiMessage.Notice
              _ -> {} // These are never sent, because the session has been terminated.
    }
    return request;
  }

  private interface BlockingAction {
    void run() throws InterruptedException;
  }

  /**
   * Runs a blocking action, and returns early if the thread is interrupted. An interrupt means that
   * the connection is closing, so no outcome needs to be reported.
   */
  private static void runUntilInterrupted(BlockingAction task) {
    try {
      task.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void execute(IscsiTask task) {
    boolean isMultiPiece = task.isMultiPiece();
    try {
      while (!task.hasEnded()) {
        if (dispatcher.isAborted() || task.isAborted()) {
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
      if (isMultiPiece) {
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
   * Transfers the next part of a command whose data does not fit in one buffer. Each such part is
   * called a piece. For a read, this method sends the current piece to the initiator. For a write,
   * it requests the next piece from the initiator and waits for the data.
   */
  private void advanceToNextPiece(IscsiTask task) {
    if (task.returned() > 0) {
      var released = new CountDownLatch(1);
      sendNotice(new IscsiMessage.DataInPiece(task, released));
      // The buffer is in use until the data has been sent.
      Uninterruptibles.awaitUninterruptibly(released);
    }
    task.nextPiece();
    if (task.neededBytes() > 0) {
      reader.requestData(task);
      task.awaitData();
    }
  }

  /**
   * Aborts a dispatched command and waits until the command is no longer active. The command might
   * complete before the abort takes effect.
   */
  void abort(IscsiTask task) throws InterruptedException, TimeoutException {
    if (memory.cancel(task)) {
      task.endWithoutResponse();
      onTaskEnded(task);
    } else {
      task.abort();
    }
  }

  /**
   * Aborts all commands and frees the I_T nexus. This method runs before the logout response is
   * sent, so the resources of the nexus are available to other initiators by then.
   */
  private void logOut() throws InterruptedException {
    if (abortAll() && nexus != null) {
      nexus.releaseVolatileState();
      nexus.close();
    }
  }

  /** Aborts all dispatched commands and returns whether all of them have ended. */
  private boolean abortAll() throws InterruptedException {
    boolean ended = true;
    for (IscsiTask task : tasks.all()) {
      try {
        if (task.isDispatched()) {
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
  public RequestDispatcher.ReplyTarget releaseReply(IscsiMessage reply) {
    return switch (reply) {
      case IscsiTask task -> {
        readBytes.lazySet(readBytes.getPlain() + task.returned());
        task.release();
        tasks.signal();
        yield task.isDispatched()
            ? RequestDispatcher.ReplyTarget.REQUEST
            : RequestDispatcher.ReplyTarget.NOTHING;
      }
      case IscsiMessage.ShutdownResponse last -> {
        RequestDispatcher.ReplyTarget _ = releaseReply(last.message());
        yield RequestDispatcher.ReplyTarget.REFUSED;
      }
      case IscsiMessage.Logout logout when logout.endsSession() -> {
        dispatcher.abort("logged out", Level.DEBUG);
        yield RequestDispatcher.ReplyTarget.REQUEST;
      }
      case TaskManagementRequest management when management.endsSessions() -> {
        lifecycleListener.resetTarget();
        yield RequestDispatcher.ReplyTarget.REQUEST;
      }
      case IscsiMessage.Notice notice -> {
        notices.decrementAndGet();
        if (notice instanceof IscsiMessage.AsyncEvent) {
          shutdownNoticeSent.countDown();
        } else if (notice instanceof IscsiMessage.DataInPiece part) {
          readBytes.lazySet(readBytes.getPlain() + part.task().returned());
          part.released().countDown();
        }
        yield RequestDispatcher.ReplyTarget.NOTHING;
      }
      default -> RequestDispatcher.ReplyTarget.REQUEST;
    };
  }

  // ---- session termination

  @Override
  public void check(long now) {
    ping();
    if (lease.isTimedOut()) {
      dispatcher.abort(
          "closed, the initiator has not answered a ping for %d s"
              .formatted(InitiatorLivenessLease.RESPONSE_TIMEOUT.toSeconds()),
          Level.WARNING);
    } else if (discoveryTimeout != null && discoveryTimeout.isExpired(now)) {
      dispatcher.abort("closed, the discovery session timed out", Level.INFO);
    } else if (now - lastDataCheck > DATA_CHECK_INTERVAL_NANOS) {
      lastDataCheck = now;
      if (tasks.all().stream().anyMatch(task -> task.isOverdue(now))) {
        dispatcher.abort(
            "closed, the initiator did not send the data of a write in time", Level.WARNING);
      } else if (!lease.isValid() && tasks.all().stream().anyMatch(IscsiTask::isAwaitingData)) {
        lease.requestRenewal(); // Other commands may be waiting for that write.
      }
    }
  }

  @Override
  public void onAborted(String reason) {
    shutdownNoticeSent.countDown();
    lease.end();
    if (!closeRequested) {
      lifecycleListener.onLost(reason);
    }
    server.env().ioWhenPossible(this::cancel);
  }

  /** Cancels the commands that have not started on a device. */
  private void cancel() {
    memory.close();
    runUntilInterrupted(this::abortAll);
  }

  private void onClosed() {
    server.watchdog().remove(this);
    memory.close();
    for (IscsiTask task : tasks.all()) {
      discardUndispatched(task); // The write data of this task never arrived.
    }
    CompletableFuture<Void> released = CompletableFuture.completedFuture(null);
    try {
      if (nexus != null) {
        released = nexus.onNexusLoss();
      }
    } finally {
      notifyClosedAfter(
          released); // This also runs if leaving fails, for example for lack of memory.
    }
  }

  private void notifyClosedAfter(CompletableFuture<Void> released) {
    if (released.isDone()) {
      lifecycleListener.onClosed();
      return;
    }
    CompletableFuture<Void> releasedOrTimedOut = released.copy();
    CompletableFuture<Void> _ =
        releasedOrTimedOut.whenCompleteAsync(
            (_, _) -> lifecycleListener.onClosed(), server.env()::ioWhenPossible);
    Future<?> _ =
        server
            .env()
            .timer()
            .schedule(
                () -> releasedOrTimedOut.complete(null),
                RELEASE_TIMEOUT.toNanos(),
                TimeUnit.NANOSECONDS);
  }
}
