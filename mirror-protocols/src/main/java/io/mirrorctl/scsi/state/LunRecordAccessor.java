package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;
import java.util.function.LongPredicate;
import org.jspecify.annotations.Nullable;

/**
 * The interface through which SCSI commands read and change a logical unit's {@link LunRecord}.
 * Once a command has been admitted (allowed to run), no node can change the record until the
 * command ends. The {@link LunAdmissionGate} coordinates with the other nodes that serve the unit
 * (its heads); a standalone node uses the {@link SingleHeadLunAdmissionGate}.
 *
 * <p>Threading: safe to call from any thread. While a command is admitted, it must not change the
 * record or wait for an initiator.
 */
public class LunRecordAccessor implements Closeable {
  /** The refusal reason for a logical unit whose LUN record is lost; see {@link #isLost}. */
  public static final String RECORD_LOST =
      "its record is lost, including the reservations of the initiators";

  private static final System.Logger LOG = System.getLogger(LunRecordAccessor.class.getName());

  /**
   * The maximum time that a command waits before its initiator receives BUSY. This timeout is
   * shorter than the initiator's own command timeout.
   */
  private static final long BUSY_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(25);

  /** The polling interval while waiting for a valid lease or for a takeover to complete. */
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private static final String HELD_ELSEWHERE =
      "another node has not released it, because a disk on that node is not responding or the"
          + " node's death is not confirmed";
  private static final String CHANGE_IN_PROGRESS = "another change to it is still in progress";
  private static final String NO_LONGER_SERVED = "this node no longer serves it";

  private final LunRecordReplica replica;
  private final CommandQuiesceGate commandGate;
  private final LunAdmissionGate gate;
  private final boolean singleHead;
  private final Env env;

  /** A pure function that computes the new record from the current one. */
  @FunctionalInterface
  public interface Transition {
    LunRecord apply(LunRecord record) throws ScsiStatusException;
  }

  /** Creates an accessor. The given admission gate must not have been started yet. */
  protected LunRecordAccessor(LunRecordReplica replica, LunAdmissionGate gate) {
    this.replica = replica;
    this.commandGate = replica.commandGate();
    this.gate = gate;
    this.singleHead = gate.isSingleHead();
    this.env = replica.env();
  }

  /**
   * Opens the state of a logical unit that only one head serves at a time.
   *
   * @param identity the identity to use if the unit has no record
   * @throws IOException if the store has a record that cannot be used, or cannot save a record
   */
  public static LunRecordAccessor open(LunRecordStore store, long identity, Env env)
      throws IOException {
    var replica = new LunRecordReplica(store, identity, env);
    return open(replica, new SingleHeadLunAdmissionGate(replica));
  }

  /**
   * Opens the state of a logical unit, so that this head starts serving the unit. The first head to
   * serve the unit loads the stored LUN record and discards any leftover non-persistent state. See
   * {@link LunAdmissionGate#start}.
   */
  public static LunRecordAccessor open(LunRecordReplica replica, LunAdmissionGate gate)
      throws IOException {
    var state = new LunRecordAccessor(replica, gate);
    boolean open = false;
    try {
      gate.start(state::releaseDepartedHeads);
      open = true;
      return state;
    } finally {
      if (!open) {
        state.close();
      }
    }
  }

  /**
   * Returns a recent snapshot of the record. The snapshot might be out of date, so do not base any
   * decision on it.
   */
  public LunRecord record() {
    return replica.record();
  }

  /**
   * Returns whether this head admits commands. The result is also true while commands have to wait
   * for a change of the record to finish. The result does not indicate whether other heads serve
   * the unit.
   */
  public boolean isServed() {
    return replica.isKnown() && !replica.isStopped();
  }

  /**
   * Returns whether the LUN record, which includes the initiators' reservations, is lost. No
   * initiator can read or write while the record is lost.
   */
  public boolean isLost() {
    return replica.isLost();
  }

  /** Returns the maximum size of the record in its store, in bytes. */
  public int maxBytes() {
    return replica.store().maxBytes();
  }

