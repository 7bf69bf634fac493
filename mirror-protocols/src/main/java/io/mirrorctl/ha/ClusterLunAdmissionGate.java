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
 * gate is a cluster lock that a head must hold to admit commands. It ensures that this head's
 * copy of the LUN record is current whenever commands are admitted; see docs/protocols/heads.md.
 *
 * <p>If a head disappears, the LUN record cannot change until that head is confirmed dead and
 * another node has taken over its bitmap slot. Otherwise, a write from the dead head could take
 * effect after the LUN record has changed. Commands keep running while a change to the LUN record
 * is waiting. After the takeover, the resources of the dead head's sessions are released.
 *
 * <p>The head admits commands only if the node's lease is valid. A command may still complete after
 * the lease has expired. The head therefore checks {@link IscsiHeadGroupMembership#hasLease}
 * immediately before it responds to an initiator.
 */
public final class ClusterLunAdmissionGate implements LunAdmissionGate {
  private static final System.Logger LOG =
      System.getLogger(ClusterLunAdmissionGate.class.getName());

  /**
   * The polling interval of a thread that waits for the LUN's gate at startup. At each poll, the
   * thread checks whether the gate is still needed.
   */
  private static final long ATTEMPT = TimeUnit.SECONDS.toNanos(1);

  private static final Duration RETRY_DELAY = Duration.ofMillis(100);

  private final IscsiHeadGroupMembership gates;
  private final UUID array;
  private final Env env;
  private final ClusterLunStore kept;
  private final LunRecordReplica copy;
  private final LunAdmissionLock lock;

  /**
   * A mutex that serializes two activities on this head: using the cluster lock, and blocking or
   * resuming commands.
   */
  private final FairTimedMutex use;

  /** Whether this head still has to respond to another head's request for the LUN's gate lock. */
  private final AtomicBoolean wanted = new AtomicBoolean();

  private final Runnable viewChanged = this::viewChanged;
  private final IscsiHeadGroupMembership.Restorer restorer;
  private volatile Consumer<LongPredicate> onDeaths = _ -> {};

  private ClusterLunAdmissionGate(IscsiHeadGroupMembership gates, UUID array, long identity) {
    this.gates = gates;
    this.array = array;
    this.env = gates.env();
    this.kept = new ClusterLunStore(gates, array);
    this.copy = new LunRecordReplica(kept, identity, env);
    this.lock = new LunAdmissionLock(gates, array, this::scheduleYield);
    this.use = new FairTimedMutex(env);
    this.restorer = copy::restore;
  }

  /**
   * Adds this node to the heads that serve an array as a LUN.
   *
   * <p>Another head may hold the LUN's gate lock for a long time. For example, if a head dies while
   * changing the LUN record, its gate lock is not released until the death is confirmed. This
   * method returns even if the gate lock is unavailable or the LUN record {@linkplain
   * LunRecordAccessor#isLost is lost}. The logical unit starts admitting commands as soon as it
   * can.
   *
   * @param identity the identity that the logical unit uses until its record is known
   * @throws IOException if the record cannot be used, or this node is out of the cluster
   */
  public static LunRecordAccessor open(IscsiHeadGroupMembership gates, UUID array, long identity)
      throws IOException {
    var gate = new ClusterLunAdmissionGate(gates, array, identity);
    return LunRecordAccessor.open(gate.copy, gate);
  }

  // Obtaining the record

  @Override
  public void begin(Consumer<LongPredicate> onDeaths) throws IOException {
    this.onDeaths = onDeaths;
    gates.onLoss(array, restorer);
    use.take();
    try {
      copy.drain(); // Admit no commands until the record is known.
      lock.downgradeAll();
      long deadline = env.ticker().read() + gates.gateTimeoutNanos();
      while (!copy.isKnown() && !copy.isLost()) {
        if (env.ticker().read() - deadline >= 0) {
          gates.recordTimeout();
          break;
        }
        attempt();
      }
    } finally {
      use.end();
    }
    if (copy.isKnown()) {
      watchNodes();
    } else {
      String why =
          copy.isLost()
              ? LunRecordAccessor.LOST + "; see mirrorctl ha status"
              : "another node holds the lock of the LUN";
      LOG.log(
          Level.WARNING, "array {0} is not available as a LUN on this node yet: {1}", array, why);
      env.ioWhenPossible(this::beginLate);
    }
  }

  private void beginLate() {
    try {
      while (!copy.isKnown() && !copy.isStopped()) {
        if (!tryToBegin()) {
          env.sleep(RETRY_DELAY);
        } else if (copy.isLost()) {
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
   * {@link #use} lock only briefly, because other threads need that lock to stop admitting
   * commands.
   */
  private boolean tryToBegin() {
    // Wait for any change to the LUN record that began before the record was lost.
    copy.changes().take();
    use.take();
    try {
      if (!copy.isKnown() && !copy.isStopped()) {
        attempt();
      }
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0} will be retried: {1}", array, e.getMessage());
      downgradeLocks();
      return false;
    } finally {
      use.end();
      copy.changes().end();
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
   * Makes one attempt to acquire the LUN's gate in PR mode and load the LUN record. If the attempt
   * succeeds, this head serves the LUN with that record.
   */
  private void attempt() throws IOException {
    if (kept.load().isEmpty()) {
      // If another head shares the gate, the record is not lost, because that head rewrites it from
      // its copy.
      if (!copy.isLost() && !lock.isShared()) {
        copy.markLost();
      }
      kept.pause();
      return;
    }
    if (copy.isLost()) {
      copy.drain();
      copy.forget();
    }
    long soon = env.ticker().read() + ATTEMPT;
    try {
      if (!lock.isShared()) {
        start(soon).ifPresent(copy::serve);
      } else if (lock.enter(soon)) {
        copy.serve(kept.known());
      }
    } catch (ClusterLunStore.LostException e) { // The record was lost in the meantime.
      lock.downgradeAll();
    }
  }

  /**
   * Writes the initial LUN record when this head starts a LUN that no head is serving. Returns an
   * empty result if another head uses the LUN.
   */
  private Optional<LunRecord> start(long deadline) throws IOException {
    if (!lock.takeTurn(deadline)) {
      return Optional.empty();
    }
    if (lock.isShared() || !lock.takeExclusive(deadline)) {
      lock.endTurn();
      return Optional.empty();
    }
    LunRecord last = kept.known();
    LunRecord first = last.started();
    kept.replace(last, first);
    lock.endExclusive(first.version());
    return Optional.of(first);
  }

  @Override
  public void renew() throws IOException {
    use.take();
    try {
      if (copy.isLost()) {
        if (lock.isShared()) {
          throw new IOException(
              "the LUN record is missing, but another node may still restore it from a copy");
        }
        kept.restore(copy.record());
      }
    } finally {
      use.end();
    }
    tryToBegin();
  }

  // Changes made by this head

  @Override
  public boolean isAlone() {
    return false;
  }

  @Override
  public boolean hasLease() {
    return gates.hasLease();
  }

  @Override
  public boolean takeTurn(long deadline) throws IOException, InterruptedException {
    if (!lock.takeTurn(deadline)) {
      return false;
    }
    boolean mine = false;
    try {
      // If a local thread is yielding the gate, that thread soon regains PR mode, because no other
      // head can request the gate now.
      mine = use.take(deadline);
      return mine;
    } finally {
      if (!mine) {
        lock.endTurn();
      }
    }
  }

  @Override
  public boolean takeExclusive(long deadline) throws IOException {
    return lock.takeExclusive(deadline);
  }

  @Override
  public boolean isSettled() throws IOException {
    return gates.isSettled(array);
  }

  @Override
  public void releaseExclusive() throws IOException {
    lock.downgradeToShared(copy.record().version());
  }

  @Override
  public void endTurn(boolean exclusive) throws IOException {
    try {
      if (exclusive) {
        lock.endExclusive(copy.record().version());
      } else {
        lock.endTurn();
      }
    } finally { // This node may be out of the cluster.
      use.end();
    }
  }

  @Override
  public ScsiStatusException failed(IOException why) {
    end(why);
    // This head does not know whether the record has changed.
    return new ScsiStatusException(ScsiStatus.UNANSWERED);
  }

  // Changes made by other heads

  /** Handles another head's request to change the record. Called on the event loop. */
  private void scheduleYield() {
    if (!wanted.getAndSet(true)) {
      env.ioWhenPossible(this::yieldGate);
    }
  }

  private void yieldGate() {
    use.take();
    try {
      wanted.set(false);
      // A head that has no record or has stopped does not participate in the gate.
      if (copy.isKnown() && !copy.isStopped()) {
        copy.drain();
        // Restore the LUN record if necessary, because a head that has not read it yet may need it.
        gates.restore(array, restorer);
        copy.markPossiblyStale();
        refreshRecord(lock.yieldToExclusive(copy::isStopped));
        reportDeaths(); // The head that made the last change may have died during it.
      }
    } catch (ClusterLunStore.LostException e) {
      // The record is lost, and the head that made the last change has died.
      restart();
    } catch (IOException e) {
      end(e);
    } finally {
      use.end();
    }
  }

  /**
   * Adopts the changes that other heads have made to the LUN record, and resumes serving. Called
   * once this head holds the LUN's cluster lock (the gate) in shared (PR) mode, while no command is
   * running.
   */
  private void refreshRecord(ValueBlock value) throws IOException {
    long version = copy.record().version();
    if (!LunAdmissionLock.hasVersion(value, version)) {
      LunRecord now = kept.known();
      if (now.version() != version) {
        copy.publish(now);
      }
    }
    copy.serve(copy.record());
  }

  /**
   * Repeats the startup procedure, because this head does not know the latest LUN record. The
   * caller must ensure that no command is in progress.
   */
  private void restart() {
    copy.forget();
    LOG.log(
        Level.WARNING,
        "array {0} is currently unavailable as a LUN on this node: {1}; see mirrorctl ha status",
        array,
        LunRecordAccessor.LOST);
    try {
      lock.downgradeGate();
      env.ioWhenPossible(this::beginLate);
    } catch (IOException e) {
      end(e);
    }
  }

  // Node deaths

  private void watchNodes() {
    gates.onViewChange(viewChanged);
    if (copy.isStopped()) { // The gate may have been closed just before.
      unwatch();
    }
    viewChanged();
  }

  private void unwatch() {
    gates.forget(viewChanged);
    gates.forget(array, restorer);
  }

  /** Handles a view change. Called on the event loop. */
  private void viewChanged() {
    lock.viewChanged();
    reportDeaths();
  }

  private void reportDeaths() {
    onDeaths.accept(gates.standing()::isGone);
  }

  // Shutdown

  /** Stops serving the unit on this head. Other heads may continue to serve it. */
  private void end(IOException why) {
    if (!copy.isStopped()) {
      copy.end();
      LOG.log(
          Level.WARNING,
          "array {0} is no longer available as a LUN on this node: {1}",
          array,
          why.getMessage());
      env.ioWhenPossible(this::leave);
    }
  }

  @Override
  public void close() {
    unwatch();
    copy.end();
    leave();
  }

  private void leave() {
    use.take();
    try {
      copy.drain();
      copy.markPossiblyStale();
      lock.close();
    } catch (IOException e) {
      // The lock is released when the node's membership ends.
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage());
    } finally {
      copy.open();
      use.end();
    }
  }
}
