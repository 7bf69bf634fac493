package io.mirrorctl.ha;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.LinkAnswer;
import io.mirrorctl.ha.link.LinkSession;
import io.mirrorctl.ha.link.Loan;
import io.mirrorctl.ha.link.Loan.Access;
import io.mirrorctl.ha.link.Loan.Place;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.MasterPath.ForwardedCommand;
import io.mirrorctl.scsi.MasterPath.LostException;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Commands that the other head carries out for this one, over one connection.
 *
 * <p>The master begins a change only as long as the initiator surely counts on it. So when the link
 * goes down, it is enough to wait for that long: what has not begun by then never does.
 *
 * <p>Commands leave as soon as their batch is submitted. Holding them back for larger writes saves
 * system calls, but costs as many changes of threads, and latency.
 *
 * <p>Threading: safe from any thread.
 */
final class ForwardedCommands {
  /** More wait here for their turn; each lends the other head up to one buffer. */
  private static final int MOST = 128;

  /** Room for what commands return that do not say how much. */
  private static final int LITTLE = 64 << 10;

  private static final Duration LOOK = Duration.ofMillis(500);

  /**
   * How far ahead, at most, this head reports to the other that an initiator counts on a command.
   */
  private static final long LONGEST = TimeUnit.SECONDS.toNanos(5);

  /** A visit that takes longer shows that a disk holds the other head up. */
  private static final long OVERDUE = TimeUnit.SECONDS.toNanos(1);

  /** By so much the clocks of two heads may differ in speed: 1/100. */
  private static final int DRIFT = 100;

  private final LinkSession link;
  private final Set<NexusSession> known;
  private final Env env;
  private final Semaphore places = new Semaphore(MOST, true);
  private final Map<Long, Waiting> waiting = new ConcurrentHashMap<>();
  private final AtomicLong last = new AtomicLong();

  /** Sessions announced to the other head, each with its number there. */
  private final Map<NexusSession, Long> told = new ConcurrentHashMap<>();

  /** Whether the other head may know what a visit is; one of an earlier release takes the range. */
  private volatile boolean knowsVisits = true;

  /** Whether a visit was overdue at the last look: this head takes ranges itself meanwhile. */
  private volatile boolean isHeldUp;

  /** Those that are to be sent with the next submit of a batch. */
  private final Queue<Waiting> started = new ConcurrentLinkedQueue<>();

  private final Runnable asking = this::askStarted;
  private final Future<?> looks;

  /**
   * @param known sessions that have sent commands over an earlier connection; gets those of this
   *     one
   */
  ForwardedCommands(LinkSession link, Set<NexusSession> known, Env env) {
    this.link = link;
    this.known = known;
    this.env = env;
    this.looks = env.repeat("look after commands at the other head", LOOK, this::look);
  }

  private void look() {
    long now = env.ticker().read();
    isHeldUp = waiting.values().stream().anyMatch(one -> one.isOverdueVisit(now));
    waiting.values().forEach(Waiting::look);
  }

  /** See {@link io.mirrorctl.scsi.MasterPath#execute}. */
  @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException {
    places.acquireUninterruptibly();
    try {
      var over = new CountDownLatch(1);
      var one = new Waiting(forwarded, introduced(forwarded.session()), _ -> over.countDown());
      one.ask();
      Uninterruptibles.awaitUninterruptibly(over);
      return one.outcome();
    } finally {
      places.release();
    }
  }

  /** See {@link io.mirrorctl.scsi.MasterPath#start}. */
  boolean start(Batch batch, ForwardedCommand forwarded) {
    boolean takesVisits = knowsVisits && !isHeldUp;
    if ((forwarded.isVisit() && !takesVisits)
        || places.hasQueuedThreads()
        || !places.tryAcquire()) {
      return false;
    }
    long session;
    try {
      session = introduced(forwarded.session());
    } catch (DeviceException e) {
      places.release();
      return false;
    }
    started.add(new Waiting(forwarded, session, this::tell));
    batch.onSubmit(asking);
    return true;
  }

  private void askStarted() {
    Burst.of(() -> {
      for (Waiting one = started.poll(); one != null; one = started.poll()) {
        try {
          one.ask();
        } catch (DeviceException | OutOfMemoryError e) {
          places.release();
          one.forwarded.ended(null); // a thread retries and reports the outcome
        }
      }
    });
  }

