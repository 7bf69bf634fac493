package io.mirrorctl.ha;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.InterlinkRequestResult;
import io.mirrorctl.ha.link.InterlinkSession;
import io.mirrorctl.ha.link.PeerAccessibleBufferHandle.Region;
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
 * The executor of the commands that the other head forwards to this head over one connection.
 *
 * <p>This head starts a command that modifies data only if the initiator is certain to be still
 * waiting for the result. With each command, the other head reports how long the initiator is
 * certain to wait (the validity period). Each command also carries a deadline for starting it. This
 * head sends pings to the other head, and each forwarded command identifies the latest ping that
 * has arrived there. The validity period and the start deadline are both measured from the moment this head sent that ping.
 *
 * <p>Threading: {@link #received} is called by the reader thread. Commands that arrive together
 * start together. If a command has to block, it gets its own thread.
 */
final class ForwardedCommandExecutor {
  private static final System.Logger LOG =
      System.getLogger(ForwardedCommandExecutor.class.getName());

  static final int MAX_CDB_BYTES = 16;

  /** The transfer direction in which the other head sends the command's data to this head. */
  static final int SENDS = 0;

  /** The transfer direction in which the other head receives the command's data into a buffer. */
  static final int RECEIVES = 1;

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
  private final PeerSessionAnnouncement.Reader introduction = new PeerSessionAnnouncement.Reader();
  private final Map<Long, ForwardedInitiatorSession> guests = new ConcurrentHashMap<>();
  private final Map<Long, Running> running = new ConcurrentHashMap<>();
  private final Semaphore pages = new Semaphore(MAX_PAGES, true);
  private volatile boolean lost;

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
  void received(ProxyMessageType word, long id, ByteBuffer message) throws ProtocolViolation {
    switch (word) {
      case SESSION -> {
        if (introduction.add(message)) {
          registerSession(id, introduction.session());
        }
      }
      case SESSION_OVER -> {
        ForwardedInitiatorSession guest = guests.remove(id);
        if (guest != null) {
          guest.close();
        }
      }
      case EXECUTE -> begin(id, message);
      case COUNTS -> {
        Running one = running.get(id);
        if (one != null) { // The command may have completed in the meantime.
          one.counts(message);
        }
      }
      case ABORT -> {
        Running one = running.get(id);
        if (one != null) {
          env.ioWhenPossible(one::abort);
        }
      }
      case RESULT -> throw new ProtocolViolation("received an unexpected command result");
    }
  }

  private void registerSession(long id, PeerSessionAnnouncement who) throws ProtocolViolation {
    if (guests.size() >= MAX_SESSIONS) {
      throw new ProtocolViolation("the other head exceeded the session limit");
    }
    Optional<ScsiTarget> target = targets.apply(who.session().registrant().port().target());
    // If this head does not serve the target, the session's commands are refused.
    if (target.isPresent()) {
      ForwardedInitiatorSession guest = target.get().acceptGuest(who.session(), who.known());
      if (guests.putIfAbsent(id, guest) != null) {
        throw new ProtocolViolation("the other head announced a session twice");
      }
    }
  }

  private void begin(long id, ByteBuffer message) throws ProtocolViolation {
    var one = new Running(id, message);
    if (running.putIfAbsent(id, one) != null || running.size() > MAX_COMMANDS) {
      throw new ProtocolViolation("the other head exceeded the command limit or reused a command ID");
    }
    ByteBuffer came = InterlinkSession.inlineData(message);
    if (came.hasRemaining()) {
      one.take(came);
    } else if (pages.tryAcquire(one.pages())) {
      one.fetch();
    } else {
      env.ioWhenPossible(() -> {
        pages.acquireUninterruptibly(one.pages());
        one.fetch();
      });
    }
  }

  /**
   * Handles the loss of the link. After this call, no forwarded command starts modifying anything.
   */
  void lost() {
    lost = true;
    guests.values().forEach(ForwardedInitiatorSession::close);
  }

  /** A command that the other head has forwarded. */
  private final class Running implements ScsiCommand.Caller {
    private final long id;
    private final @Nullable ForwardedInitiatorSession guest;
    private final UUID unit;
    private final byte[] cdb;
    private final boolean sends;
    private final Region there;
    private final boolean visits;
    private final long version;
    private volatile Validity counts;
    private volatile @Nullable ScsiCommand command;
    private volatile boolean aborted;

    /**
     * Whether the command has started modifying data or is about to. Once this flag is set, the
     * deadline for starting the command no longer applies.
     */
    private volatile boolean begun;

    /**
     * This head's decision on a visit, which is a command forwarded to the presumed owner of its block range. The value is null for other commands.
     */
    private volatile @Nullable Visit visit;

    /** The data that the other head has sent for the command. */
    private @Nullable ByteBuffer data;

    /** Whether the command's memory has been released. */
    private final AtomicBoolean free = new AtomicBoolean();

    /**
     * The time limits that the other head has reported for a command.
     *
     * @param ping the ping from which both periods are measured
     * @param nanos how long the initiator is certain to keep waiting for the command
     * @param waits how long the command may wait before it starts
     */
    private record Validity(long ping, long nanos, long waits) {
      static Validity read(ByteBuffer message) {
        return new Validity(message.getLong(), message.getLong(), message.getLong());
      }
    }

    Running(long id, ByteBuffer message) throws ProtocolViolation {
      this.id = id;
      this.guest = guests.get(message.getLong());
      this.unit = ProxyMessageType.uuid(message);
      int length = message.getInt();
      if (length <= 0 || length > MAX_CDB_BYTES) {
        throw new ProtocolViolation("a forwarded command has a CDB of %d bytes".formatted(length));
      }
      this.cdb = new byte[length];
      int at = message.position();
      message.get(cdb).position(at + MAX_CDB_BYTES);
      this.sends = message.getInt() == SENDS;
      this.there = Region.read(message);
      if (there.length() <= 0 || there.length() > AlignedBuffers.LARGEST) {
        throw new ProtocolViolation("a forwarded command has an invalid buffer: " + there);
      }
      this.counts = Validity.read(message);
      this.visits = message.getInt() != 0;
      this.version = message.getLong();
    }

    void counts(ByteBuffer message) {
      counts = Validity.read(message);
    }

    @Override
    public boolean mayBegin() {
      boolean may = countsFor() > 0 && (begun || mayWaitFor() > 0);
      if (may) {
        begun = true;
      }
      return may;
    }

    @Override
    public long countsFor() {
      Validity now = counts;
      return left(now.ping, now.nanos);
    }

    @Override
    public long mayWaitFor() {
      Validity now = counts;
      return left(now.ping, now.waits);
    }

    private long left(long ping, long nanos) {
      long since = link.nanosSince(ping);
      return lost || since >= nanos ? 0 : nanos - since;
    }

    /**
     * Returns the number of pages to reserve for the command. Small transfers need no reservation,
     * because their data travels inline with the messages and only a few commands run at a time.
     */
    int pages() {
      return link.acceptsInline(there.length())
          ? 0
          : Math.ceilDiv(there.length(), AlignedBuffers.ALIGNMENT);
    }

    /** Fetches the command's data, if any, from the other head. Does not block. */
    void fetch() {
      if (!sends) {
        link.begin(this::start);
      } else if (allocateBuffer()) {
        InterlinkRequestResult begun = link.pull(there, data, this::fetched);
        if (begun != InterlinkRequestResult.WAIT) {
          fetched(begun);
        }
      }
    }

    /** Accepts data that arrived inline with the command. */
    void take(ByteBuffer came) throws ProtocolViolation {
      if (!sends || came.remaining() != there.length()) {
        throw new ProtocolViolation(
            "received an unexpected payload of %d bytes for a command".formatted(came.remaining()));
      }
      if (allocateBuffer()) {
        data.put(came).flip();
        link.begin(this::start);
      }
    }

    /**
     * Allocates a buffer for the data. If there is no memory, this method ends the command and
     * returns false.
     */
    private boolean allocateBuffer() {
      try {
        data = AlignedBuffers.shared().acquire(there.length());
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

    private void fetched(InterlinkRequestResult how) {
      if (how == InterlinkRequestResult.SUCCESS) {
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
        if (guest == null) {
          // This head does not currently serve the target.
          end(ForwardedCommandResult.of(ScsiStatus.BUSY));
          return;
        }
        ScsiCommand taken = guest.take(unit, cdb, version);
        command = taken;
        if (aborted) {
          end(ForwardedCommandResult.of(ScsiStatus.UNANSWERED));
          return;
        }
        visit = visits ? taken.visit() : null;
        if (visit == Visit.REFUSED) {
          end(ForwardedCommandResult.AGAIN);
          return;
        }
        if (data != null) { // Use no more data than the CDB specifies.
          data.limit((int) Math.min(data.limit(), taken.takes()));
        }
        if (!isStarted(taken, batch)) {
          env.ioWhenPossible(this::execute);
        }
      });
    }

    private boolean isStarted(ScsiCommand taken, Batch batch) {
      try {
        return taken.start(batch, data, this);
      } catch (OutOfMemoryError e) { // The buffers are exhausted, which execute reports properly.
        return false;
      }
    }

    private void execute() {
      begun = false;
      run(() -> {
        ScsiResult result = command.execute(data == null ? null : data.position(0), this);
        if (result == null) {
          end(ForwardedCommandResult.AGAIN);
        } else {
          answer(result);
        }
      });
    }

    @Override
    public void ended(@Nullable ScsiResult result) {
      if (result == null) {
        env.ioWhenPossible(this::execute);
      } else {
        run(() -> answer(result));
      }
    }

    /** Runs a step. If the step fails, the other head is notified that the command has ended. */
    private void run(Runnable step) {
      try {
        step.run();
      } catch (RuntimeException | Error e) {
        LOG.log(Level.ERROR, link + ": a command forwarded by the other head failed", e);
        end(failed());
      }
    }

    private static ForwardedCommandResult failed() {
      return new ForwardedCommandResult(
          ScsiStatus.CHECK_CONDITION, Sense.INTERNAL_FAILURE.encode(false), 0, 0, null);
    }

    /** Sends the data that the command returns, followed by its result. */
    private void answer(ScsiResult result) {
      ByteBuffer returned = result.data();
      int length = returned == null ? 0 : returned.remaining();
      if (length == 0) {
        result.release();
        end(new ForwardedCommandResult(result.status(), result.sense(), 0, 0, null));
      } else if (sends || length > there.length()) {
        result.release();
        end(failed());
      } else {
        ForwardedCommandResult said =
            complete(new ForwardedCommandResult(result.status(), result.sense(), length, 0, null));
        Consumer<ByteBuffer> content =
            message -> said.write(ProxyMessageType.RESULT.begin(message));
        Runnable whenGone =
            () -> {
              result.release();
              free();
            };
        running.remove(id);
        InterlinkRequestResult begun =
            link.acceptsInline(length)
                ? link.sendInline(id, content, returned, whenGone)
                : link.push(returned, there.part(0, length), id, content, _ -> whenGone.run());
        if (begun != InterlinkRequestResult.WAIT && begun != InterlinkRequestResult.SUCCESS) {
          result.release();
          end(ForwardedCommandResult.of(ScsiStatus.BUSY));
        }
      }
    }

    private ForwardedCommandResult complete(ForwardedCommandResult result) {
      ForwardedCommandResult ofVisit =
          visits && visit == null ? result.of(Visit.REFUSED) : result.of(visit);
      return guest == null ? ofVisit : ofVisit.withBlocks(guest.blocks(unit));
    }

    /** Reports to the other head that the command has ended and will have no further effect. */
    private void end(ForwardedCommandResult result) {
      ForwardedCommandResult said = complete(result);
      running.remove(id);
      free();
      InterlinkRequestResult sent =
          link.send(id, message -> said.write(ProxyMessageType.RESULT.begin(message)));
      if (sent == InterlinkRequestResult.BUSY) {
        // Without a response, the other head would wait forever, so close the link.
        link.end("cannot send a response because the send queue is full");
      }
    }

    private void free() {
      if (!free.compareAndSet(false, true)) {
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
