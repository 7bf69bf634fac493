package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.Reservations.Held;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;

/**
 * What one nexus has yet to hear of one unit (SCSI: unit attention conditions), each once.
 *
 * <p>Threading: safe from any thread.
 */
final class UnitAttentions {
  static final int NEW_SESSION = 0x2900;
  static final int RESET = 0x2903;
  static final int MODES_CHANGED = 0x2a01;
  static final int RESERVATIONS_PREEMPTED = 0x2a03;
  static final int RESERVATIONS_RELEASED = 0x2a04;
  static final int REGISTRATIONS_PREEMPTED = 0x2a05;
  static final int ACCESS_CHANGED = 0x2a06;
  static final int TRANSITION_FAILED = 0x2a07;
  static final int CAPACITY_CHANGED = 0x2a09;
  static final int MEDIUM_CHANGED = 0x2800;
  static final int LUNS_CHANGED = 0x3f0e;

  private static final int RESETS = 0x29;

  /** Each kind once, a reset in front. */
  private final Deque<Integer> pending = new ArrayDeque<>();

  /** Saves a look at the queue, which is nearly always empty. */
  private volatile boolean any;

  /**
   * Has the next command report what a change of the unit's record means to a session, unless that
   * session made the change.
   */
  void add(LunRecord old, LunRecord now, NexusSession session) {
    Change change = now.change();
    Registrant who = session.registrant();
    if (change.cause() == Cause.RESET || change.cause() == Cause.START) {
      add(RESET); // also for the session that asked for it
    }
    if (change.isBy(session)) {
      return;
    }
    if (!now.modes().equals(old.modes())) {
      add(MODES_CHANGED);
    }
    if (old.holds().ejected().isPresent() && now.holds().ejected().isEmpty()) {
      add(MEDIUM_CHANGED);
    }
    if (old.reservations().isRegistered(who)) {
      addReservations(old.reservations(), now.reservations(), who, change.cause());
    }
  }

  private void addReservations(Reservations old, Reservations now, Registrant who, Cause cause) {
    if (now.isRegistered(who)) {
      if (isLoss(old.held(), now.held())) {
        add(RESERVATIONS_RELEASED);
      }
    } else if (cause == Cause.CLEAR) {
      add(RESERVATIONS_PREEMPTED);
    } else if (cause == Cause.PREEMPT || cause == Cause.PREEMPT_AND_ABORT) {
      add(REGISTRATIONS_PREEMPTED);
    }
  }

  /** Whether the remaining registrants have lost what the old reservation gave them. */
  private static boolean isLoss(Optional<Held> old, Optional<Held> now) {
    return old.isPresent()
        && (now.isPresent()
            ? now.get().type() != old.get().type()
            : old.get().type().forRegistrants());
  }

  /** Has the next command report this; once, however often it happens until then. */
  synchronized void add(int code) {
    if (code >> 8 == RESETS) {
      pending.removeIf(other -> other >> 8 == RESETS);
      pending.addFirst(code);
    } else if (!pending.contains(code)) {
      pending.addLast(code);
    }
    any = true;
  }

  /** Ends a command with the reset that its nexus has not heard of yet, if there was one. */
  void tellReset() throws CheckCondition {
    if (any) {
      tell(true);
    }
  }

  /** Ends a command with what its nexus has not heard of yet, if there is something. */
  void tellNext() throws CheckCondition {
    if (any) {
      tell(false);
    }
  }

  private synchronized void tell(boolean resetOnly) throws CheckCondition {
    Integer code = pending.peek();
    if (code == null || (resetOnly && code >> 8 != RESETS)) {
      return;
    }
    pending.remove();
    any = !pending.isEmpty();
    throw new CheckCondition(new Sense(0x6, code));
  }
}
