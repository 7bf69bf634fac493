package io.mirrorctl.ha;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.summarizingLong;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.InterlinkRequestResult;
import io.mirrorctl.ha.link.InterlinkSession;
import io.mirrorctl.ha.link.PeerAccessibleBuffer;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.LunMasterCommandForwarder.ForwardedCommand;
import io.mirrorctl.scsi.LunMasterCommandForwarder.MasterLostException;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.LongPredicate;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A sender that forwards this head's commands to the other head over one connection.
 *
 * <p>Each command has a validity period, during which the initiator is guaranteed to keep waiting
 * for the command. After that period, the LUN's master refuses to start the command if it would
 * modify the LUN. After an interlink failure, this head therefore has to wait only until the
 * validity periods of its forwarded commands have expired.
 *
 * <p>A head that has left the cluster may keep answering pings while its commands are stuck. The
 * sender therefore ends the connection when either head has left.
 *
 * <p>Commands are sent as soon as their batch is submitted. Holding commands back to send several
 * at once would save system calls, but would increase latency. Each saved system call would also
 * cost one thread switch.
 *
 * <p>Threading: safe to call from any thread.
 */
final class ForwardedCommandSender {
  /**
   * The maximum number of forwarded commands in flight; additional commands are queued on this
   * head. Each command gives the other head access to at most one of this head's buffers.
   */
  private static final int MAX_IN_FLIGHT = 128;

  /** The size of the response buffer for commands that do not specify how much data they return. */
  private static final int DEFAULT_BUFFER_BYTES = 64 << 10;

  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

  /**
   * The upper limit on the validity period of a forwarded command. The validity period tells the
   * other head how long the initiator is guaranteed to keep waiting for the command.
   */
  private static final long MAX_VALIDITY_NANOS = TimeUnit.SECONDS.toNanos(5);

  /**
   * The time after which a forwarded command counts as overdue. This limit applies only to commands
   * sent to the owner of a block range. An overdue command indicates that the other head is waiting
   * for a stalled disk.
   */
  private static final long VISIT_OVERDUE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The number by which a period is divided to obtain its safety margin for clock drift between
   * heads. The value 100 assumes that the clock rates of two heads differ by at most 1%.
   */
  private static final int DRIFT_DIVISOR = 100;

  private final InterlinkSession link;
  private final Set<NexusSession> knownSessions;
  private final LongPredicate mustDisconnect;
  private final Env env;
  private final Semaphore permits = new Semaphore(MAX_IN_FLIGHT, true);
  private final Map<Long, PendingCommand> waiting = new ConcurrentHashMap<>();

  /** The writes that have lost the link, and that the other head may still start. */
  private final Set<PendingCommand> expiring = ConcurrentHashMap.newKeySet();

  private final AtomicLong lastId = new AtomicLong();

  /** The sessions that have been announced to the other head, each with its ID on the interlink. */
  private final Map<NexusSession, Long> announced = new ConcurrentHashMap<>();

  /**
   * Whether the other head appeared to be stalled at the last poll. The other head counts as
   * stalled if a command that was forwarded for one of its block ranges is overdue. While this flag
   * is set, this head locks the other head's block ranges itself instead of forwarding commands for
   * those ranges.
   */
  private volatile boolean isPeerStalled;

  /** The commands to send when the next batch is submitted. */
  private final Queue<PendingCommand> started = new ConcurrentLinkedQueue<>();

  private final Runnable sendTask = this::sendStarted;
  private final Future<?> pollTask;

  /**
   * Creates the state for one connection.
   *
   * @param knownSessions the sessions that have sent commands over an earlier connection; this
   *     object adds the current connection's sessions to the set
   * @param mustDisconnect returns whether the connection to the given incarnation must end
   */
  ForwardedCommandSender(
      InterlinkSession link,
      Set<NexusSession> knownSessions,
      LongPredicate mustDisconnect,
      Env env) {
    this.mustDisconnect = mustDisconnect;
    this.link = link;
    this.knownSessions = knownSessions;
    this.env = env;
    this.pollTask = env.repeat("poll forwarded commands", POLL_INTERVAL, this::poll);
  }

  private void poll() {
    if (mustDisconnect.test(link.peer().incarnation())) {
      link.end("one of the two heads has left the cluster");
      return;
    }
    long now = env.ticker().read();
    isPeerStalled = waiting.values().stream().anyMatch(pending -> pending.isOverdueVisit(now));
    waiting.values().forEach(PendingCommand::sendInitiatorState);
  }

