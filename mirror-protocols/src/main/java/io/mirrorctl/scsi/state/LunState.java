package io.mirrorctl.scsi.state;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiStatus;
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
 * The record of a unit, as its commands use and change it. While a command is inside, the record
 * stays as it is, on all heads. The {@link LunGate} stands for the other heads; a node alone has
 * the {@link OpenGate}.
 *
 * <p>Threading: safe from any thread. A command that is inside neither changes the record nor waits
 * for an initiator.
 */
public class LunState implements Closeable {
  /** Why a unit is refused for as long as {@link #isLost}. */
  public static final String LOST = "its record is lost, and with it what initiators had reserved";

  private static final System.Logger LOG = System.getLogger(LunState.class.getName());

  /** After this long an initiator gets BUSY, before it gives up on the command. */
  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(25);

  /** Polling interval for changes that come with no notification. */
  private static final Duration LOOK = Duration.ofMillis(100);

  private static final String NOT_LEFT =
      "another node does not let go of it, as a disk does not answer there, or its death is not sure";
  private static final String OTHER_CHANGE = "another change to it is still in progress";
  private static final String OVER = "this node no longer serves it";

  private final RecordCopy copy;
  private final CommandGate commands;
  private final LunGate gate;
  private final boolean isAlone;
  private final Env env;

  /** A pure function of the record. */
  @FunctionalInterface
  public interface Transition {
    LunRecord of(LunRecord record) throws Refusal;
  }

  /** Over a gate that has yet to begin. */
  protected LunState(RecordCopy copy, LunGate gate) {
    this.copy = copy;
    this.commands = copy.commands();
    this.gate = gate;
    this.isAlone = gate.isAlone();
    this.env = copy.env();
  }

  /**
   * Serves a unit that has one head at a time.
   *
   * @param identity of a unit without a record
   * @throws IOException if the store has a record that cannot be used, or takes none
   */
  public static LunState open(LunStore store, long identity, Env env) throws IOException {
    var copy = new RecordCopy(store, identity, env);
    return open(copy, new OpenGate(copy));
  }

  /**
   * Takes part in serving a unit. The first head goes on with its record, without what ended with
   * the last one. See {@link LunGate#begin}.
   */
  public static LunState open(RecordCopy copy, LunGate gate) throws IOException {
    var state = new LunState(copy, gate);
    boolean open = false;
    try {
      gate.begin(state::freeForHeads);
      open = true;
      return state;
    } finally {
      if (!open) {
        state.close();
      }
    }
  }

  /** The record as it was a moment ago: for looks that nothing depends on. */
  public LunRecord record() {
    return copy.record();
  }

  /**
   * Whether this head lets commands in, at once or after a change of the record. Others may all the
   * same.
   */
  public boolean isServed() {
    return copy.isKnown() && !copy.isOver();
  }

  /**
   * Whether the record is lost, and with it what initiators had reserved. Nobody reads or writes
   * then.
   */
  public boolean isLost() {
    return copy.isLost();
  }

  /** How long the record may become, in bytes, where it is kept. */
  public int mostBytes() {
    return copy.store().mostBytes();
  }

  /** Calls a listener with each old and new record, before any command is judged by the new one. */
  public void listen(BiConsumer<LunRecord, LunRecord> listener) {
    copy.listen(listener);
  }

  /**
   * Lets a command in without waiting.
   *
   * @return the record by which it is judged, until {@link #leave}; null if it has to wait, by
   *     {@link #enter}
   */
  public @Nullable LunRecord tryEnter() {
    return commands.tryEnter() ? recordOrLeave() : null;
  }

  /** A head that is alone asks nothing: its medium refuses commands once the unit is closed. */
  private @Nullable LunRecord recordOrLeave() {
    if (!isAlone && (copy.isOver() || !gate.hasLease())) {
      commands.leave();
      return null;
    }
    return copy.record();
  }

  /**
   * Lets a command in once the record is not being changed.
   *
   * @throws Refusal BUSY if that takes too long
   */
  public LunRecord enter() throws Refusal, InterruptedException {
    LunRecord now = tryEnter();
    return now == null ? enter(env.ticker().read() + PATIENCE) : now;
  }

  private LunRecord enter(long deadline) throws Refusal, InterruptedException {
    while (!copy.isOver() && commands.enter(deadline)) {
      LunRecord now = recordOrLeave();
      if (now != null) {
        return now;
      }
      if (isPast(deadline)) {
        break;
      }
      env.sleep(LOOK);
    }
    throw busy(copy.isOver() ? OVER : "this node does not serve it now");
  }

  /** The end of a command that was let in, by any thread: it does nothing any more. */
  public void leave() {
    commands.leave();
  }

