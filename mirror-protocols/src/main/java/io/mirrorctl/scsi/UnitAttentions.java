package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;

/**
 * The pending SCSI unit attention conditions of one nexus for one unit. Each condition is reported
 * once.
 *
 * <p>Threading: safe to call from any thread.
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

  private static final int RESET_ASC = 0x29;

  /**
   * The pending conditions, without duplicates. If a reset condition is pending, it is at the head
   * of the queue.
   */
  private final Deque<Integer> pending = new ArrayDeque<>();

  /**
   * Whether any unit attention is pending. Commands check this flag instead of the queue, which is
   * nearly always empty.
   */
  private volatile boolean hasPending;

  /**
   * Queues the unit attentions that a session must receive after the LUN record has changed.
   * Nothing is queued if the session made the change itself.
   */
  void add(LunRecord old, LunRecord current, NexusSession session) {
    Change change = current.change();
    Registrant registrant = session.registrant();
    if (change.cause() == Cause.RESET || change.cause() == Cause.START) {
      add(RESET); // A reset is also reported to the session that requested it.
    }
    if (change.isBy(session)) {
      return;
    }
    if (!current.modes().equals(old.modes())) {
      add(MODES_CHANGED);
    }
    if (old.volatileState().ejected().isPresent() && current.volatileState().ejected().isEmpty()) {
      add(MEDIUM_CHANGED);
    }
    if (old.reservations().isRegistered(registrant)) {
      addReservations(old.reservations(), current.reservations(), registrant, change.cause());
    }
  }

  private void addReservations(
      Reservations old, Reservations current, Registrant registrant, Cause cause) {
    if (current.isRegistered(registrant)) {
      if (revokesAccess(old.held(), current.held())) {
        add(RESERVATIONS_RELEASED);
      }
    } else if (cause == Cause.CLEAR) {
      add(RESERVATIONS_PREEMPTED);
    } else if (cause == Cause.PREEMPT || cause == Cause.PREEMPT_AND_ABORT) {
      add(REGISTRATIONS_PREEMPTED);
    }
  }

  /**
   * Returns whether a change of the reservation has taken access away from the initiators that are
   * still registered.
   */
  private static boolean revokesAccess(Optional<Reservation> old, Optional<Reservation> current) {
    return old.isPresent()
        && (current.isPresent()
            ? current.get().type() != old.get().type()
            : old.get().type().forRegistrants());
  }

  /**
   * Queues a condition for the next command. A condition that occurs several times before it is
   * reported is reported only once.
   */
  synchronized void add(int code) {
    if (code >> 8 == RESET_ASC) {
      pending.removeIf(other -> other >> 8 == RESET_ASC);
      pending.addFirst(code);
    } else if (!pending.contains(code)) {
      pending.addLast(code);
    }
    hasPending = true;
  }

  /** Fails the current command with the pending reset condition, if a reset is pending. */
  void reportReset() throws CheckCondition {
    if (hasPending) {
      report(true);
    }
  }

  /** Fails the command with the next pending condition, if there is one. */
  void reportNext() throws CheckCondition {
    if (hasPending) {
      report(false);
    }
  }

  private synchronized void report(boolean resetOnly) throws CheckCondition {
    Integer code = pending.peek();
    if (code == null || (resetOnly && code >> 8 != RESET_ASC)) {
      return;
    }
    pending.remove();
    hasPending = !pending.isEmpty();
    throw new CheckCondition(new Sense(0x6, code));
  }
}
