package io.mirrorctl.ha;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.LinkAnswer;
import io.mirrorctl.ha.link.LinkSession;
import io.mirrorctl.ha.link.Loan.Place;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.Guest;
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
 * Commands that this head carries out for the other one, over one connection.
 *
 * <p>A change begins only while its initiator surely counts on it: for as long as the other head
 * has said, counted from the sending of the last ping that the other head had heard then. It also
 * has to begin before it has waited too long; that limit is reported in the same way.
 *
 * <p>Threading: {@link #received} is for the thread that reads. Commands that come together begin
 * together; those that have to wait get a thread of their own.
 */
final class ReceivedCommands {
  private static final System.Logger LOG = System.getLogger(ReceivedCommands.class.getName());

  static final int LONGEST_CDB = 16;

  /** The other head has data for the command. */
  static final int SENDS = 0;

  /** It has room for what the command returns. */
  static final int RECEIVES = 1;

  private static final int MOST_COMMANDS = 128;

  /** No head has memory for so many. */
  private static final int MOST_SESSIONS = 64 << 10;

  /** Of memory, for their data: 64 MiB. */
  private static final int MOST_PAGES = 16 << 10;

  private final LinkSession link;
  private final Function<String, Optional<ScsiTarget>> targets;
  private final Env env;
  private final GuestSession.Reader introduction = new GuestSession.Reader();
  private final Map<Long, Guest> guests = new ConcurrentHashMap<>();
  private final Map<Long, Running> running = new ConcurrentHashMap<>();
  private final Semaphore pages = new Semaphore(MOST_PAGES, true);
  private volatile boolean lost;

  /**
   * @param targets of this head, by name
   */
  ReceivedCommands(LinkSession link, Function<String, Optional<ScsiTarget>> targets, Env env) {
    this.link = link;
    this.targets = targets;
    this.env = env;
  }

  /** The other head says something. */
  void received(ProxyWord word, long id, ByteBuffer message) throws ProtocolViolation {
    switch (word) {
      case SESSION -> {
        if (introduction.add(message)) {
          welcome(id, introduction.session());
        }
      }
      case SESSION_OVER -> {
        Guest guest = guests.remove(id);
        if (guest != null) {
          guest.close();
        }
      }
      case EXECUTE -> begin(id, message);
      case COUNTS -> {
        Running one = running.get(id);
        if (one != null) { // it may have ended meanwhile
          one.counts(message);
        }
      }
      case ABORT -> {
        Running one = running.get(id);
        if (one != null) {
          env.ioWhenPossible(one::abort);
        }
      }
      case RESULT -> throw new ProtocolViolation("a result for nobody");
    }
  }

  private void welcome(long id, GuestSession who) throws ProtocolViolation {
    if (guests.size() >= MOST_SESSIONS) {
      throw new ProtocolViolation("the other head exceeded the session limit");
    }
    Optional<ScsiTarget> target = targets.apply(who.session().registrant().port().target());
    if (target.isPresent()) { // else its commands are refused
      Guest guest = target.get().welcome(who.session(), who.known());
      if (guests.putIfAbsent(id, guest) != null) {
        throw new ProtocolViolation("the other head announced a session twice");
      }
    }
  }

  private void begin(long id, ByteBuffer message) throws ProtocolViolation {
    var one = new Running(id, message);
    if (running.putIfAbsent(id, one) != null || running.size() > MOST_COMMANDS) {
      throw new ProtocolViolation("more commands than it may send");
    }
    ByteBuffer came = LinkSession.dataBehind(message);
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

  /** The link is down: no command begins to change anything any more. */
  void lost() {
    lost = true;
    guests.values().forEach(Guest::close);
  }

  /** A command of the other head. */
  private final class Running implements ScsiCommand.Caller {
    private final long id;
    private final @Nullable Guest guest;
    private final UUID unit;
    private final byte[] cdb;
    private final boolean sends;
    private final Place there;
    private final boolean visits;
    private final long version;
    private volatile Counts counts;
    private volatile @Nullable ScsiCommand command;
    private volatile boolean aborted;

    /** Whether it has changed something, or is about to: it has not waited for too long then. */
    private volatile boolean begun;

    /** What has become of it as a visit; null if it is none. */
    private volatile @Nullable Visit visit;

    /** What the other head has sent for it. */
    private @Nullable ByteBuffer data;

    /** Whether its memory is given back. */
    private final AtomicBoolean free = new AtomicBoolean();

    /**
     * What the other head has said of an initiator.
     *
     * @param ping from which on the rest counts
     * @param nanos for how long the initiator counts on the command
     * @param waits for how long the command may wait before it begins
     */
    private record Counts(long ping, long nanos, long waits) {
      static Counts read(ByteBuffer message) {
        return new Counts(message.getLong(), message.getLong(), message.getLong());
      }
    }

    Running(long id, ByteBuffer message) throws ProtocolViolation {
      this.id = id;
      this.guest = guests.get(message.getLong());
      this.unit = ProxyWord.uuid(message);
      int length = message.getInt();
      if (length <= 0 || length > LONGEST_CDB) {
        throw new ProtocolViolation("a CDB of %d bytes".formatted(length));
      }
      this.cdb = new byte[length];
      int at = message.position();
      message.get(cdb).position(at + LONGEST_CDB);
      this.sends = message.getInt() == SENDS;
      this.there = Place.read(message);
      if (there.length() <= 0 || there.length() > AlignedBuffers.LARGEST) {
        throw new ProtocolViolation("a command with " + there);
      }
      this.counts = Counts.read(message);
      this.visits = message.getInt() != 0;
      this.version = message.getLong();
    }

    void counts(ByteBuffer message) {
      counts = Counts.read(message);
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
      Counts now = counts;
      return left(now.ping, now.nanos);
    }

    @Override
    public long mayWaitFor() {
      Counts now = counts;
      return left(now.ping, now.waits);
    }

    private long left(long ping, long nanos) {
      long since = link.nanosSince(ping);
      return lost || since >= nanos ? 0 : nanos - since;
    }

    /** Few bytes need no leave, as they come and go with messages, and so few commands run. */
    int pages() {
      return link.takesLoaded(there.length())
          ? 0
          : Math.ceilDiv(there.length(), AlignedBuffers.ALIGNMENT);
    }

    /** Gets the data of the command, if the other head has some. Does not wait. */
    void fetch() {
      if (!sends) {
        link.begin(this::start);
      } else if (hasRoom()) {
        LinkAnswer begun = link.pull(there, data, this::fetched);
        if (begun != LinkAnswer.WAIT) {
          fetched(begun);
        }
      }
    }

    /** They have come with the command. */
    void take(ByteBuffer came) throws ProtocolViolation {
      if (!sends || came.remaining() != there.length()) {
        throw new ProtocolViolation("%d bytes for a command".formatted(came.remaining()));
      }
      if (hasRoom()) {
        data.put(came).flip();
        link.begin(this::start);
      }
    }

    /** Gets memory for the data; without it the command ends. */
    private boolean hasRoom() {
      try {
        data = AlignedBuffers.shared().acquire(there.length());
        return true;
      } catch (OutOfMemoryError e) {
        LOG.log(Level.WARNING, "{0}: no memory for a command: {1}", link, e.toString());
        end(GuestResult.of(ScsiStatus.BUSY));
        return false;
      }
    }

    private void fetched(LinkAnswer how) {
      if (how == LinkAnswer.SUCCESS) {
        link.begin(this::start);
      } else {
        end(GuestResult.of(ScsiStatus.BUSY)); // the other head has given it up
      }
    }

    /** Begins it with the next submit, or on a thread of its own if it has to wait. */
    void start(Batch batch) {
      run(() -> {
        if (guest == null) {
          end(GuestResult.of(ScsiStatus.BUSY)); // this head does not serve the target now
          return;
        }
        ScsiCommand taken = guest.take(unit, cdb, version);
        command = taken;
        if (aborted) {
          end(GuestResult.of(ScsiStatus.UNANSWERED));
          return;
        }
        visit = visits ? taken.visit() : null;
        if (visit == Visit.REFUSED) {
          end(GuestResult.AGAIN);
          return;
        }
        if (data != null) { // no more than the CDB says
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
      } catch (OutOfMemoryError e) { // of buffers, which execute reports properly
        return false;
      }
    }

    private void execute() {
      begun = false;
      run(() -> {
        ScsiResult result = command.execute(data == null ? null : data.position(0), this);
        if (result == null) {
          end(GuestResult.AGAIN);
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

    /** Runs a step; the other head hears of the end also if that fails. */
    private void run(Runnable step) {
      try {
        step.run();
      } catch (RuntimeException | Error e) {
        LOG.log(Level.ERROR, link + ": a command forwarded by the other head failed", e);
        end(failed());
      }
    }

    private static GuestResult failed() {
      return new GuestResult(
          ScsiStatus.CHECK_CONDITION, Sense.INTERNAL_FAILURE.encode(false), 0, 0, null);
    }

    /** Sends what the command returns, and then how it has ended. */
    private void answer(ScsiResult result) {
      ByteBuffer returned = result.data();
      int length = returned == null ? 0 : returned.remaining();
      if (length == 0) {
        result.release();
        end(new GuestResult(result.status(), result.sense(), 0, 0, null));
      } else if (sends || length > there.length()) {
        result.release();
        end(failed());
      } else {
        GuestResult said =
            complete(new GuestResult(result.status(), result.sense(), length, 0, null));
        Consumer<ByteBuffer> content = message -> said.write(ProxyWord.RESULT.begin(message));
        Runnable whenGone =
            () -> {
              result.release();
              free();
            };
        running.remove(id);
        LinkAnswer begun =
            link.takesLoaded(length)
                ? link.sendLoaded(id, content, returned, whenGone)
                : link.push(returned, there.part(0, length), id, content, _ -> whenGone.run());
        if (begun != LinkAnswer.WAIT && begun != LinkAnswer.SUCCESS) {
          result.release();
          end(GuestResult.of(ScsiStatus.BUSY));
        }
      }
    }

    private GuestResult complete(GuestResult result) {
      GuestResult ofVisit = visits && visit == null ? result.of(Visit.REFUSED) : result.of(visit);
      return guest == null ? ofVisit : ofVisit.withBlocks(guest.blocks(unit));
    }

    /** The command does nothing any more; reports that to the other head. */
    private void end(GuestResult result) {
      GuestResult said = complete(result);
      running.remove(id);
      free();
      LinkAnswer sent = link.send(id, message -> said.write(ProxyWord.RESULT.begin(message)));
      if (sent == LinkAnswer.BUSY) {
        link.end("an answer has no room"); // else the other head would wait for ever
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
