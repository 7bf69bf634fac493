package io.mirrorctl.ha;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunGate;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunState;
import io.mirrorctl.scsi.state.RecordCopy;
import io.mirrorctl.scsi.state.Turns;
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
 * The gate of a unit that several heads serve at once. It keeps this head's copy of the record the
 * newest while commands are let in: docs/protocols/heads.md.
 *
 * <p>A head that is gone holds a change up until its death is sure and the slot that it had of the
 * array is taken over: a write that it had begun cannot take effect after the change. Commands go
 * on meanwhile. What its sessions held is given up then.
 *
 * <p>No command is let in without the node's lease. But a command may end after the lease has: code
 * that answers an initiator checks {@link HeadGates#hasLease} last.
 */
public final class SharedGate implements LunGate {
  private static final System.Logger LOG = System.getLogger(SharedGate.class.getName());

  /** How often a thread that waits for the gate at the start checks whether it is still wanted. */
  private static final long ATTEMPT = TimeUnit.SECONDS.toNanos(1);

  private static final Duration AFTER_FAILURE = Duration.ofMillis(100);

  private final HeadGates gates;
  private final UUID array;
  private final Env env;
  private final KeptRecord kept;
  private final RecordCopy copy;
  private final GateLock lock;

  /** Of the lock, and of draining and opening the copy. */
  private final Turns use;

  /** Whether another head waits for the gate, and nobody here knows. */
  private final AtomicBoolean wanted = new AtomicBoolean();

  private final Runnable viewChanged = this::viewChanged;
  private final HeadGates.Restorer restorer;
  private volatile Consumer<LongPredicate> onDeaths = _ -> {};

  private SharedGate(HeadGates gates, UUID array, long identity) {
    this.gates = gates;
    this.array = array;
    this.env = gates.env();
    this.kept = new KeptRecord(gates, array);
    this.copy = new RecordCopy(kept, identity, env);
    this.lock = new GateLock(gates, array, this::giveWaySoon);
    this.use = new Turns(env);
    this.restorer = copy::restore;
  }

  /**
   * Takes part in serving an array as a LUN.
   *
   * <p>Another head may keep the gate for long: one that died in a change does until its death is
   * sure. Then this returns all the same, and the unit lets commands in once it can. The same if
   * its record {@linkplain LunState#isLost is lost}.
   *
   * @param identity of the unit, for as long as its record is not known
   * @throws IOException if its record cannot be used, or this node is out of the cluster
   */
  public static LunState open(HeadGates gates, UUID array, long identity) throws IOException {
    var gate = new SharedGate(gates, array, identity);
    return LunState.open(gate.copy, gate);
  }

  // getting the record

  @Override
  public void begin(Consumer<LongPredicate> onDeaths) throws IOException {
    this.onDeaths = onDeaths;
    gates.onLoss(array, restorer);
    use.take();
    try {
      copy.drain(); // until the record is known
      lock.rest();
      long deadline = env.ticker().read() + gates.patience();
      while (!copy.isKnown() && !copy.isLost()) {
        if (env.ticker().read() - deadline >= 0) {
          gates.waitedInVain();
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
          copy.isLost() ? LunState.LOST + "; see mirrorctl ha status" : "another node keeps it";
      LOG.log(
          Level.WARNING, "array {0} is not available as a LUN on this node yet: {1}", array, why);
      env.ioWhenPossible(this::beginLate);
    }
  }

  private void beginLate() {
    try {
      while (!copy.isKnown() && !copy.isOver()) {
        if (!tryToBegin()) {
          env.sleep(AFTER_FAILURE);
        } else if (copy.isLost()) {
          env.sleep(Duration.ofSeconds(1)); // for an operator
        }
      }
    } catch (InterruptedException e) {
      return; // the process ends
    }
    watchNodes();
  }

  /** Holds {@link #use} only briefly, as a thread that closes this waits; false on failure. */
  private boolean tryToBegin() {
    copy.changes().take(); // one that began before the record was lost may have the turn
    use.take();
    try {
      if (!copy.isKnown() && !copy.isOver()) {
        attempt();
      }
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0} will be retried: {1}", array, e.getMessage());
      rest();
      return false;
    } finally {
      use.end();
      copy.changes().end();
    }
  }

  private void rest() {
    try {
      lock.rest(); // else heads that find no record would each take the other one for its keeper
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // this node is out
    }
  }

  /** Tries once to get the gate in PR and the record, and serves by that. */
  private void attempt() throws IOException {
    if (kept.load().isEmpty()) {
      if (!copy.isLost() && !lock.isShared()) { // else a head that knows the record rewrites it
        copy.lose();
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
    } catch (KeptRecord.LostException e) { // meanwhile
      lock.rest();
    }
  }

  /** Makes the first version of a new time; empty if there is another head. */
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
          throw new IOException("another node may have a copy of its record and restore it soon");
        }
        kept.restore(copy.record());
      }
    } finally {
      use.end();
    }
    tryToBegin();
  }

  // this head's changes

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
      // a thread that gives way here has PR again soon, as no other head can want the gate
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
  public void giveBack() throws IOException {
    lock.giveBack(copy.record().version());
  }

  @Override
  public void endTurn(boolean exclusive) throws IOException {
    try {
      if (exclusive) {
        lock.endExclusive(copy.record().version());
      } else {
        lock.endTurn();
      }
    } finally { // this node may be out of the cluster
      use.end();
    }
  }

  @Override
  public Refusal failed(IOException why) {
    end(why);
    return new Refusal(ScsiStatus.UNANSWERED); // nobody here knows whether it has changed
  }

  // other heads' changes

  /** On the loop: another head wants to change the record. */
  private void giveWaySoon() {
    if (!wanted.getAndSet(true)) {
      env.ioWhenPossible(this::giveWay);
    }
  }

  private void giveWay() {
    use.take();
    try {
      wanted.set(false);
      if (copy.isKnown() && !copy.isOver()) { // else it has no part in the gate
        copy.drain();
        gates.restore(array, restorer); // a head that has not read the record yet may need that
        copy.outdate();
        learn(lock.giveWay(copy::isOver));
        reportDeaths(); // the head that made the last change may have died during it
      }
    } catch (KeptRecord.LostException e) { // and the head that made the last change has died
      beginAnew();
    } catch (IOException e) {
      end(e);
    } finally {
      use.end();
    }
  }

  /** PR was granted, and nobody is inside: goes on with what others have made of the record. */
  private void learn(ValueBlock value) throws IOException {
    long version = copy.record().version();
    if (!GateLock.tells(value, version)) {
      LunRecord now = kept.known();
      if (now.version() != version) {
        copy.publish(now);
      }
    }
    copy.serve(copy.record());
  }

  /** This head does not know the newest record, and nobody is inside: it is as one that starts. */
  private void beginAnew() {
    copy.forget();
    LOG.log(
        Level.WARNING,
        "array {0} is currently unavailable as a LUN on this node: {1}; see mirrorctl ha status",
        array,
        LunState.LOST);
    try {
      lock.letGo();
      env.ioWhenPossible(this::beginLate);
    } catch (IOException e) {
      end(e);
    }
  }

  // deaths

  private void watchNodes() {
    gates.onViewChange(viewChanged);
    if (copy.isOver()) { // it may have been closed just before
      unwatch();
    }
    viewChanged();
  }

  private void unwatch() {
    gates.forget(viewChanged);
    gates.forget(array, restorer);
  }

  /** On the loop. */
  private void viewChanged() {
    lock.viewChanged();
    reportDeaths();
  }

  private void reportDeaths() {
    onDeaths.accept(gates.standing()::isGone);
  }

  // the end

  /** This head can serve the unit no more, but others may. */
  private void end(IOException why) {
    if (!copy.isOver()) {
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
      copy.outdate();
      lock.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // it ends with the node's part
    } finally {
      copy.open();
      use.end();
    }
  }
}
