package io.mirrorctl.scsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.LunRecord.Cause;
import io.mirrorctl.scsi.LunRecord.Change;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;
import org.jspecify.annotations.Nullable;

/** The state of a unit that has one head. */
public final class LocalLunState implements LunState, Closeable {
  private static final System.Logger LOG = System.getLogger(LocalLunState.class.getName());

  /** After this long an initiator gets BUSY, before it gives up on the command. */
  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(25);

  private final LunStore store;
  private final Env env;
  private final List<BiConsumer<LunRecord, LunRecord>> listeners = new CopyOnWriteArrayList<>();

  private final CommandGate gate;

  /** One change at a time. Comes before {@link #replacing}. */
  private final ReentrantLock turn = new ReentrantLock(true);

  /** Guards the record's replacement; held across the store's I/O. */
  private final ReentrantLock replacing = new ReentrantLock();

  private volatile LunRecord record;

  /** Ends while nobody is inside. */
  private volatile boolean lost;

  /** Whether another head may keep the record. */
  private boolean closed;

  private LocalLunState(LunStore store, LunRecord record, boolean lost, Env env) {
    this.store = store;
    this.record = record;
    this.lost = lost;
    this.env = env;
    this.gate = new CommandGate(env);
  }

  /**
   * Goes on with the record of a store, without what ended with the last head, or refuses the unit
   * if that {@linkplain #isLost is lost}.
   *
   * @param identity of a unit without a record
   * @throws IOException if the store has a record that cannot be used, or takes none
   */
  public static LocalLunState open(LunStore store, long identity, Env env) throws IOException {
    Optional<LunRecord> known = store.load();
    if (known.isPresent()) {
      return new LocalLunState(store, known.get().started(), false, env);
    }
    LunRecord first = LunRecord.first(identity);
    boolean lost = store.canLose();
    if (!lost) {
      store.save(first);
    }
    return new LocalLunState(store, first, lost, env);
  }

  /** Keeps the record again if the store has lost it meanwhile; false if it has not. */
  public boolean restore() throws IOException {
    replacing.lock();
    try {
      if (closed || lost || store.load().isPresent()) {
        return false;
      }
      store.save(record);
      return true;
    } finally {
      replacing.unlock();
    }
  }

  /**
   * Goes on with a record that was found beside the array and is newer. Nobody has read or written
   * by the old one, as the array was not there.
   */
  public void goOnWith(LunRecord newer) throws IOException {
    replacing.lock();
    try {
      store.save(newer);
      publish(record, newer.started());
    } finally {
      replacing.unlock();
    }
  }

  @Override
  public LunRecord record() {
    return record;
  }

  @Override
  public boolean isServed() {
    return !lost;
  }

  @Override
  public boolean isLost() {
    return lost;
  }

  @Override
  public void renew() throws IOException {
    try {
      LunRecord _ = alone(this::findOrMake);
    } catch (Refusal e) {
      throw new IOException("its commands have not ended", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  private LunRecord findOrMake() throws IOException {
    replacing.lock();
    try {
      if (lost) {
        Optional<LunRecord> found = store.load(); // somebody may have brought it back
        if (found.isPresent()) {
          record = found.get().started();
        } else {
          store.save(record);
        }
        lost = false;
      }
      return record;
    } finally {
      replacing.unlock();
    }
  }

  @Override
  public int mostBytes() {
    return store.mostBytes();
  }

  @Override
  public @Nullable LunRecord tryEnter() {
    return gate.tryEnter() ? record : null;
  }

  @Override
  public void leave() {
    gate.leave();
  }

  @Override
  public LunRecord enter() throws Refusal, InterruptedException {
    if (!gate.tryEnter() && !gate.enter(env.ticker().read() + PATIENCE)) {
      throw new Refusal(ScsiStatus.BUSY);
    }
    return record;
  }

  @Override
  public LunRecord change(Change why, Transition to) throws Refusal, InterruptedException {
    LunRecord seen = record;
    if (seen.changed(why, to).equals(seen)) {
      return seen; // a command that may change nothing blocks no others
    }
    if (lost) {
      throw new Refusal(ScsiStatus.BUSY, LOST);
    }
    return alone(() -> replace(why, to));
  }

  private interface Task<E extends Exception> {
    LunRecord run() throws Refusal, E;
  }

  /** Runs a task while nobody is inside. */
  private <E extends Exception> LunRecord alone(Task<E> task)
      throws Refusal, InterruptedException, E {
    long deadline = env.ticker().read() + PATIENCE;
    if (!turn.tryLock(PATIENCE, TimeUnit.NANOSECONDS)) {
      throw new Refusal(ScsiStatus.BUSY);
    }
    try {
      close(deadline);
      try {
        return task.run();
      } finally {
        gate.open();
      }
    } finally {
      turn.unlock();
    }
  }

  private void close(long deadline) throws Refusal, InterruptedException {
    while (!gate.close()) {
      if (env.ticker().read() - deadline >= 0) {
        throw new Refusal(ScsiStatus.BUSY);
      }
      gate.rest();
    }
  }

  private LunRecord replace(Change why, Transition to) throws Refusal {
    replacing.lock();
    try {
      LunRecord old = record;
      LunRecord next = old.changed(why, to);
      if (next.equals(old)) {
        return old;
      }
      if (!lasting(next).equals(lasting(old))) {
        save(next, old);
      }
      publish(old, next);
      return next;
    } catch (IOException e) {
      LOG.log(
          Level.ERROR, "a change of a LUN was refused, as it cannot be kept: {0}", e.toString());
      throw new CheckCondition(Sense.INTERNAL_FAILURE);
    } finally {
      replacing.unlock();
    }
  }

  /** If it fails, the new record may be in the store all the same: the old one replaces it. */
  private void save(LunRecord next, LunRecord old) throws IOException {
    try {
      store.save(next);
    } catch (IOException e) {
      boolean interrupted = Thread.interrupted(); // else nothing can be saved
      try {
        store.save(old);
      } catch (IOException again) {
        e.addSuppressed(again);
      } finally {
        if (interrupted) {
          Thread.currentThread().interrupt();
        }
      }
      throw e;
    }
  }

  /** What a restart must not lose. */
  private static LunRecord lasting(LunRecord record) {
    return new LunRecord(
        0,
        record.identity(),
        record.savedModes(),
        record.savedModes(),
        record.sanitizing(),
        record.reservations(),
        SessionHolds.NONE,
        record.roles().ledBy(Optional.empty()),
        new Change(Cause.START, Optional.empty()));
  }

  /** In {@link #replacing}. */
  private void publish(LunRecord old, LunRecord next) {
    record = next;
    listeners.forEach(listener -> listener.accept(old, next));
  }

  /** Only frees, so commands inside may stay: no need to wait, nor to store the change. */
  @Override
  public CompletableFuture<Void> ended(NexusSession session) {
    replacing.lock();
    try {
      LunRecord old = record;
      SessionHolds left = old.holds().without(session);
      if (!left.equals(old.holds())) {
        publish(old, old.with(left).next(new Change(Cause.HOLD, Optional.of(session))));
      }
    } finally {
      replacing.unlock();
    }
    return CompletableFuture.completedFuture(null);
  }

  /** Another head may have the unit from now on: this one writes no lost record again. */
  @Override
  public void close() {
    replacing.lock();
    try {
      closed = true;
    } finally {
      replacing.unlock();
    }
  }

  @Override
  public void listen(BiConsumer<LunRecord, LunRecord> listener) {
    listeners.add(listener);
  }
}