  /**
   * Registers a listener that receives the old and the new record of each change. The listener runs
   * before any command is checked against the new record.
   */
  public void addListener(BiConsumer<LunRecord, LunRecord> listener) {
    replica.addListener(listener);
  }

  /**
   * Admits a command without waiting.
   *
   * @return the record that applies to the command until {@link #leave} is called, or null if the
   *     command must wait; to wait, call {@link #enter}
   */
  public @Nullable LunRecord tryEnter() {
    return commandGate.tryEnter() ? recordOrLeave() : null;
  }

  /**
   * Returns the LUN record for a command that has been admitted. If this head is not allowed to
   * serve the unit, this method cancels the command's admission and returns null. A unit with a
   * single head does not need this check, because its device already refuses commands once the unit
   * is closed.
   */
  private @Nullable LunRecord recordOrLeave() {
    if (!singleHead && (replica.isStopped() || !gate.hasLease())) {
      commandGate.leave();
      return null;
    }
    return replica.record();
  }

  /**
   * Waits until no change to the LUN record is in progress, and then allows a command to run.
   *
   * @throws ScsiStatusException BUSY if the wait takes too long
   */
  public LunRecord enter() throws ScsiStatusException, InterruptedException {
    LunRecord current = tryEnter();
    return current == null ? enter(env.ticker().read() + BUSY_TIMEOUT_NANOS) : current;
  }

  private LunRecord enter(long deadline) throws ScsiStatusException, InterruptedException {
    while (!replica.isStopped() && commandGate.enter(deadline)) {
      LunRecord current = recordOrLeave();
      if (current != null) {
        return current;
      }
      if (isPast(deadline)) {
        break;
      }
      env.sleep(POLL_INTERVAL);
    }
    throw busy(replica.isStopped() ? NO_LONGER_SERVED : "this node does not serve it now");
  }

  /**
   * Records that an admitted command has ended and will have no further effect. Any thread may call
   * this method.
   */
  public void leave() {
    commandGate.leave();
  }

  /**
   * Changes the LUN record. When this method returns, the new record is durable. In addition, every
   * command that any head started under an older version of the record has finished its device I/O.
   * The listeners for the change run before any later command is admitted, so that later commands
   * see the listeners' effects.
   *
   * @param transition computes the next version from the current record; nothing else runs during
   *     the computation. Except for a reset, a result that equals the current record causes no
   *     change
   * @return the current record
   * @throws ScsiStatusException if the transition throws this exception, or with BUSY if the device
   *     does not complete its commands; in both cases the record is unchanged. The exception may
   *     also come from {@link LunAdmissionGate#onChangeFailed}.
   */
  public LunRecord change(Change reason, Transition transition)
      throws ScsiStatusException, InterruptedException {
    long deadline = env.ticker().read() + BUSY_TIMEOUT_NANOS;
    LunRecord snapshot = enter();
    try {
      if (snapshot.apply(reason, transition).equals(snapshot)) {
        return snapshot; // A command that changes nothing must not block other commands.
      }
      // Check for a lost record while this command is still admitted. If the record were recovered
      // first, the snapshot above would be out of date.
      if (isLost()) {
        throw busy(RECORD_LOST);
      }
    } finally {
      leave();
    }
    if (!replica.changeMutex().acquire(deadline)) {
      throw busy(CHANGE_IN_PROGRESS);
    }
    try {
      return changeUnderLock(reason, transition, deadline);
    } catch (IOException e) {
      throw gate.onChangeFailed(e);
    } finally {
      replica.changeMutex().release();
    }
  }

