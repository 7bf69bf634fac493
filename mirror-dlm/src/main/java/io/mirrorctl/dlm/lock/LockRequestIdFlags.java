package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;

/**
 * The two flag bits in a lock request's ID. Nodes that do not recognize these flags treat them as
 * part of the ID.
 */
final class LockRequestIdFlags {
  /**
   * The flag for a request whose EX grant may remain cached ({@link LockCache}) after the owner has
   * released the lock. Another owner must queue for the lock to find out whether the lock is still
   * in use.
   */
  private static final long MAY_BE_KEPT = 1L << 62;

  /**
   * The flag for a request that does not wait. A request with this flag stays queued only until its
   * owner learns that the lock is in use.
   */
  private static final long DOES_NOT_WAIT = 1L << 61;

  private LockRequestIdFlags() {}

  static long mayBeKept(long request) {
    return request | MAY_BE_KEPT;
  }

  static long doesNotWait(long request) {
    return request | DOES_NOT_WAIT;
  }

  static boolean hasNoWaitFlag(long request) {
    return (request & DOES_NOT_WAIT) != 0;
  }

  /** Returns whether the entry holds the lock in EX mode but may only be caching the lock. */
  static boolean mayBeUnused(Entry entry) {
    return (entry.request() & MAY_BE_KEPT) != 0
        && entry.state().equals(new State.Granted(LockMode.EX));
  }

  /** Returns whether another owner holds the lock in EX mode but may only be caching the lock. */
  static boolean mayBeUnused(LockRecord record, LockOwner asking) {
    return record.entries().stream()
        .anyMatch(entry -> !entry.owner().equals(asking) && mayBeUnused(entry));
  }
}
