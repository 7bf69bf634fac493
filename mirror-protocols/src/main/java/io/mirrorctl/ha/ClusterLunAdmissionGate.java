package io.mirrorctl.ha;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.FairTimedMutex;
import io.mirrorctl.scsi.state.LunAdmissionGate;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordReplica;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * The gate that admits SCSI commands to a logical unit that several heads serve concurrently. A
 * gate is a cluster lock that a head must hold to admit commands. The gate ensures that this head's
 * copy of the LUN record is current whenever commands are admitted; see docs/protocols/heads.md.
 *
 * <p>If a head disappears, the LUN record cannot change until that head is confirmed dead and
 * another node has taken over its bitmap slot. This rule prevents a write from the dead head from
 * taking effect after the LUN record has changed. Commands keep running while a change to the LUN
 * record waits for the takeover. After the takeover, the resources of the dead head's sessions are
 * released.
 *
 * <p>The head admits commands only if the node's lease is valid. However, an admitted command might
 * complete after the lease has expired. The head therefore checks {@link
 * IscsiHeadGroupMembership#hasLease} immediately before it responds to an initiator.
 */
public final class ClusterLunAdmissionGate implements LunAdmissionGate {
  private static final System.Logger LOG =
      System.getLogger(ClusterLunAdmissionGate.class.getName());

  /**
   * The maximum time that each startup attempt waits for the LUN's cluster lock. Between attempts,
   * the head checks whether it still needs the lock.
   */
  private static final long ATTEMPT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(1);

  private static final Duration RETRY_DELAY = Duration.ofMillis(100);

  private final IscsiHeadGroupMembership headGroup;
  private final UUID array;
  private final Env env;
  private final ClusterLunRecordStore store;
  private final LunRecordReplica replica;
  private final LunAdmissionLock lock;

  /**
   * A local mutex that a thread must hold to use the cluster lock, or to block or resume commands
   * on this head.
   */
  private final FairTimedMutex gateMutex;

  /**
   * Whether this head still has to respond to another head's request for the LUN's cluster lock.
   */
  private final AtomicBoolean yieldRequested = new AtomicBoolean();

  private final Runnable viewListener = this::onViewChange;
  private final IscsiHeadGroupMembership.Restorer restorer;
  private volatile Consumer<LongPredicate> onDeaths = _ -> {};

  private ClusterLunAdmissionGate(IscsiHeadGroupMembership headGroup, UUID array, long identity) {
    this.headGroup = headGroup;
    this.array = array;
    this.env = headGroup.env();
    this.store = new ClusterLunRecordStore(headGroup, array);
    this.replica = new LunRecordReplica(store, identity, env);
    this.lock = new LunAdmissionLock(headGroup, array, this::scheduleYield);
    this.gateMutex = new FairTimedMutex(env);
    this.restorer = replica::restore;
  }

  /**
   * Adds this node to the heads that serve an array as a LUN.
   *
   * <p>Another head might hold the LUN's cluster lock for a long time. For example, if a head dies
   * while changing the LUN record, its lock is not released until the death is confirmed. This
   * method returns normally even if the lock is unavailable or the LUN record {@linkplain
   * LunRecordAccessor#isLost is lost}. The logical unit starts admitting commands as soon as it
   * can.
   *
   * @param identity the identity that the logical unit uses until its record is known
   * @throws IOException if the record cannot be used, or this node is out of the cluster
   */
  public static LunRecordAccessor open(
      IscsiHeadGroupMembership headGroup, UUID array, long identity) throws IOException {
    var gate = new ClusterLunAdmissionGate(headGroup, array, identity);
    return LunRecordAccessor.open(gate.replica, gate);
  }

  // Obtaining the record

  @Override
  public void start(Consumer<LongPredicate> onDeaths) throws IOException {
    this.onDeaths = onDeaths;
    headGroup.registerRestorer(array, restorer);
    gateMutex.acquire();
    try {
      replica.drain(); // Admit no commands until the record is known.
      lock.downgradeAll();
      long deadline = env.ticker().read() + headGroup.gateTimeoutNanos();
      while (!replica.isKnown() && !replica.isLost()) {
        if (env.ticker().read() - deadline >= 0) {
          headGroup.recordTimeout();
          break;
        }
        tryLoadAndServe();
      }
    } finally {
      gateMutex.release();
    }
    if (replica.isKnown()) {
      watchNodes();
    } else {
      String reason =
          replica.isLost()
              ? LunRecordAccessor.RECORD_LOST + "; see mirrorctl ha status"
              : "another node holds the lock of the LUN";
      LOG.log(
          Level.WARNING,
          "array {0} is not available as a LUN on this node yet: {1}",
          array,
          reason);
      env.ioWhenPossible(this::retryStartup);
    }
  }

  private void retryStartup() {
    try {
      while (!replica.isKnown() && !replica.isStopped()) {
        if (!tryStartup()) {
          env.sleep(RETRY_DELAY);
        } else if (replica.isLost()) {
          env.sleep(Duration.ofSeconds(1)); // Wait for an operator to intervene.
        }
      }
    } catch (InterruptedException e) {
      return; // The process is exiting.
    }
    watchNodes();
  }

  /**
   * Makes one attempt to start serving the LUN, and returns false on failure. This method holds the
   * {@link #gateMutex} lock only briefly, because other threads need that lock to stop admitting
   * commands.
   */
  private boolean tryStartup() {
    // Wait for any change to the LUN record that began before the record was lost.
    replica.changeMutex().acquire();
    gateMutex.acquire();
    try {
      if (!replica.isKnown() && !replica.isStopped()) {
        tryLoadAndServe();
      }
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0} will be retried: {1}", array, e.getMessage());
      downgradeLocks();
      return false;
    } finally {
      gateMutex.release();
      replica.changeMutex().release();
    }
  }

  private void downgradeLocks() {
    try {
      // Without the downgrade, each head that finds no record would assume that the other head has
      // a copy.
      lock.downgradeAll();
    } catch (IOException e) {
      // This node is out of the cluster.
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage());
    }
  }

  /**
   * Makes one attempt to acquire the LUN's cluster lock in shared (PR) mode and load the LUN
   * record. If the attempt succeeds, this head serves the LUN with that record.
   */
  private void tryLoadAndServe() throws IOException {
    if (store.load().isEmpty()) {
      // If another head shares the gate, the record is not lost, because that head rewrites it from
      // its copy.
      if (!replica.isLost() && !lock.isShared()) {
        replica.markLost();
      }
      store.sleepUntilNextPoll();
      return;
    }
    if (replica.isLost()) {
      replica.drain();
      replica.reset();
    }
    long deadline = env.ticker().read() + ATTEMPT_TIMEOUT_NANOS;
    try {
      if (!lock.isShared()) {
        startAsFirstHead(deadline).ifPresent(replica::serve);
      } else if (lock.acquireShared(deadline)) {
        replica.serve(store.loadRequired());
      }
    } catch (ClusterLunRecordStore.RecordLostException e) { // The record was lost in the meantime.
      lock.downgradeAll();
    }
  }

  /**
   * Updates the stored LUN record to reflect a restart if this head is the first to serve the LUN,
   * and returns the new record. Returns empty if another head is serving the LUN or if the deadline
   * passes.
   */
  private Optional<LunRecord> startAsFirstHead(long deadline) throws IOException {
    if (!lock.acquireTurn(deadline)) {
      return Optional.empty();
    }
    if (lock.isShared() || !lock.acquireExclusive(deadline)) {
      lock.releaseTurn();
      return Optional.empty();
    }
    LunRecord last = store.loadRequired();
    LunRecord first = last.afterRestart();
    store.replace(last, first);
    lock.downgradeAndReleaseTurn(first.version());
    return Optional.of(first);
  }

  @Override
  public void replaceLostRecord() throws IOException {
    gateMutex.acquire();
    try {
      if (replica.isLost()) {
        if (lock.isShared()) {
          throw new IOException(
              "the missing LUN record cannot be replaced, because another node may still restore it from a copy");
        }
        store.restore(replica.record());
      }
    } finally {
      gateMutex.release();
    }
    tryStartup();
  }

  // Changes made by this head

  @Override
  public boolean isSingleHead() {
    return false;
  }

  @Override
  public boolean hasLease() {
    return headGroup.hasLease();
  }

  @Override
  public boolean acquireChangeLock(long deadline) throws IOException, InterruptedException {
    if (!lock.acquireTurn(deadline)) {
      return false;
    }
    boolean acquired = false;
    try {
      // If a local thread is yielding the gate, that thread soon regains PR mode, because no other
      // head can request the gate now.
      acquired = gateMutex.acquire(deadline);
      return acquired;
    } finally {
      if (!acquired) {
        lock.releaseTurn();
      }
    }
  }

  @Override
  public boolean acquireExclusive(long deadline) throws IOException {
    return lock.acquireExclusive(deadline);
  }

  @Override
  public boolean isTakeoverComplete() throws IOException {
    return headGroup.areTakeoversComplete(array);
  }

  @Override
  public void releaseExclusive() throws IOException {
    lock.downgradeToShared(replica.record().version());
  }

  @Override
  public void releaseChangeLock(boolean exclusive) throws IOException {
    try {
      if (exclusive) {
        lock.downgradeAndReleaseTurn(replica.record().version());
      } else {
        lock.releaseTurn();
      }
    } finally { // This node may be out of the cluster.
      gateMutex.release();
    }
  }

  @Override
  public ScsiStatusException onChangeFailed(IOException reason) {
    stopServing(reason);
    // This head does not know whether the record has changed.
    return new ScsiStatusException(ScsiStatus.UNANSWERED);
  }

  // Changes made by other heads

  /**
   * Schedules a task that yields the LUN's cluster lock (the gate) so that another head can change
   * the LUN record. Called on the event loop.
   */
  private void scheduleYield() {
    if (!yieldRequested.getAndSet(true)) {
      env.ioWhenPossible(this::yieldGate);
    }
  }

  private void yieldGate() {
    gateMutex.acquire();
    try {
      yieldRequested.set(false);
      // A head that has no record or has stopped does not participate in the gate.
      if (replica.isKnown() && !replica.isStopped()) {
        replica.drain();
        // Restore the LUN record if necessary, because a head that has not read it yet may need it.
        headGroup.restore(array, restorer);
        replica.markPossiblyStale();
        refreshRecord(lock.yieldToExclusive(replica::isStopped));
        reportDeaths(); // The head that made the last change may have died during it.
      }
    } catch (ClusterLunRecordStore.RecordLostException e) {
      // The record is lost, and the head that made the last change has died.
      restart();
    } catch (IOException e) {
      stopServing(e);
    } finally {
      gateMutex.release();
    }
  }

  /**
   * Adopts the changes that other heads have made to the LUN record, and resumes serving. Called
   * once this head holds the LUN's cluster lock (the gate) in shared (PR) mode, while no command is
   * running.
   */
  private void refreshRecord(ValueBlock value) throws IOException {
    long version = replica.record().version();
    if (!LunAdmissionLock.hasVersion(value, version)) {
      LunRecord latest = store.loadRequired();
      if (latest.version() != version) {
        replica.publish(latest);
      }
    }
    replica.serve(replica.record());
  }

  /**
   * Repeats the startup procedure, because this head does not know the latest LUN record. The
   * caller must ensure that no command is in progress.
   */
  private void restart() {
    replica.reset();
    LOG.log(
        Level.WARNING,
        "array {0} is currently unavailable as a LUN on this node: {1}; see mirrorctl ha status",
        array,
        LunRecordAccessor.RECORD_LOST);
    try {
      lock.downgradeGate();
      env.ioWhenPossible(this::retryStartup);
    } catch (IOException e) {
      stopServing(e);
    }
  }

  // Node deaths

  private void watchNodes() {
    headGroup.onViewChange(viewListener);
    if (replica.isStopped()) { // The gate may have been closed just before.
      unwatch();
    }
    onViewChange();
  }

  private void unwatch() {
    headGroup.unregister(viewListener);
    headGroup.unregister(array, restorer);
  }

  /** Handles a view change. Called on the event loop. */
  private void onViewChange() {
    lock.onViewChange();
    reportDeaths();
  }

  private void reportDeaths() {
    onDeaths.accept(headGroup.standing()::isGone);
  }

  // Shutdown

  /** Stops serving the logical unit on this head. Other heads may continue to serve it. */
  private void stopServing(IOException reason) {
    if (!replica.isStopped()) {
      replica.markStopped();
      LOG.log(
          Level.WARNING,
          "array {0} is no longer available as a LUN on this node: {1}",
          array,
          reason.getMessage());
      env.ioWhenPossible(this::leave);
    }
  }

  @Override
  public void close() {
    unwatch();
    replica.markStopped();
    leave();
  }

  private void leave() {
    gateMutex.acquire();
    try {
      replica.drain();
      replica.markPossiblyStale();
      lock.close();
    } catch (IOException e) {
      // The lock is released when the node's membership ends.
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage());
    } finally {
      replica.open();
      gateMutex.release();
    }
  }
}
