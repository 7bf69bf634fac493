package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.state.LunRecord.Change;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;

/**
 * One head's copy of a unit's record, with the commands that are judged by it. Its {@link LunGate}
 * keeps it up to date.
 *
 * <p>Threading: any thread reads it. One at a time drains, changes and opens it.
 */
public final class RecordCopy {
  private enum Phase {
    /** The record is not known, and no command comes in. */
    WAITING,
    /** No head knows the record. Commands come in, and all that need the medium are refused. */
    LOST,
    KNOWN
  }

  private final LunStore store;
  private final Env env;
  private final CommandGate commands;
  private final Turns changes;
  private final List<BiConsumer<LunRecord, LunRecord>> listeners = new CopyOnWriteArrayList<>();

  /** Guards the record's replacement and {@link #isNewest}; held across the store's I/O. */
  private final ReentrantLock keeping = new ReentrantLock(true);

  /** Whether no other head can have changed the record. */
  private boolean isNewest;

  private volatile LunRecord record;
  private volatile Phase phase = Phase.WAITING;
  private volatile boolean over;

  /**
   * @param identity of the unit, for as long as its record is not known
   */
  public RecordCopy(LunStore store, long identity, Env env) {
    this.store = store;
    this.env = env;
    this.record = LunRecord.first(identity);
    this.commands = new CommandGate(env);
    this.changes = new Turns(env);
  }

  public LunRecord record() {
    return record;
  }

  public boolean isKnown() {
    return phase == Phase.KNOWN;
  }

  public boolean isLost() {
    return phase == Phase.LOST;
  }

  /** Whether this head serves the unit no more. */
  public boolean isOver() {
    return over;
  }

  /** The turns of this head's changes; taken before anything of the gate. */
  public Turns changes() {
    return changes;
  }

  LunStore store() {
    return store;
  }

  Env env() {
    return env;
  }

  CommandGate commands() {
    return commands;
  }

  void listen(BiConsumer<LunRecord, LunRecord> listener) {
    listeners.add(listener);
  }

  /** Returns with no command inside, however long that takes; none comes in until it is opened. */
  public void drain() {
    boolean interrupted = false;
    while (true) {
      try {
        if (commands.close()) {
          break;
        }
        commands.rest();
      } catch (InterruptedException e) {
        interrupted = true; // kept for later
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Wakes the commands that wait. */
  public void open() {
    commands.open();
  }

  /** Opens it with the newest record; listeners do not hear of that. */
  public void serve(LunRecord newest) {
    keeping.lock();
    try {
      record = newest;
      isNewest = true;
    } finally {
      keeping.unlock();
    }
    phase = Phase.KNOWN;
    open();
  }

  /** Opens it without a record. */
  public void lose() {
    phase = Phase.LOST;
    open();
  }

  /** While it is drained: it is as a new one. Listeners hear of that if it had a record. */
  public void forget() {
    boolean known = isKnown();
    phase = Phase.WAITING;
    if (known) {
      publish(LunRecord.first(record.identity()));
    }
  }

  /** Another head may change the record from now on, so this one does not {@link #restore} it. */
  public void outdate() {
    keeping.lock();
    try {
      isNewest = false;
    } finally {
      keeping.unlock();
    }
  }

  /** This head serves the unit no more. */
  public void end() {
    over = true;
  }

  /** Goes on with another version, of which the listeners hear. */
  public void publish(LunRecord next) {
    LunRecord old = record;
    record = next;
    listeners.forEach(listener -> listener.accept(old, next));
  }

  /** Makes the next version, unless the transition changes nothing; returns the record. */
  LunRecord change(Change why, LunState.Transition to) throws Refusal, IOException {
    keeping.lock();
    try {
      LunRecord next = record.changed(why, to);
      if (!next.equals(record)) {
        store.replace(record, next);
        publish(next);
      }
      return next;
    } finally {
      keeping.unlock();
    }
  }

  /** Frees what a session held, in this copy alone. */
  void free(Change why, NexusSession session) {
    keeping.lock();
    try {
      LunRecord left = record.without(session);
      if (!left.equals(record)) {
        publish(left.next(why));
      }
    } finally {
      keeping.unlock();
    }
  }

  /** See {@link LunState#goOnWith}. */
  void goOnWith(LunRecord newer) throws IOException {
    keeping.lock();
    try {
      store.save(newer);
      publish(newer.started());
    } finally {
      keeping.unlock();
    }
  }

  /** Writes the record again if the store has lost it and this copy is the newest; else false. */
  public boolean restore() throws IOException {
    keeping.lock();
    try {
      return isNewest && store.restore(record);
    } finally {
      keeping.unlock();
    }
  }
}
