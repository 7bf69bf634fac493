package io.mirrorctl.ha;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.record.SharedRecords;
import io.mirrorctl.scsi.CommandGate;
import io.mirrorctl.scsi.LunRecord;
import io.mirrorctl.scsi.LunRecord.Cause;
import io.mirrorctl.scsi.LunRecord.Change;
import io.mirrorctl.scsi.LunState;
import io.mirrorctl.scsi.NexusSession;
import io.mirrorctl.scsi.Refusal;
import io.mirrorctl.scsi.ScsiStatus;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The state of a unit that several heads serve at once: what {@link LunState} promises holds for
 * the commands of all of them (docs/protocols/heads.md).
 *
 * <p>A head that is gone holds a change up until its death is sure and the slot that it had of the
 * array is taken over: a write that it had begun cannot take effect after the change. Commands go
 * on meanwhile. What its sessions held is given up then.
 *
 * <p>No command is let in without the node's lease. But a command may end after the lease has: code
 * that answers an initiator checks {@link HeadGates#hasLease} last.
 */
public final class SharedLunState implements LunState, Closeable {
  private static final System.Logger LOG = System.getLogger(SharedLunState.class.getName());

  /** After this long an initiator gets BUSY, before it gives up on the command. */
  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(25);

  /** How often a thread that waits for the gate at the start checks whether it is still wanted. */
  private static final long ATTEMPT = TimeUnit.SECONDS.toNanos(1);

  private static final String NOT_LEFT =
      "another node does not let go of it, as a disk does not answer there, or its death is not sure";

  private static final String OTHER_CHANGE = "another change of it has not ended";

  /** Polling interval for changes that come with no notification. */
  private static final Duration LOOK = Duration.ofMillis(100);

  private final HeadGates gates;
  private final UUID array;
  private final Env env;
  private final GateLock lock;
  private final CommandGate commands;
  private final List<BiConsumer<LunRecord, LunRecord>> listeners = new CopyOnWriteArrayList<>();

  /** Of this head's changes; comes before {@link #use}. */
  private final Turns changes;

  /** Of the gate's lock. */
  private final Turns use;

  /** Of the record as the cluster keeps it; comes after {@link #use}. */
  private final Turns keeping;

  /** Whether {@link #record} is the newest, as this head has the gate; changed in its turn. */
  private boolean knows;

  /** Whether another head waits for the gate, and nobody here knows. */
  private final AtomicBoolean wanted = new AtomicBoolean();

  private final Runnable viewChanged = this::viewChanged;

  private final Runnable missing = this::restoreSoon;

  /** Replaced while no command is inside, by the holder of {@link #use}. */
  private volatile LunRecord record;

  private final KeptRecord kept;

  /**
   * Whether this head knows the record, and lets commands in; changed by the holder of {@link
   * #use}.
   */
  private volatile boolean begun;

  /**
   * Whether the cluster has no record, and no head that knows it. Then this head lets commands in
   * as the one of a LUN that nobody has: all that need the medium are refused.
   */
  private volatile boolean lost;

  /** Whether this head's part is over. */
  private volatile boolean over;

  private SharedLunState(HeadGates gates, UUID array, long identity) {
    this.gates = gates;
    this.array = array;
    this.env = gates.env();
    this.record = LunRecord.first(identity);
    this.commands = new CommandGate(env);
    this.changes = new Turns(env);
    this.use = new Turns(env);
    this.keeping = new Turns(env);
    this.lock = new GateLock(gates, array, this::giveWaySoon);
    this.kept = new KeptRecord(gates, array);
  }

  /**
   * Takes part in serving an array as a LUN; the first head goes on with its record, without what
   * ended with the last one.
   *
   * <p>Another head may keep the gate for long: one that died in a change does until its death is
   * sure. Then this returns all the same, and the unit lets commands in once it can. The same if
   * its record {@linkplain #isLost is lost}.
   *
   * @param identity of the unit, for as long as its record is not known
   * @throws IOException if its record cannot be used, or this node is out of the cluster
   */
  public static SharedLunState open(HeadGates gates, UUID array, long identity) throws IOException {
    var state = new SharedLunState(gates, array, identity);
    boolean open = false;
    try {
      state.begin();
      open = true;
      return state;
    } finally {
      if (!open) {
        state.close();
      }
    }
  }

  private void begin() throws IOException {
    gates.onLoss(array, missing);
    use.take();
    try {
      empty(); // until the record is known
      lock.rest();
      long deadline = env.ticker().read() + gates.patience();
      while (!begun && !lost && !isPast(deadline)) {
        begun = isEntered();
      }
      if (begun) {
        knows(true);
        commands.open();
      } else if (!lost) {
        gates.waitedInVain();
      }
    } finally {
      use.end();
    }
    if (begun) {
      hearOfNodes();
    } else {
      String why = lost ? LOST + "; see mirrorctl ha status" : "another node keeps it";
      LOG.log(Level.WARNING, "array {0} is no LUN here yet: {1}", array, why);
      env.ioWhenPossible(this::beginLate);
    }
  }

  private void beginLate() {
    try {
      while (!begun && !over) {
        if (!tryToBegin()) {
          env.sleep(LOOK);
        } else if (lost) {
          env.sleep(Duration.ofSeconds(1)); // for an operator
        }
      }
    } catch (InterruptedException e) {
      return; // the process ends
    }
    hearOfNodes();
  }

  /** Holds {@link #use} only briefly, as a thread that closes this waits; false on failure. */
  private boolean tryToBegin() {
    changes.take(); // one that began before the record was lost may have the turn
    use.take();
    try {
      if (!begun && !over && isEntered()) {
        knows(true);
        begun = true;
        commands.open();
      }
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0} is tried again: {1}", array, e.getMessage());
      rest();
      return false;
    } finally {
      use.end();
      changes.end();
    }
  }

  private void rest() {
    try {
      lock.rest(); // else heads that find no record would each take the other one for its keeper
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // this node is out
    }
  }

  private void hearOfNodes() {
    gates.onViewChange(viewChanged);
    if (over) { // it may have been closed just before
      hearOfNothing();
    }
    viewChanged();
  }

  private void hearOfNothing() {
    gates.forget(viewChanged);
    gates.forget(array, missing);
  }

  /** On the loop: somebody may have removed the record. */
  private void restoreSoon() {
    env.ioWhenPossible(this::restore);
  }

  /** The record stays as it is while this head has the gate. */
  private void restore() {
    keeping.take();
    try {
      if (knows && kept.restore(record)) {
        LOG.log(Level.WARNING, "the record of array {0} was removed, and is written again", array);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // this node is out
    } finally {
      keeping.end();
    }
  }

  private void knows(boolean now) {
    keeping.take();
    knows = now;
    keeping.end();
  }

  /** Makes one attempt; whether this head has the gate in PR now, and knows the record. */
  private boolean isEntered() throws IOException {
    try {
      return attempt();
    } catch (KeptRecord.LostException e) { // meanwhile
      lock.rest();
      return false;
    }
  }

  private boolean attempt() throws IOException {
    if (kept.read().isEmpty()) {
      if (!lost && !lock.isShared()) { // else a head that knows the record rewrites it
        lost = true;
        commands.open();
      }
      kept.pause();
      return false;
    }
    if (lost) {
      empty();
      lost = false;
    }
    long soon = env.ticker().read() + ATTEMPT;
    if (!lock.isShared()) {
      return start(soon);
    }
    if (!lock.enter(soon)) {
      return false;
    }
    record = kept.known();
    return true;
  }

  /** Makes the first version of a new time; false if there is another head. */
  private boolean start(long deadline) throws IOException {
    if (!lock.takeTurn(deadline)) {
      return false;
    }
    if (lock.isShared() || !lock.takeExclusive(deadline)) {
      lock.endTurn();
      return false;
    }
    LunRecord last = kept.known();
    LunRecord first = last.started();
    kept.replace(last, first);
    record = first;
    lock.endExclusive(first.version());
    return true;
  }

  @Override
  public LunRecord record() {
    return record;
  }

  @Override
  public boolean isServed() {
    return begun && !over;
  }

  @Override
  public boolean isLost() {
    return lost;
  }

  @Override
  public void renew() throws IOException {
    use.take();
    try {
      if (lost && lock.isShared()) {
        throw new IOException("another node may know its record, and writes it again soon");
      }
      if (lost) {
        kept.restore(record);
      }
    } finally {
      use.end();
    }
    tryToBegin();
  }

  @Override
  public int mostBytes() {
    return SharedRecords.MOST_BYTES;
  }

  @Override
  public @Nullable LunRecord tryEnter() {
    if (!commands.tryEnter()) {
      return null;
    }
    if (over || !gates.hasLease()) {
      commands.leave();
      return null;
    }
    return record;
  }

  @Override
  public void leave() {
    commands.leave();
  }

  @Override
  public LunRecord enter() throws Refusal, InterruptedException {
    LunRecord now = tryEnter();
    return now == null ? enter(env.ticker().read() + PATIENCE) : now;
  }

  private LunRecord enter(long deadline) throws Refusal, InterruptedException {
    while (!over && commands.enter(deadline)) {
      if (!over && gates.hasLease()) {
        return record;
      }
      commands.leave();
      if (isPast(deadline)) {
        break;
      }
      env.sleep(LOOK);
    }
    throw busy(over ? "this node serves it no more" : "this node does not serve it now");
  }

  private static Refusal busy(String why) {
    return new Refusal(ScsiStatus.BUSY, why);
  }

  private boolean isPast(long deadline) {
    return env.ticker().read() - deadline >= 0;
  }

  @Override
  public LunRecord change(Change why, Transition to) throws Refusal, InterruptedException {
    long deadline = env.ticker().read() + PATIENCE;
    LunRecord seen = enter();
    try {
      if (seen.changed(why, to).equals(seen)) {
        return seen; // a command that may change nothing blocks no others
      }
      if (lost) { // asked inside: once it is found again, what was seen is not the record
        throw busy(LOST);
      }
    } finally {
      leave();
    }
    if (!changes.take(deadline)) {
      throw busy(OTHER_CHANGE);
    }
    try {
      return changeInTurn(why, to, deadline);
    } catch (IOException e) {
      end(e);
      throw new Refusal(ScsiStatus.UNANSWERED); // nobody here knows whether it has changed
    } finally {
      changes.end();
    }
  }

  private LunRecord changeInTurn(Change why, Transition to, long deadline)
      throws Refusal, InterruptedException, IOException {
    if (!lock.takeTurn(deadline)) {
      throw busy(OTHER_CHANGE);
    }
    String obstacle = NOT_LEFT;
    boolean mine = false;
    boolean exclusive = false;
    try {
      // a thread that gives way here has PR again soon, as no other head can want the gate
      mine = use.take(deadline);
      if (!mine) {
        throw busy(OTHER_CHANGE);
      }
      if (!begun) { // since this change began
        throw busy(LOST);
      }
      while (lock.takeExclusive(deadline)) {
        exclusive = true;
        // first: commands may wait for what a dead node had, and nobody is to wait for those
        boolean settled = gates.isSettled(array);
        if (settled && commands.close()) {
          try {
            return replace(why, to);
          } finally {
            commands.open();
          }
        }
        lock.giveBack(record.version());
        exclusive = false;
        if (settled) {
          obstacle = "a disk does not answer requests of this node";
          commands.rest();
        } else {
          obstacle = "what a dead node had in use is not taken over yet";
        }
        awaitSettled(deadline);
      }
      throw busy(obstacle);
    } finally {
      try {
        if (exclusive) {
          lock.endExclusive(record.version());
        } else {
          lock.endTurn();
        }
      } finally { // this node may be out of the cluster
        if (mine) {
          use.end();
        }
      }
    }
  }

  private void awaitSettled(long deadline) throws InterruptedException, IOException {
    while (!gates.isSettled(array) && !isPast(deadline)) {
      env.sleep(LOOK);
    }
  }

  /** With the gate in EX, and nobody inside. */
  private LunRecord replace(Change why, Transition to) throws Refusal, IOException {
    LunRecord next = record.changed(why, to);
    LunRecord old = record;
    if (!next.equals(old)) {
      keeping.take();
      try {
        kept.replace(old, next);
        record = next;
      } finally {
        keeping.end();
      }
      tell(old, next);
    }
    return next;
  }

  private void tell(LunRecord old, LunRecord next) {
    listeners.forEach(listener -> listener.accept(old, next));
  }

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
      if (begun && !over) { // else it has no part in the gate
        empty();
        restore(); // a head that has not read the record yet may need this head for that
        knows(false);
        learn(lock.giveWay(() -> over));
        knows(true);
        commands.open();
        freeForTheGone(); // the head that made the last change may have died during it
      }
    } catch (KeptRecord.LostException e) { // and the head that made the last change has died
      beginAnew();
    } catch (IOException e) {
      end(e);
    } finally {
      use.end();
    }
  }

  /** This head does not know the newest record, and nobody is inside: it is as one that starts. */
  private void beginAnew() {
    begun = false;
    LunRecord old = record;
    record = LunRecord.first(old.identity());
    tell(old, record);
    LOG.log(
        Level.WARNING, "array {0} is no LUN here now: {1}; see mirrorctl ha status", array, LOST);
    try {
      lock.letGo();
      env.ioWhenPossible(this::beginLate);
    } catch (IOException e) {
      end(e);
    }
  }

  /** Returns with nobody inside, and the gate closed. */
  private void empty() {
    try {
      while (!commands.close()) {
        commands.rest();
      }
    } catch (InterruptedException e) {
      throw new AssertionError("nobody interrupts it", e);
    }
  }

  /** PR was granted, and nobody is inside: goes on with what others have made of the record. */
  private void learn(ValueBlock value) throws IOException {
    if (!GateLock.tells(value, record.version())) {
      LunRecord now = kept.known();
      LunRecord old = record;
      if (now.version() != old.version()) {
        record = now;
        tell(old, now);
      }
    }
  }

  /** On the loop. */
  private void viewChanged() {
    lock.viewChanged();
    freeForTheGone();
  }

  /** Gives up what sessions held at heads that are gone. */
  private void freeForTheGone() {
    if (isHeldByTheGone(record)) {
      env.ioWhenPossible(() ->
          free(
              new Change(Cause.HOLD, Optional.empty()),
              now -> now.withoutHeads(gates.standing()::isGone)));
    }
  }

  private boolean isHeldByTheGone(LunRecord now) {
    return !now.withoutHeads(gates.standing()::isGone).equals(now);
  }

  @Override
  public CompletableFuture<Void> ended(NexusSession session) {
    if (record.without(session).equals(record)) {
      return CompletableFuture.completedFuture(null);
    }
    var why = new Change(Cause.HOLD, Optional.of(session));
    return CompletableFuture.runAsync(
        () -> free(why, now -> now.without(session)), env::ioWhenPossible);
  }

  /** Changes the record as soon as that is possible. */
  private void free(Change why, Transition to) {
    while (!over) {
      try {
        var _ = change(why, to);
        return;
      } catch (Refusal e) {
        LOG.log(Level.DEBUG, "array {0}: {1} is tried again: {2}", array, why, e.getMessage());
      } catch (InterruptedException e) {
        return; // the process ends
      }
    }
  }

  @Override
  public void listen(BiConsumer<LunRecord, LunRecord> listener) {
    listeners.add(listener);
  }

  /** This head can serve the unit no more, but others may. */
  private void end(IOException why) {
    if (!over) {
      over = true;
      LOG.log(
          Level.WARNING, "array {0} is no LUN of this node any more: {1}", array, why.getMessage());
      env.ioWhenPossible(this::leaveGate);
    }
  }

  /** Serves the unit no more. Its sessions here have ended. */
  @Override
  public void close() {
    hearOfNothing();
    over = true;
    leaveGate();
  }

  private void leaveGate() {
    use.take();
    try {
      empty();
      knows(false);
      lock.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "array {0}: {1}", array, e.getMessage()); // it ends with the node's part
    } finally {
      commands.open(); // wakes the commands that wait
      use.end();
    }
  }
}