  /**
   * Forwards a command and waits for its result; see {@link
   * io.mirrorctl.scsi.LunMasterCommandForwarder#execute}.
   */
  @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException {
    permits.acquireUninterruptibly();
    try {
      var completed = new CountDownLatch(1);
      var pending =
          new PendingCommand(
              forwarded, sessionNumber(forwarded.session()), _ -> completed.countDown());
      pending.sendCommand();
      Uninterruptibles.awaitUninterruptibly(completed);
      return pending.outcome();
    } finally {
      permits.release();
    }
  }

  /**
   * Forwards a command without blocking; see {@link
   * io.mirrorctl.scsi.LunMasterCommandForwarder#start}.
   */
  boolean start(Batch batch, ForwardedCommand forwarded) {
    if ((forwarded.targetsRangeOwner() && isPeerStalled)
        || permits.hasQueuedThreads()
        || !permits.tryAcquire()) {
      return false;
    }
    long session;
    try {
      session = sessionNumber(forwarded.session());
    } catch (DeviceException e) {
      permits.release();
      return false;
    }
    started.add(new PendingCommand(forwarded, session, this::complete));
    batch.onSubmit(sendTask);
    return true;
  }

  private void sendStarted() {
    IoCompletionGroup.deliver(() -> {
      for (PendingCommand pending = started.poll(); pending != null; pending = started.poll()) {
        try {
          pending.sendCommand();
        } catch (DeviceException | OutOfMemoryError e) {
          permits.release();
          pending.forwarded.onEnded(null); // A thread retries the command and reports the outcome.
        }
      }
    });
  }

  /** Reports the outcome of a command that was started without blocking. */
  private void complete(PendingCommand pending) {
    if (pending.mustWait()) {
      env.ioWhenPossible(() -> reportOutcome(pending));
    } else {
      reportOutcome(pending);
    }
  }

  private void reportOutcome(PendingCommand pending) {
    try {
      ScsiResult scsiResult = pending.outcome();
      permits.release();
      pending.forwarded.onEnded(scsiResult);
    } catch (DeviceException e) {
      permits.release();
      pending.forwarded.onFailed(e);
    }
  }

  /** Returns what the unfinished commands are waiting for, with one entry per unit and cause. */
  Stream<ForwardedCommandWait> waits() {
    return Stream.concat(
        waits(waiting.values(), ForwardedCommandWait.Cause.RESPONSE),
        waits(expiring, ForwardedCommandWait.Cause.EXPIRY));
  }

  private Stream<ForwardedCommandWait> waits(
      Collection<PendingCommand> commands, ForwardedCommandWait.Cause cause) {
    long now = env.ticker().read();
    return commands.stream()
        .collect(
            groupingBy(
                pending -> pending.forwarded.unit(),
                TreeMap::new,
                summarizingLong(pending -> now - pending.createdAt)))
        .entrySet()
        .stream()
        .map(ages ->
            new ForwardedCommandWait(
                ages.getKey(),
                link.peer().name(),
                cause,
                ages.getValue().getCount(),
                TimeUnit.NANOSECONDS.toMillis(ages.getValue().getMax())));
  }

  private static DeviceException notForwarded(InterlinkRequestResult reason) {
    return new DeviceException(
        IoFailure.BUSY, "cannot forward the request to the master now: " + reason);
  }

  // ---- Sessions

  /**
   * Returns the ID of a session on the interlink. If the session has not been announced to the
   * other head yet, this method announces it first.
   */
  private long sessionNumber(NexusSession session) throws DeviceException {
    Long number = announced.get(session);
    return number != null ? number : announce(session);
  }

  private synchronized long announce(NexusSession session) throws DeviceException {
    Long other = announced.get(session);
    if (other != null) {
      return other;
    }
    long number = lastId.incrementAndGet();
    for (ByteBuffer part :
        PeerSessionAnnouncement.encode(session, knownSessions.contains(session))) {
      send(ProxyMessageType.SESSION, number, part);
    }
    announced.put(session, number);
    knownSessions.add(session);
    return number;
  }

  /** Notifies the other head that a session has ended and that its commands have completed. */
  void onEnded(NexusSession session) {
    Long number = announced.remove(session);
    if (number != null) {
      InterlinkRequestResult _ = link.send(number, ProxyMessageType.SESSION_ENDED::writeTo);
    }
  }