  /** A command that was started has ended. */
  private void tell(Waiting one) {
    if (one.mustWait()) {
      env.ioWhenPossible(() -> tellOutcome(one));
    } else {
      tellOutcome(one);
    }
  }

  private void tellOutcome(Waiting one) {
    try {
      ScsiResult of = one.outcome();
      places.release();
      one.forwarded.ended(of);
    } catch (DeviceException e) {
      places.release();
      one.forwarded.failed(e);
    }
  }

  private static DeviceException notAsked(LinkAnswer why) {
    return new DeviceException(
        IoFailure.BUSY, "cannot forward the request to the master now: " + why);
  }

  // ---- sessions

  /** The number of a session, which the other head gets to know before its first command. */
  private long introduced(NexusSession session) throws DeviceException {
    Long number = told.get(session);
    return number != null ? number : introduce(session);
  }

  private synchronized long introduce(NexusSession session) throws DeviceException {
    Long other = told.get(session);
    if (other != null) {
      return other;
    }
    long number = last.incrementAndGet();
    for (ByteBuffer part : GuestSession.encode(session, known.contains(session))) {
      send(ProxyWord.SESSION, number, part);
    }
    told.put(session, number);
    known.add(session);
    return number;
  }

  /** A session is over; its commands have ended. */
  void ended(NexusSession session) {
    Long number = told.remove(session);
    if (number != null) {
      LinkAnswer _ = link.send(number, ProxyWord.SESSION_OVER::begin);
    }
  }

  private void send(ProxyWord word, long id, ByteBuffer content) throws DeviceException {
    LinkAnswer sent = link.send(id, message -> word.begin(message).put(content));
    if (sent != LinkAnswer.SUCCESS) {
      throw notAsked(sent);
    }
  }

  // ---- what comes

  /** The other head reports how a command has ended. */
  void ended(long id, ByteBuffer message) throws ProtocolViolation {
    Waiting one = waiting.get(id);
    if (one == null) {
      throw new ProtocolViolation("received a completion for a command that was not sent");
    }
    one.take(GuestResult.read(message), LinkSession.dataBehind(message));
    one.end();
  }

  /** The link is down. */
  void lost() {
    looks.cancel(false);
    waiting.values().forEach(Waiting::end);
  }

  /** A command that the other head has, or is about to get. */
  private final class Waiting {
    private final long id = last.incrementAndGet();
    private final long since = env.ticker().read();
    private final ForwardedCommand forwarded;
    private final long session;
    private final Consumer<Waiting> whenOver;
    private volatile @Nullable GuestResult result;

    /** For what the command returns; null if it has data for the other head. */
    private @Nullable ByteBuffer room;

    private @Nullable Loan loan;

    /** Until when the other head may begin it, by this one's ticker. */
    private volatile long until;

    /**
     * @param session its number
     * @param whenOver called once when the command has ended or the link is down, unless the
     *     command was not sent; {@link #outcome} follows
     */
    Waiting(ForwardedCommand forwarded, long session, Consumer<Waiting> whenOver) {
      this.forwarded = forwarded;
      this.session = session;
      this.whenOver = whenOver;
    }

    /** Sends it; if that fails, nothing has happened. Does not wait. */
    void ask() throws DeviceException {
      ByteBuffer data = forwarded.data();
      if (data == null) {
        room = AlignedBuffers.shared().acquire(forwarded.gives() > 0 ? forwarded.gives() : LITTLE);
      }
      ByteBuffer memory = data == null ? room : data;
      boolean isLoaded = link.takesLoaded(memory.remaining());
      boolean begun = false;
      try {
        if (!isLoaded) {
          loan = link.lend(memory, data == null ? Access.WRITE : Access.READ);
          if (loan == null) {
            throw notAsked(LinkAnswer.BUSY);
          }
        }
        waiting.put(id, this);
        begun = true;
        Place place = loan == null ? new Place(-1, 0, 0, memory.remaining()) : loan.place();
        Consumer<ByteBuffer> command = message -> write(ProxyWord.EXECUTE.begin(message), place);
        LinkAnswer sent =
            isLoaded && data != null
                ? link.sendLoaded(id, command, data, () -> {})
                : link.send(id, command);
        if (sent != LinkAnswer.SUCCESS) {
          throw notAsked(sent);
        }
      } catch (DeviceException | RuntimeException | Error e) {
        boolean hasEnded = begun && waiting.remove(id) == null; // with the link
        if (!hasEnded) {
          giveBack(false);
          throw e;
        }
      }
    }

