package io.mirrorctl.net;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.Submissions;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.channels.CancelledKeyException;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.ClosedSelectorException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * Reads for connections that have one request at a time each, while many of them are busy: what
 * lies ready on all of them begins together, by one {@link Batch}. Nothing is waited for here: a
 * connection that needs that reads on by threads of its own.
 *
 * <p>One thread reads. If a disk holds it while it submits, {@link #look} brings another; so
 * requests to different devices never begin together.
 *
 * <p>Threading: safe from any thread.
 */
public final class SharedReader
    implements ConnectionThreads.Duty<Batch>, ConnectionWatch.Watched, Closeable {
  private static final System.Logger LOG = System.getLogger(SharedReader.class.getName());

  private static final int PROCESSORS = Runtime.getRuntime().availableProcessors();

  /** As few busy connections for each processor are served faster by threads of their own. */
  private static final int FEW = 2;

  /**
   * Handing requests to a disk takes microseconds, unless that holds the caller. But on a busy host
   * the caller may also wait for a processor, for some milliseconds.
   */
  private static final long HELD_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /** So long requests wait while it waits for ends. */
  private static final long SOON_NANOS = TimeUnit.MICROSECONDS.toNanos(200);

  /** How often other threads deliver the completions of a thread that a disk blocks. */
  private static final long HELP_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  /** So long another thread reads on before requests are submitted. */
  private static final long CAUTION_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** A connection that this reader reads for. */
  interface Guest {
    /** Begins the request that lies ready, if any; false if a thread of its own has to read on. */
    boolean beginNext(Batch batch);

    /** Reads on by a thread of its own. Must not block. */
    void readAlone();
  }

  private enum State {
    /** The guest reads. */
    AWAY,
    /** Nobody reads until something arrives. */
    WAITING,
    /** A thread of this reader does. */
    READING,
    /** The same, and the guest is to read on. */
    RECALLED
  }

  private final Selector selector;
  private final ConnectionWatch watch;
  private final Ticker ticker;
  private final ConnectionThreads<Batch> pool;
  private final int many;
  private final SpareBatch batches = new SpareBatch();

  /**
   * A batch whose completions a thread of this reader has to deliver: the next thread that reads,
   * or else the thread that left the batch here.
   */
  private final AtomicReference<@Nullable Batch> unended = new AtomicReference<>();

  /** Those whose peers' end may have arrived. */
  private final Queue<Registration> asked = new ConcurrentLinkedQueue<>();

  /**
   * Where something has arrived. All of them are read before others are looked for, so that each
   * has its turn. Used by the thread that reads.
   */
  private final List<Registration> ready = new ArrayList<>();

  /** Whose requests begin together now; null before the first. Used by the thread that reads. */
  private @Nullable BlockDevice reading;

  /** When threads that disks hold were last helped; used by the watch. */
  private long helped;

  /** When a disk held the thread that submitted, by the ticker; it is likely to do so again. */
  private volatile long heldAt;

  private final AtomicBoolean closed = new AtomicBoolean();

  private final AtomicInteger guests = new AtomicInteger();
  private final Crowd busy = new Crowd();

  /**
   * @param connections that there are at most
   * @param many busy ones from which on it reads for them
   */
  public SharedReader(Env env, ConnectionWatch watch, int connections, int many)
      throws IOException {
    this.watch = watch;
    this.ticker = env.ticker();
    this.heldAt = ticker.read() - CAUTION_NANOS;
    this.many = many;
    this.selector = Selector.open();
    // each thread that is held has the request of another connection
    this.pool =
        new ConnectionThreads<>(
            this, "shared reader", env.io(), connections + 1, new Quota(connections));
    watch.add(this);
  }

  /** So many busy connections that this host serves them better together. */
  public static int usuallyMany() {
    return 1 + FEW * PROCESSORS;
  }

  /** Connections that it reads for at the moment. */
  public int guests() {
    return guests.get();
  }

  /** Works as the first thread, until this is closed. */
  public void run() {
    pool.lead();
  }

  /** The part of this reader for connections to one device. */
  public Group of(BlockDevice device) {
    return new Group(device);
  }

  /** Connections whose requests may begin together. */
  public final class Group {
    private final BlockDevice device;

    private Group(BlockDevice device) {
      this.device = device;
    }

    /** A place for a connection, which reads itself at first. */
    Registration register(Guest guest, Line line) {
      return new Registration(guest, line, device);
    }
  }

  /** What this reader knows of a connection. */
  final class Registration {
    private final Guest guest;
    private final Line line;
    private final BlockDevice device;
    private final AtomicReference<State> state = new AtomicReference<>(State.AWAY);

    /** Written by the guest's thread that reads. */
    private volatile @Nullable SelectionKey key;

    /** Of the {@link Crowd}; used by the thread that reads. */
    private int counted;

    private Registration(Guest guest, Line line, BlockDevice device) {
      this.guest = guest;
      this.line = line;
      this.device = device;
    }

    /** Records the guest's request; returns whether so many are busy that this reader is better. */
    boolean isOneOfMany() {
      counted = busy.count(counted);
      return busy.size() >= many && !closed.get();
    }

    /** Whether so few have had requests that each can keep a processor busy, and its client one. */
    boolean isOneOfFew() {
      return 2 * busy.size() <= PROCESSORS;
    }

    /** Has this reader read from now on, until {@link Guest#readAlone}. */
    void take() {
      guests.incrementAndGet();
      state.set(State.WAITING);
      try {
        SelectionKey known = key;
        if (known == null) {
          key = line.register(selector, this);
        } else {
          known.interestOps(SelectionKey.OP_READ);
        }
        selector.wakeup();
      } catch (ClosedChannelException | CancelledKeyException | ClosedSelectorException e) {
        recall();
      }
      if (closed.get() || !line.isOpen()) { // the closing thread may have checked earlier
        recall();
      }
    }

    /** Has the guest read on, if it does not. */
    void recall() {
      State before =
          state.getAndUpdate(now ->
              switch (now) {
                case AWAY, WAITING -> State.AWAY;
                case READING, RECALLED -> State.RECALLED;
              });
      if (before == State.WAITING) {
        leave();
      }
    }

    /** Has the thread that reads look at the connection, whether or not anything has arrived. */
    void ask() {
      asked.add(this);
      selector.wakeup();
    }

    /** Reads, if that can join what is read already; else its turn is later. */
    private boolean read(Batch batch) {
      if (reading != null && !(reading.equals(device) && batch.hasRoom())) {
        return false;
      }
      if (!state.compareAndSet(State.WAITING, State.READING)) {
        listen(0);
        if (state.get() == State.WAITING) { // since a moment ago
          listen(SelectionKey.OP_READ);
        }
        return true;
      }
      reading = device;
      boolean stays = false;
      try {
        counted = busy.count(counted);
        stays = guest.beginNext(batch) && busy.size() >= many / 2;
      } catch (RuntimeException | Error e) { // the others still need to be read
        LOG.log(Level.ERROR, "a request to " + guest, e);
      }
      if (!stays || !state.compareAndSet(State.READING, State.WAITING)) {
        listen(0);
        state.set(State.AWAY);
        leave();
      }
      return true;
    }

    private void leave() {
      guests.decrementAndGet();
      guest.readAlone();
    }

    private void listen(int operations) {
      SelectionKey known = key;
      try {
        if (known != null) { // else the next event is in time
          known.interestOps(operations);
        }
      } catch (CancelledKeyException e) {
        // it is closed
      }
    }
  }

  /** While ends are awaited, it looks for both in turns. */
  @Override
  public @Nullable Batch next() {
    Batch left = unended.getAndSet(null);
    boolean ends = left != null;
    Batch batch = ends ? left : batches.take();
    reading = null;
    try {
      while (reading == null && !closed.get()) {
        if (ready.isEmpty()) {
          lookForRequests(!ends);
        }
        ready.removeIf(registration -> registration.read(batch));
        ends = ends && (reading != null || batch.submitAndTellSome(SOON_NANOS));
      }
    } catch (IOException | RuntimeException | Error e) {
      LOG.log(
          Level.ERROR, "the shared reader failed; each connection will now use its own thread", e);
      close();
    }
    if (reading != null) {
      return batch;
    }
    if (ends) {
      tellAll(batch);
    }
    return null;
  }

  private void lookForRequests(boolean mayWait) throws IOException {
    if (mayWait) {
      selector.select(key -> ready.add((Registration) key.attachment()));
    } else {
      selector.selectNow(key -> ready.add((Registration) key.attachment()));
    }
    for (Registration registration = asked.poll();
        registration != null;
        registration = asked.poll()) {
      ready.add(registration);
    }
  }

  @Override
  public boolean expectMore(Batch batch) {
    watch.attention(); // the thread is back soon, unless a disk holds it
    return ticker.read() - heldAt < CAUTION_NANOS;
  }

  @Override
  public void execute(Batch batch) {
    long began = ticker.read();
    pool.apart(() -> submit(batch));
    long now = ticker.read();
    if (now - began > HELD_NANOS) {
      heldAt = now;
    }
  }

  private void submit(Batch batch) {
    if (!batch.submitAndTellSome(SOON_NANOS)) {
      batches.give(batch);
      return;
    }
    Batch other = unended.getAndSet(batch);
    if (other != null) {
      tellAll(other);
    }
  }

  @Override
  public void relieved() {
    Batch left = unended.getAndSet(null);
    if (left != null) {
      tellAll(left);
    }
  }

  /** For a thread that has nothing else to do. */
  private void tellAll(Batch batch) {
    boolean more = true;
    while (more) {
      more = batch.submitAndTellSome(SOON_NANOS);
    }
    batches.give(batch);
  }

  @Override
  public void look(long now) {
    busy.look(now);
    pool.callIfStuck();
    if (now - helped >= HELP_NANOS) {
      helped = now;
      Submissions.helpHeldOfProcess();
    }
  }

  /** Has every guest read on by itself. */
  @Override
  public void close() {
    if (closed.getAndSet(true)) {
      return;
    }
    watch.remove(this);
    for (SelectionKey key : selector.keys()) {
      ((Registration) key.attachment()).recall();
    }
    pool.dismiss(false);
    selector.wakeup();
  }

  @Override
  public void over() {
    close(); // nobody reads for its guests any more, whatever has ended the thread
    try {
      selector.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "a selector", e);
    }
  }

  /**
   * Counts the connections that are busy at a time.
   *
   * <p>Threading: any thread, except for {@link #look}.
   */
  private static final class Crowd {
    /** Connections that had a request in such a time are busy together. */
    private static final long SPELL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

    private final AtomicInteger spell = new AtomicInteger(1);
    private final AtomicInteger busy = new AtomicInteger();
    private volatile int size;
    private long began;

    /**
     * A connection has had a request.
     *
     * @param before what this returned for its last one; at first 0
     */
    int count(int before) {
      int now = spell.get();
      if (now != before) {
        busy.incrementAndGet();
      }
      return now;
    }

    /** How many were busy a moment ago. */
    int size() {
      return size;
    }

    /** Asked by one thread, at regular times: nanoseconds by the ticker. */
    void look(long now) {
      if (now - began >= SPELL_NANOS) {
        began = now;
        size = busy.getAndSet(0);
        spell.incrementAndGet();
      }
    }
  }
}