  /**
   * Changes the record. When this returns, the new one is durable, and no command judged by an
   * older one is at the device, on any head; what its listeners work out is known to all commands
   * that come in later.
   *
   * @param to judges by the record as it is, as nothing else runs; what it returns becomes the next
   *     version; an equal one changes nothing, except by a reset
   * @return the record as it is now
   * @throws Refusal by the function, or BUSY if commands do not come back from the device; nothing
   *     has changed then. Or as {@link LunGate#failed} says
   */
  public LunRecord change(Change why, Transition to) throws Refusal, InterruptedException {
    long deadline = env.ticker().read() + PATIENCE;
    LunRecord seen = enter();
    try {
      if (seen.changed(why, to).equals(seen)) {
        return seen; // a command that may change nothing blocks no others
      }
      if (isLost()) { // asked inside: once it is found again, what was seen is not the record
        throw busy(LOST);
      }
    } finally {
      leave();
    }
    if (!copy.changes().take(deadline)) {
      throw busy(OTHER_CHANGE);
    }
    try {
      return changeInTurn(why, to, deadline);
    } catch (IOException e) {
      throw gate.failed(e);
    } finally {
      copy.changes().end();
    }
  }

  private LunRecord changeInTurn(Change why, Transition to, long deadline)
      throws Refusal, InterruptedException, IOException {
    if (!gate.takeTurn(deadline)) {
      throw busy(OTHER_CHANGE);
    }
    String obstacle = NOT_LEFT;
    boolean exclusive = false;
    try {
      if (!isServed()) { // since this change began
        throw busy(copy.isOver() ? OVER : LOST);
      }
      while (gate.takeExclusive(deadline)) {
        exclusive = true;
        // first: commands may wait for what a dead node had, and nobody is to wait for those
        boolean settled = gate.isSettled();
        if (settled && commands.close()) {
          try {
            return copy.change(why, to);
          } finally {
            commands.open();
          }
        }
        gate.giveBack();
        exclusive = false;
        if (settled) {
          obstacle = "a disk does not answer requests of this node";
          if (!isPast(deadline)) {
            commands.rest();
          }
        } else {
          obstacle = "the takeover from a dead node is not complete yet";
        }
        if (!isSettledBy(deadline)) {
          break;
        }
      }
      throw busy(obstacle);
    } finally {
      gate.endTurn(exclusive);
    }
  }

  /** Waits until the dead are taken over; false once the deadline has passed. */
  private boolean isSettledBy(long deadline) throws InterruptedException, IOException {
    while (!gate.isSettled() && !isPast(deadline)) {
      env.sleep(LOOK);
    }
    return !isPast(deadline);
  }

  private boolean isPast(long deadline) {
    return env.ticker().read() - deadline >= 0;
  }

  private static Refusal busy(String why) {
    return new Refusal(ScsiStatus.BUSY, why);
  }

  /**
   * A session is over, and its commands have ended: what it held is free as soon as the record can
   * be changed. Does not wait, and cannot fail.
   *
   * @return complete when that is so, or the unit is served no more
   */
  public CompletableFuture<Void> ended(NexusSession session) {
    var why = new Change(Cause.HOLD, Optional.of(session));
    LunRecord seen = record();
    if (isAlone) { // it only frees, so commands may stay inside, and a restart frees it too
      copy.free(why, session);
    } else if (!seen.without(session).equals(seen)) {
      return CompletableFuture.runAsync(
          () -> free(why, now -> now.without(session)), env::ioWhenPossible);
    }
    return CompletableFuture.completedFuture(null);
  }

  /** Gives up what sessions held at heads that are gone. */
  private void freeForHeads(LongPredicate gone) {
    LunRecord seen = record();
    if (!seen.withoutHeads(gone).equals(seen)) {
      var why = new Change(Cause.HOLD, Optional.empty());
      env.ioWhenPossible(() -> free(why, now -> now.withoutHeads(gone)));
    }
  }

  /** Changes the record as soon as that is possible. */
  private void free(Change why, Transition to) {
    while (!copy.isOver()) {
      try {
        var _ = change(why, to);
        return;
      } catch (Refusal e) {
        LOG.log(Level.DEBUG, "{0} will be retried: {1}", why, e.getMessage());
      } catch (InterruptedException e) {
        return; // the process ends
      }
    }
  }

  /**
   * Has all heads go on with a new record if the old one is lost, as nothing were reserved.
   *
   * @throws IOException if that cannot be now, and why
   */
  public void renew() throws IOException {
    gate.renew();
  }

  /** See {@link RecordCopy#restore}. */
  public boolean restore() throws IOException {
    return copy.restore();
  }

  /**
   * With one head: goes on with a record that was found beside the array and is newer. Nobody has
   * read or written by the old one, as the array was not there.
   */
  public void goOnWith(LunRecord newer) throws IOException {
    copy.goOnWith(newer);
  }

  /** Serves the unit no more; other heads may. Its sessions here have ended. */
  @Override
  public void close() {
    gate.close();
  }
}