    private void write(ByteBuffer command, Place memory) {
      command.putLong(session);
      ProxyWord.put(command, forwarded.unit());
      byte[] cdb = forwarded.cdb();
      command.putInt(cdb.length).put(Arrays.copyOf(cdb, ReceivedCommands.LONGEST_CDB));
      command.putInt(room == null ? ReceivedCommands.SENDS : ReceivedCommands.RECEIVES);
      memory.write(command);
      putCounts(command);
      command.putInt(forwarded.isVisit() ? 1 : 0).putLong(forwarded.version());
    }

    private void giveBack(boolean keepsRoom) {
      if (loan != null) {
        loan.end();
      }
      if (room != null && !keepsRoom) {
        AlignedBuffers.shared().release(room);
      }
    }

    /**
     * Says for how long the initiator counts on it, and for how long it may wait, from a ping on
     * that both heads know.
     */
    private void putCounts(ByteBuffer message) {
      long ping = link.heard(); // before the rest: it is to be the older one
      long counts = Math.min(forwarded.countsFor(), LONGEST);
      message.putLong(ping).putLong(counts).putLong(forwarded.mayWaitFor());
      until = env.ticker().read() + counts + counts / DRIFT;
    }

    boolean isOverdueVisit(long now) {
      return forwarded.isVisit() && now - since > OVERDUE;
    }

    /** Reports to the other head what has become of the command's initiator. */
    void look() {
      if (forwarded.isAborted()) {
        LinkAnswer _ = link.send(id, ProxyWord.ABORT::begin);
      } else if (forwarded.modifies() && forwarded.countsFor() > 0) {
        LinkAnswer _ = link.send(id, message -> putCounts(ProxyWord.COUNTS.begin(message)));
      }
    }

    /**
     * It has ended.
     *
     * @param returned what came with that
     */
    void take(GuestResult end, ByteBuffer returned) throws ProtocolViolation {
      if (returned.hasRemaining()) {
        if (room == null || returned.remaining() != end.length() || end.length() > room.limit()) {
          throw new ProtocolViolation(
              "%d bytes that a command returns".formatted(returned.remaining()));
        }
        room.put(0, returned, returned.position(), returned.remaining());
      }
      result = end;
    }

    /** The other head has reported the command's end, or no longer can. */
    void end() {
      if (waiting.remove(id) != null) {
        whenOver.accept(this);
      }
    }

    /** Whether {@link #outcome} has to wait. */
    boolean mustWait() {
      return result == null && forwarded.modifies();
    }

    /** What came of it; null if its initiator has to show anew that it counts on it. */
    @Nullable ScsiResult outcome() throws DeviceException {
      GuestResult end = result;
      boolean isFailedVisit = end != null && forwarded.isVisit() && hasFailed(end);
      ScsiResult of =
          end == null || end.status() == null || isFailedVisit ? null : end.toScsi(room);
      giveBack(of != null && of.pooled());
      if (end == null) {
        throw lostAtLast();
      }
      forwarded.heard(end.blocks());
      return of;
    }

    /** Goes by what has become of a visit; whether this head has to do it. */
    private boolean hasFailed(GuestResult end) {
      if (end.visit() == null) {
        knowsVisits = false;
      } else if (end.visit() == Visit.LAST) {
        forwarded.takeNext();
      }
      return end.status() != ScsiStatus.GOOD;
    }

    /** Returns when the other head cannot begin it any more. */
    private DeviceException lostAtLast() {
      if (!forwarded.modifies()) {
        return notAsked(LinkAnswer.DISCONNECTED);
      }
      for (long left = until - env.ticker().read(); left > 0; left = until - env.ticker().read()) {
        var past = new CountDownLatch(1);
        Future<?> _ = env.timer().schedule(past::countDown, left, TimeUnit.NANOSECONDS);
        Uninterruptibles.awaitUninterruptibly(past);
      }
      return new LostException("the interlink went down before the master had answered");
    }
  }
}