  private void send(ProxyMessageType type, long id, ByteBuffer content) throws DeviceException {
    InterlinkRequestResult sent = link.send(id, message -> type.writeTo(message).put(content));
    if (sent != InterlinkRequestResult.SUCCESS) {
      throw notForwarded(sent);
    }
  }

  // ---- Incoming messages

  /** Handles the other head's report that a command has completed. */
  void onEnded(long id, ByteBuffer message) throws ProtocolViolation {
    PendingCommand pending = waiting.get(id);
    if (pending == null) {
      throw new ProtocolViolation("received a completion for a command that was not sent");
    }
    pending.recordResult(
        ForwardedCommandResult.read(message), InterlinkSession.inlineData(message));
    pending.end();
  }

  /** Ends all pending commands because the link is down. */
  void onLinkDown() {
    pollTask.cancel(false);
    waiting.values().forEach(PendingCommand::end);
  }

  /** A command that has been sent to the other head or is about to be sent. */
  private final class PendingCommand {
    private final long id = lastId.incrementAndGet();
    private final long createdAt = env.ticker().read();
    private final ForwardedCommand forwarded;
    private final long session;
    private final Consumer<PendingCommand> onComplete;
    private volatile @Nullable ForwardedCommandResult result;

    /**
     * The buffer for the data that the command returns, or null if the command sends data to the
     * other head.
     */
    private @Nullable ByteBuffer dataInBuffer;

    private @Nullable PeerAccessibleBuffer loan;

    /**
     * The deadline for the other head to start the command, measured on this head's monotonic
     * clock.
     */
    private volatile long expiresAt;

    /**
     * Creates a command that has not been sent yet.
     *
     * @param session the number of the session
     * @param onComplete called once when the command has completed or the link is down; not called
     *     if the command was never sent. {@link #outcome} must be called after this callback
     */
    PendingCommand(ForwardedCommand forwarded, long session, Consumer<PendingCommand> onComplete) {
      this.forwarded = forwarded;
      this.session = session;
      this.onComplete = onComplete;
    }

    /** Sends the command without blocking. If sending fails, the command has had no effect. */
    void sendCommand() throws DeviceException {
      ByteBuffer data = forwarded.data();
      if (data == null) {
        dataInBuffer =
            AlignedBuffers.shared()
                .acquire(
                    forwarded.dataInLength() > 0 ? forwarded.dataInLength() : DEFAULT_BUFFER_BYTES);
      }
      ByteBuffer memory = data == null ? dataInBuffer : data;
      boolean isInline = link.acceptsInline(memory.remaining());
      boolean begun = false;
      try {
        if (!isInline) {
          loan = link.lend(memory, data == null ? Access.WRITE : Access.READ);
          if (loan == null) {
            throw notForwarded(InterlinkRequestResult.BUSY);
          }
        }
        waiting.put(id, this);
        begun = true;
        Region region = loan == null ? new Region(-1, 0, 0, memory.remaining()) : loan.region();
        Consumer<ByteBuffer> command =
            message -> write(ProxyMessageType.EXECUTE.writeTo(message), region);
        InterlinkRequestResult sent =
            isInline && data != null
                ? link.sendInline(id, command, data, () -> {})
                : link.send(id, command);
        if (sent != InterlinkRequestResult.SUCCESS) {
          throw notForwarded(sent);
        }
      } catch (DeviceException | RuntimeException | Error e) {
        // The loss of the link may already have ended the command.
        boolean hasEnded = begun && waiting.remove(id) == null;
        if (!hasEnded) {
          releaseBuffers(false);
          throw e;
        }
      }
    }

    private void write(ByteBuffer command, Region memory) {
      command.putLong(session);
      ProxyMessageType.writeUuid(command, forwarded.unit());
      byte[] cdb = forwarded.cdb();
      command.putInt(cdb.length).put(Arrays.copyOf(cdb, ForwardedCommandExecutor.MAX_CDB_BYTES));
      command.putInt(
          dataInBuffer == null
              ? ForwardedCommandExecutor.DATA_OUT
              : ForwardedCommandExecutor.DATA_IN);
      memory.write(command);
      putValidity(command);
      command.putInt(forwarded.targetsRangeOwner() ? 1 : 0).putLong(forwarded.version());
    }

    private void releaseBuffers(boolean keepDataInBuffer) {
      if (loan != null) {
        loan.revoke();
      }
      if (dataInBuffer != null && !keepDataInBuffer) {
        AlignedBuffers.shared().release(dataInBuffer);
      }
    }

