package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;

/**
 * Functions that determine, for a lock record, which owners block a waiting request and which
 * requests an owner blocks.
 */
final class LockConflicts {
  private LockConflicts() {}

  /** A waiting request and the mode that it requests. */
  record WaitingRequest(LockMode mode, LockOwner owner, long request) {}

  /**
   * Returns the strongest waiting request that is blocked by the given owner's granted mode. If
   * several requests are equally strong, returns the one that comes first in the record.
   */
  static Optional<WaitingRequest> strongestBlockedBy(LockOwner owner, LockRecord record) {
    Optional<LockMode> held = record.entryOf(owner).flatMap(entry -> entry.state().heldMode());
    WaitingRequest highest = null;
    for (Entry entry : record.entries()) {
      Optional<LockMode> wanted = entry.state().wantedMode();
      if (held.isPresent()
          && wanted.isPresent()
          && !entry.owner().equals(owner)
          && !LockRequestIdFlags.hasNoWaitFlag(entry.request())
          && !wanted.get().isCompatibleWith(held.get())
          && (highest == null || wanted.get().compareTo(highest.mode()) > 0)) {
        highest = new WaitingRequest(wanted.get(), entry.owner(), entry.request());
      }
    }
    return Optional.ofNullable(highest);
  }

  /**
   * Returns the owners for which a queued entry waits: the owners that hold an incompatible mode,
   * and the owners that are ahead in the queue.
   */
  static Set<LockOwner> blockersOf(Entry waiting, LockRecord record) {
    LockMode wanted = waiting.state().wantedMode().orElseThrow();
    Set<LockOwner> blockers = new HashSet<>();
    boolean ahead = true;
    for (Entry entry : record.entries()) {
      if (entry.equals(waiting)) {
        ahead = false;
        continue;
      }
      boolean conflicts =
          entry.state().heldMode().filter(held -> !held.isCompatibleWith(wanted)).isPresent();
      if (conflicts || comesFirst(entry.state(), waiting.state(), ahead)) {
        blockers.add(entry.owner());
      }
    }
    return blockers;
  }

  private static boolean comesFirst(State other, State waiting, boolean ahead) {
    return switch (other) {
      case State.Granted _ -> false;
      case State.Converting _ -> ahead || waiting instanceof State.Waiting;
      case State.Waiting _ -> ahead && waiting instanceof State.Waiting;
    };
  }
}
