package io.mirrorctl.ha;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.InterlinkRequestResult;
import io.mirrorctl.ha.link.InterlinkSession;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.ForwardedInitiatorSession;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * An executor for SCSI commands forwarded by the other head. There is one executor per connection.
 *
 * <p>This head starts a command that modifies data only if the initiator is guaranteed to still be
 * waiting for the result. With each command, the other head reports the validity period, which is
 * the time for which the initiator is guaranteed to keep waiting for the command. Each command also
 * carries a deadline by which it must start. This head sends pings, and each forwarded command
 * identifies the latest ping that the other head has received. The validity period and the start
 * deadline are both measured from the moment this head sent that ping.
 *
 * <p>Threading: {@link #onMessage} is called by the reader thread. Commands that arrive together
 * start together. If a command has to block, it gets its own thread.
 */
final class ForwardedCommandExecutor {
  private static final System.Logger LOG =
      System.getLogger(ForwardedCommandExecutor.class.getName());

  static final int MAX_CDB_BYTES = 16;

  /** The direction code for a command whose data flows from the other head to this head. */
  static final int DATA_OUT = 0;

  /**
   * The direction code for a command whose data flows from this head into a buffer on the other
   * head.
   */
  static final int DATA_IN = 1;

  private static final int MAX_COMMANDS = 128;

  /**
   * The maximum number of sessions. In practice, a head runs out of memory before it reaches this
   * limit.
   */
  private static final int MAX_SESSIONS = 64 << 10;

  /** The maximum number of memory pages for command data, which amounts to 64 MiB. */
  private static final int MAX_PAGES = 16 << 10;

  private final InterlinkSession link;
  private final Function<String, Optional<ScsiTarget>> targets;
  private final Env env;
  private final PeerSessionAnnouncement.Reader announcementReader =
      new PeerSessionAnnouncement.Reader();
  private final Map<Long, ForwardedInitiatorSession> sessions = new ConcurrentHashMap<>();
  private final Map<Long, RunningCommand> running = new ConcurrentHashMap<>();
  private final Semaphore pages = new Semaphore(MAX_PAGES, true);
  private volatile boolean linkDown;

  /**
   * Creates the state for one connection.
   *
   * @param targets looks up the targets of this head by name
   */
  ForwardedCommandExecutor(
      InterlinkSession link, Function<String, Optional<ScsiTarget>> targets, Env env) {
    this.link = link;
    this.targets = targets;
    this.env = env;
  }

  /** Handles a message from the other head. */
  void onMessage(ProxyMessageType type, long id, ByteBuffer message) throws ProtocolViolation {
    switch (type) {
      case SESSION -> {
        if (announcementReader.add(message)) {
          registerSession(id, announcementReader.decode());
        }
      }
      case SESSION_ENDED -> {
        ForwardedInitiatorSession session = sessions.remove(id);
        if (session != null) {
          session.close();
        }
      }
      case EXECUTE -> begin(id, message);
      case UPDATE_VALIDITY -> {
        RunningCommand runningCommand = running.get(id);
        if (runningCommand != null) { // The command may have completed in the meantime.
          runningCommand.updateValidity(message);
        }
      }
      case ABORT -> {
        RunningCommand runningCommand = running.get(id);
        if (runningCommand != null) {
          env.ioWhenPossible(runningCommand::abort);
        }
      }
      case RESULT -> throw new ProtocolViolation("received an unexpected command result");
    }
  }

  private void registerSession(long id, PeerSessionAnnouncement announcement)
      throws ProtocolViolation {
    if (sessions.size() >= MAX_SESSIONS) {
      throw new ProtocolViolation("the other head exceeded the session limit");
    }
    Optional<ScsiTarget> target =
        targets.apply(announcement.session().registrant().port().target());
    // If this head does not serve the target, the session's commands are refused.
    if (target.isPresent()) {
      ForwardedInitiatorSession session =
          target
              .get()
              .acceptForwardedSession(announcement.session(), announcement.previouslyAnnounced());
      if (sessions.putIfAbsent(id, session) != null) {
        throw new ProtocolViolation("the other head announced a session twice");
      }
    }
  }

  private void begin(long id, ByteBuffer message) throws ProtocolViolation {
    var runningCommand = new RunningCommand(id, message);
    if (running.putIfAbsent(id, runningCommand) != null || running.size() > MAX_COMMANDS) {
      throw new ProtocolViolation(
          "the other head exceeded the command limit or reused a command ID");
    }
    ByteBuffer inlineData = InterlinkSession.inlineData(message);
    if (inlineData.hasRemaining()) {
      runningCommand.acceptInlineData(inlineData);
    } else if (pages.tryAcquire(runningCommand.pages())) {
      runningCommand.fetch();
    } else {
      env.ioWhenPossible(() -> {
        pages.acquireUninterruptibly(runningCommand.pages());
        runningCommand.fetch();
      });
    }
  }

  /**
   * Handles the loss of the link. After this call, no forwarded command can start to modify a LUN.
   */
  void onLinkDown() {
    linkDown = true;
    sessions.values().forEach(ForwardedInitiatorSession::close);
  }

  /** A command that the other head has forwarded. */
  private final class RunningCommand implements ScsiCommand.Caller {
    private final long id;
    private final @Nullable ForwardedInitiatorSession session;
    private final UUID unit;
    private final byte[] cdb;
    private final boolean isDataOut;
    private final Region remoteBuffer;
    private final boolean isVisit;
    private final long version;
    private volatile Validity validity;
    private volatile @Nullable ScsiCommand command;
    private volatile boolean aborted;

    /**
     * Whether the command has started modifying data or is about to. Once this flag is set, the
     * deadline for starting the command no longer applies.
     */
    private volatile boolean begun;

    /**
     * This head's decision on whether to serve the command. The field is set only if the other head
     * forwarded the command because it expected this head to own the affected blocks.
     */
    private volatile @Nullable Visit visit;

    /** The data that the other head has sent for the command. */
    private @Nullable ByteBuffer data;

    /** Whether the command's memory has been released. */
    private final AtomicBoolean released = new AtomicBoolean();

    /**
     * The time limits that the other head has reported for a command.
     *
     * @param ping the ping from which both periods are measured
     * @param validNanos how long the initiator is certain to keep waiting for the command
     * @param maxWaitNanos how long the command may wait before it starts
     */
    private record Validity(long ping, long validNanos, long maxWaitNanos) {
      static Validity read(ByteBuffer message) {
        return new Validity(message.getLong(), message.getLong(), message.getLong());
      }
    }

    RunningCommand(long id, ByteBuffer message) throws ProtocolViolation {
      this.id = id;
      this.session = sessions.get(message.getLong());
      this.unit = ProxyMessageType.readUuid(message);
      int length = message.getInt();
      if (length <= 0 || length > MAX_CDB_BYTES) {
        throw new ProtocolViolation("a forwarded command has a CDB of %d bytes".formatted(length));
      }
      this.cdb = new byte[length];
      int at = message.position();
      message.get(cdb).position(at + MAX_CDB_BYTES);
      this.isDataOut = message.getInt() == DATA_OUT;
      this.remoteBuffer = Region.read(message);
      if (remoteBuffer.length() <= 0 || remoteBuffer.length() > AlignedBuffers.MAX_BUFFER_BYTES) {
        throw new ProtocolViolation("a forwarded command has an invalid buffer: " + remoteBuffer);
      }
      this.validity = Validity.read(message);
      this.isVisit = message.getInt() != 0;
      this.version = message.getLong();
    }

    void updateValidity(ByteBuffer message) {
      validity = Validity.read(message);
    }

    @Override
    public boolean mayBegin() {
      boolean may = remainingValidityNanos() > 0 && (begun || maxWaitNanos() > 0);
      if (may) {
        begun = true;
      }
      return may;
    }

    @Override
    public long remainingValidityNanos() {
      Validity current = validity;
      return remainingNanos(current.ping, current.validNanos);
    }

    @Override
    public long maxWaitNanos() {
      Validity current = validity;
      return remainingNanos(current.ping, current.maxWaitNanos);
    }

    private long remainingNanos(long ping, long validNanos) {
      long since = link.nanosSince(ping);
      return linkDown || since >= validNanos ? 0 : validNanos - since;
    }

    /**
     * Returns the number of pages to reserve for the command. Small transfers need no reservation,
     * because their data travels inline with the messages and only a few commands run at a time.
     */
    int pages() {
      return link.acceptsInline(remoteBuffer.length())
          ? 0
          : Math.ceilDiv(remoteBuffer.length(), AlignedBuffers.ALIGNMENT);
    }

    /** Fetches the command's data, if any, from the other head. Does not block. */
    void fetch() {
      if (!isDataOut) {
        link.begin(this::start);
      } else if (allocateBuffer()) {
        InterlinkRequestResult begun = link.pull(remoteBuffer, data, this::onFetched);
        if (begun != InterlinkRequestResult.WAIT) {
          onFetched(begun);
        }
      }
    }

    /** Accepts data that arrived inline with the command. */
    void acceptInlineData(ByteBuffer inlineData) throws ProtocolViolation {
      if (!isDataOut || inlineData.remaining() != remoteBuffer.length()) {
        throw new ProtocolViolation(
            "received an unexpected payload of %d bytes for a command"
                .formatted(inlineData.remaining()));
      }
      if (allocateBuffer()) {
        data.put(inlineData).flip();
        link.begin(this::start);
      }
    }

    /**
     * Allocates a buffer for the data. If there is no memory, this method ends the command and
     * returns false.
     */
    private boolean allocateBuffer() {
      try {
        data = AlignedBuffers.shared().acquire(remoteBuffer.length());
        return true;
      } catch (OutOfMemoryError e) {
        LOG.log(
            Level.WARNING,
            "{0}: not enough memory for a forwarded command: {1}",
            link,
            e.toString());
        end(ForwardedCommandResult.of(ScsiStatus.BUSY));
        return false;
      }
    }

    private void onFetched(InterlinkRequestResult result) {
      if (result == InterlinkRequestResult.SUCCESS) {
        link.begin(this::start);
      } else {
        end(
            ForwardedCommandResult.of(
                ScsiStatus.BUSY)); // The other head has abandoned the command.
      }
    }

    /**
     * Starts the command when the batch is next submitted. If the command has to block, starts it
     * on its own thread instead.
     */
    void start(Batch batch) {
      run(() -> {
        if (session == null) {
          // This head does not currently serve the target.
          end(ForwardedCommandResult.of(ScsiStatus.BUSY));
          return;
        }
        ScsiCommand accepted = session.accept(unit, cdb, version);
        command = accepted;
        if (aborted) {
          end(ForwardedCommandResult.of(ScsiStatus.UNANSWERED));
          return;
        }
        visit = isVisit ? accepted.admitAsRangeOwner() : null;
        if (visit == Visit.REFUSED) {
          end(ForwardedCommandResult.RETRY);
          return;
        }
        if (data != null) { // Use no more data than the CDB specifies.
          data.limit((int) Math.min(data.limit(), accepted.dataOutLength()));
        }
        if (!tryStart(accepted, batch)) {
          env.ioWhenPossible(this::execute);
        }
      });
    }

    private boolean tryStart(ScsiCommand accepted, Batch batch) {
      try {
        return accepted.start(batch, data, this);
      } catch (OutOfMemoryError e) { // The buffers are exhausted, which execute reports properly.
        return false;
      }
    }

    private void execute() {
      begun = false;
      run(() -> {
        ScsiResult result = command.execute(data == null ? null : data.position(0), this);
        if (result == null) {
          end(ForwardedCommandResult.RETRY);
        } else {
          sendResult(result);
        }
      });
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      if (result == null) {
        env.ioWhenPossible(this::execute);
      } else {
        run(() -> sendResult(result));
      }
    }

    /**
     * Runs one step of the command. If the step throws, this method reports an internal failure of
     * the command to the other head.
     */
    private void run(Runnable step) {
      try {
        step.run();
      } catch (RuntimeException | Error e) {
        LOG.log(Level.ERROR, link + ": a command forwarded by the other head failed", e);
        end(internalFailure());
      }
    }

    private static ForwardedCommandResult internalFailure() {
      return new ForwardedCommandResult(
          ScsiStatus.CHECK_CONDITION, Sense.INTERNAL_FAILURE.encode(false), 0, 0, null);
    }

    /** Sends the data that the command returns, followed by its result. */
    private void sendResult(ScsiResult result) {
      ByteBuffer returned = result.data();
      int length = returned == null ? 0 : returned.remaining();
      if (length == 0) {
        result.release();
        end(new ForwardedCommandResult(result.status(), result.sense(), 0, 0, null));
      } else if (isDataOut || length > remoteBuffer.length()) {
        result.release();
        end(internalFailure());
      } else {
        ForwardedCommandResult reply =
            withVisitAndCapacity(
                new ForwardedCommandResult(result.status(), result.sense(), length, 0, null));
        Consumer<ByteBuffer> content =
            message -> reply.write(ProxyMessageType.RESULT.writeTo(message));
        Runnable onRelease =
            () -> {
              result.release();
              releaseMemory();
            };
        running.remove(id);
        InterlinkRequestResult begun =
            link.acceptsInline(length)
                ? link.sendInline(id, content, returned, onRelease)
                : link.push(
                    returned, remoteBuffer.part(0, length), id, content, _ -> onRelease.run());
        if (begun != InterlinkRequestResult.WAIT && begun != InterlinkRequestResult.SUCCESS) {
          result.release();
          end(ForwardedCommandResult.of(ScsiStatus.BUSY));
        }
      }
    }

    private ForwardedCommandResult withVisitAndCapacity(ForwardedCommandResult result) {
      ForwardedCommandResult ofVisit =
          isVisit && visit == null ? result.of(Visit.REFUSED) : result.of(visit);
      return session == null ? ofVisit : ofVisit.withBlocks(session.blocks(unit));
    }

    /** Reports to the other head that the command has ended and will have no further effect. */
    private void end(ForwardedCommandResult result) {
      ForwardedCommandResult reply = withVisitAndCapacity(result);
      running.remove(id);
      releaseMemory();
      InterlinkRequestResult sent =
          link.send(id, message -> reply.write(ProxyMessageType.RESULT.writeTo(message)));
      if (sent == InterlinkRequestResult.BUSY) {
        // Without a response, the other head would wait forever, so close the link.
        link.end("cannot send a response because the send queue is full");
      }
    }

    private void releaseMemory() {
      if (!released.compareAndSet(false, true)) {
        return;
      }
      if (data != null) {
        AlignedBuffers.shared().release(data);
      }
      pages.release(pages());
    }

    void abort() {
      aborted = true;
      ScsiCommand begun = command;
      if (begun != null) {
        try {
          boolean _ = begun.abort();
        } catch (TimeoutException e) {
          LOG.log(Level.DEBUG, "{0}: {1}", link, e.getMessage());
        } catch (InterruptedException e) {
          Thread.currentThread().interrupt();
        }
      }
    }
  }
}