    /**
     * Appends the command's two time limits to the message. The first limit is how long the
     * initiator is guaranteed to keep waiting for the command. The second limit is the maximum time
     * that the command is allowed to wait before it starts. Both limits are measured from the last
     * ping that this head received.
     */
    private void putValidity(ByteBuffer message) {
      // Read the ping first, because the ping must be older than the time at which the periods are
      // computed.
      long ping = link.lastReceivedPing();
      long validNanos = Math.min(forwarded.remainingValidityNanos(), MAX_VALIDITY_NANOS);
      message.putLong(ping).putLong(validNanos).putLong(forwarded.maxWaitNanos());
      expiresAt = env.ticker().read() + validNanos + validNanos / DRIFT_DIVISOR;
    }

    boolean isOverdueVisit(long now) {
      return forwarded.targetsRangeOwner() && now - createdAt > VISIT_OVERDUE_NANOS;
    }

    /**
     * Notifies the other head if the command has been aborted. Otherwise, if the command modifies
     * the LUN and is still valid, reports how much longer the initiator is guaranteed to wait.
     */
    void sendInitiatorState() {
      if (forwarded.isAborted()) {
        InterlinkRequestResult _ = link.send(id, ProxyMessageType.ABORT::writeTo);
      } else if (forwarded.modifies() && forwarded.remainingValidityNanos() > 0) {
        InterlinkRequestResult _ =
            link.send(
                id, message -> putValidity(ProxyMessageType.UPDATE_VALIDITY.writeTo(message)));
      }
    }

    /**
     * Records the result of the command.
     *
     * @param returned the data that arrived with the result
     */
    void recordResult(ForwardedCommandResult reply, ByteBuffer returned) throws ProtocolViolation {
      if (returned.hasRemaining()) {
        if (dataInBuffer == null
            || returned.remaining() != reply.length()
            || reply.length() > dataInBuffer.limit()) {
          throw new ProtocolViolation(
              "a command returned an unexpected payload of %d bytes"
                  .formatted(returned.remaining()));
        }
        dataInBuffer.put(0, returned, returned.position(), returned.remaining());
      }
      result = reply;
    }

    /** Ends the command, because the other head has reported its completion or the link is down. */
    void end() {
      if (waiting.remove(id) != null) {
        onComplete.accept(this);
      }
    }

    /** Returns whether {@link #outcome} would block. */
    boolean mustWait() {
      return result == null && forwarded.modifies();
    }

    /**
     * Returns the result of the command. Returns null if the initiator must first confirm that it
     * is still waiting for the command, or if this head must execute the command itself.
     */
    @Nullable ScsiResult outcome() throws DeviceException {
      ForwardedCommandResult reply = result;
      boolean isFailedVisit =
          reply != null && forwarded.targetsRangeOwner() && handleVisitOutcome(reply);
      ScsiResult scsiResult =
          reply == null || reply.status() == null || isFailedVisit
              ? null
              : reply.toScsi(dataInBuffer);
      releaseBuffers(scsiResult != null && scsiResult.pooled());
      if (reply == null) {
        throw awaitExpiry();
      }
      forwarded.onCapacityReported(reply.blocks());
      return scsiResult;
    }

    /**
     * Processes the reply to a command that was forwarded because the other head was expected to
     * own the affected blocks. Returns whether this head must execute the command itself.
     */
    private boolean handleVisitOutcome(ForwardedCommandResult reply) {
      if (reply.visit() == Visit.LAST) {
        forwarded.acquireRangeNextTime();
      }
      return reply.status() != ScsiStatus.GOOD;
    }

    /**
     * Returns the exception to report after the link has gone down. If the command modifies the
     * LUN, this method first waits until the other head can no longer start the command.
     */
    private DeviceException awaitExpiry() {
      if (!forwarded.modifies()) {
        return notForwarded(InterlinkRequestResult.DISCONNECTED);
      }
      expiring.add(this);
      for (long left = expiresAt - env.ticker().read();
          left > 0;
          left = expiresAt - env.ticker().read()) {
        var expired = new CountDownLatch(1);
        Future<?> _ = env.timer().schedule(expired::countDown, left, TimeUnit.NANOSECONDS);
        Uninterruptibles.awaitUninterruptibly(expired);
      }
      expiring.remove(this);
      return new MasterLostException("the interlink went down before the master responded");
    }
  }
}