  private LunRecord changeUnderLock(Change reason, Transition transition, long deadline)
      throws ScsiStatusException, InterruptedException, IOException {
    if (!gate.acquireChangeLock(deadline)) {
      throw busy(CHANGE_IN_PROGRESS);
    }
    String busyReason = HELD_ELSEWHERE;
    boolean exclusive = false;
    try {
      if (!isServed()) { // The unit stopped being served after this change began.
        throw busy(replica.isStopped() ? NO_LONGER_SERVED : RECORD_LOST);
      }
      while (gate.acquireExclusive(deadline)) {
        exclusive = true;
        // Check this first, because commands may be waiting for resources of a dead node, and the
        // change must not wait for those commands.
        boolean takeoverComplete = gate.isTakeoverComplete();
        if (takeoverComplete && commandGate.close()) {
          try {
            return replica.change(reason, transition);
          } finally {
            commandGate.open();
          }
        }
        gate.releaseExclusive();
        exclusive = false;
        if (takeoverComplete) {
          busyReason = "a disk is not responding to requests from this node";
          if (!isPast(deadline)) {
            commandGate.pauseBeforeRetry();
          }
        } else {
          busyReason = "the takeover from a dead node is not complete yet";
        }
        if (!awaitTakeover(deadline)) {
          break;
        }
      }
      throw busy(busyReason);
    } finally {
      gate.releaseChangeLock(exclusive);
    }
  }

  /**
   * Waits until the takeover from dead nodes is complete. Returns false once the deadline has
   * passed.
   */
  private boolean awaitTakeover(long deadline) throws InterruptedException, IOException {
    while (!gate.isTakeoverComplete() && !isPast(deadline)) {
      env.sleep(POLL_INTERVAL);
    }
    return !isPast(deadline);
  }

  private boolean isPast(long deadline) {
    return env.ticker().read() - deadline >= 0;
  }

  private static ScsiStatusException busy(String reason) {
    return new ScsiStatusException(ScsiStatus.BUSY, reason);
  }

  /**
   * Cleans up after a session that has ended and has no more running commands. The session's
   * non-persistent state ({@link VolatileLunState}) is released as soon as the LUN record can be
   * changed. This method does not block and cannot fail.
   *
   * @return a future that completes when the session's state is released or the unit is no longer
   *     served
   */
  public CompletableFuture<Void> onSessionEnded(NexusSession session) {
    var reason = new Change(Cause.HOLD, Optional.of(session));
    LunRecord snapshot = record();
    // This change only releases non-persistent state, which a restart would also release, so
    // running commands need not be drained.
    if (singleHead) {
      replica.releaseSession(reason, session);
    } else if (!snapshot.without(session).equals(snapshot)) {
      return CompletableFuture.runAsync(
          () -> changeWithRetry(reason, current -> current.without(session)), env::ioWhenPossible);
    }
    return CompletableFuture.completedFuture(null);
  }

  /** Releases the {@link VolatileLunState} that belongs to sessions whose head has left or died. */
  private void releaseDepartedHeads(LongPredicate departed) {
    LunRecord snapshot = record();
    if (!snapshot.withoutHeads(departed).equals(snapshot)) {
      var reason = new Change(Cause.HOLD, Optional.empty());
      env.ioWhenPossible(() -> changeWithRetry(reason, current -> current.withoutHeads(departed)));
    }
  }

  /** Changes the record, retrying until the change succeeds or the unit is no longer served. */
  private void changeWithRetry(Change reason, Transition transition) {
    while (!replica.isStopped()) {
      try {
        var _ = change(reason, transition);
        return;
      } catch (ScsiStatusException e) {
        LOG.log(Level.DEBUG, "{0} will be retried: {1}", reason, e.getMessage());
      } catch (InterruptedException e) {
        return; // The process is exiting.
      }
    }
  }

  /**
   * Replaces a lost LUN record on all heads with a new record that has no reservations.
   *
   * @throws IOException if the record cannot be replaced now; the message gives the reason
   */
  public void replaceLostRecord() throws IOException {
    gate.replaceLostRecord();
  }

  /** Rewrites the record if the store has lost it; see {@link LunRecordReplica#restore}. */
  public boolean restore() throws IOException {
    return replica.restore();
  }

  /**
   * Replaces the LUN record with a newer one that was found on the array's disks. This method is
   * only for a unit that is served by a single head. The replacement is safe because the array was
   * unavailable until now, so no initiator has read or written any data.
   */
  public void adoptNewer(LunRecord newer) throws IOException {
    replica.adoptNewer(newer);
  }

  /**
   * Stops serving the logical unit on this head; other heads may continue to serve it. Before this
   * call, all sessions that use the unit on this head must have ended.
   */
  @Override
  public void close() {
    gate.close();
  }
}
