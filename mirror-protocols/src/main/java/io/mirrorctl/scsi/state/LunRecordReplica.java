package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord.Change;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;

/**
 * One head's copy of a LUN record. This class also decides when commands that depend on the record
 * may start. The head's {@link LunAdmissionGate} keeps the copy up to date.
 *
 * <p>Threading: any thread may read the copy. Only one thread at a time may block commands, change
 * the record and admit commands again.
 */
public final class LunRecordReplica {
  private enum Phase {
    /** The record is not known yet, and no command is admitted. */
    WAITING,
    /**
     * No head knows the record. The LUN still accepts commands, except those that need access to
     * the medium.
     */
    LOST,
    KNOWN
  }

  private final LunRecordStore store;
  private final Env env;
  private final CommandQuiesceGate commandGate;
  private final FairTimedMutex changeMutex;
  private final List<BiConsumer<LunRecord, LunRecord>> listeners = new CopyOnWriteArrayList<>();

  /**
   * The lock that guards {@link #isNewest} and the replacement of the record. This lock is held
   * while the store reads or writes the record.
   */
  private final ReentrantLock recordLock = new ReentrantLock(true);

  /**
   * Whether this copy is certain to be the newest version of the record, because no other head can
   * have changed the record.
   */
  private boolean isNewest;

  private volatile LunRecord record;
  private volatile Phase phase = Phase.WAITING;
  private volatile boolean stopped;

  /**
   * Creates a copy whose record is not known yet.
   *
   * @param identity the identity of the unit until its record is known
   */
  public LunRecordReplica(LunRecordStore store, long identity, Env env) {
    this.store = store;
    this.env = env;
    this.record = LunRecord.initial(identity);
    this.commandGate = new CommandQuiesceGate(env);
    this.changeMutex = new FairTimedMutex(env);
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

  /** Returns whether this head has stopped serving the unit. */
  public boolean isStopped() {
    return stopped;
  }

  /**
   * Returns the lock that serializes this head's changes of the record. This lock is acquired
   * before any lock of the {@link LunAdmissionGate}.
   */
  public FairTimedMutex changeMutex() {
    return changeMutex;
  }

  LunRecordStore store() {
    return store;
  }

  Env env() {
    return env;
  }

  CommandQuiesceGate commandGate() {
    return commandGate;
  }

  void addListener(BiConsumer<LunRecord, LunRecord> listener) {
    listeners.add(listener);
  }

  /**
   * Waits, without a timeout, until no command is running. New commands are blocked until this
   * replica is opened again.
   */
  public void drain() {
    boolean interrupted = false;
    while (true) {
      try {
        if (commandGate.close()) {
          break;
        }
        commandGate.pauseBeforeRetry();
      } catch (InterruptedException e) {
        interrupted = true; // The interrupt status is restored afterwards.
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Admits commands again and wakes the waiting commands. */
  public void open() {
    commandGate.open();
  }

  /** Installs the newest record and admits commands, without notifying the listeners. */
  public void serve(LunRecord newest) {
    recordLock.lock();
    try {
      record = newest;
      isNewest = true;
    } finally {
      recordLock.unlock();
    }
    phase = Phase.KNOWN;
    open();
  }

  /** Marks the LUN record as lost, and starts admitting commands. */
  public void markLost() {
    phase = Phase.LOST;
    open();
  }

  /**
   * Resets the copy to its initial state, and notifies the listeners if the record was known. The
   * caller must have called {@link #drain}.
   */
  public void reset() {
    boolean known = isKnown();
    phase = Phase.WAITING;
    if (known) {
      publish(LunRecord.initial(record.identity()));
    }
  }

  /**
   * Marks this copy as possibly stale, because another head may change the record from now on.
   * After this call, {@link #restore} no longer writes this copy to the store.
   */
  public void markPossiblyStale() {
    recordLock.lock();
    try {
      isNewest = false;
    } finally {
      recordLock.unlock();
    }
  }

  /** Records that this head has stopped serving the unit. */
  public void markStopped() {
    stopped = true;
  }

  /** Switches to another version of the record and notifies the listeners. */
  public void publish(LunRecord next) {
    LunRecord old = record;
    record = next;
    listeners.forEach(listener -> listener.accept(old, next));
  }

  /**
   * Stores and publishes the next version, unless the transition changes nothing. Returns the
   * resulting record.
   */
  LunRecord change(Change reason, LunRecordAccessor.Transition transition)
      throws ScsiStatusException, IOException {
    recordLock.lock();
    try {
      LunRecord next = record.apply(reason, transition);
      if (!next.equals(record)) {
        store.replace(record, next);
        publish(next);
      }
      return next;
    } finally {
      recordLock.unlock();
    }
  }

  /**
   * Releases a session's {@link VolatileLunState} in this head's copy only, without writing to the
   * store.
   */
  void releaseSession(Change reason, NexusSession session) {
    recordLock.lock();
    try {
      LunRecord remaining = record.without(session);
      if (!remaining.equals(record)) {
        publish(remaining.nextVersion(reason));
      }
    } finally {
      recordLock.unlock();
    }
  }

  /**
   * Adopts a newer record that was found on the array's disks; see {@link
   * LunRecordAccessor#adoptNewer}.
   */
  void adoptNewer(LunRecord newer) throws IOException {
    recordLock.lock();
    try {
      store.save(newer);
      publish(newer.afterRestart());
    } finally {
      recordLock.unlock();
    }
  }

  /**
   * Restores a lost LUN record by writing this copy to the store, provided that this copy is the
   * newest. Returns false if nothing was written.
   */
  public boolean restore() throws IOException {
    recordLock.lock();
    try {
      return isNewest && store.restore(record);
    } finally {
      recordLock.unlock();
    }
  }
}
