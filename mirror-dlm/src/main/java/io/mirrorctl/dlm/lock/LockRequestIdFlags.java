package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;

/**
 * The two flag bits in a lock request's ID. Nodes that do not recognize these flags treat them as
 * part of the ID.
 */
final class LockRequestIdFlags {
  /**
   * The flag that allows a request's EX grant to stay cached ({@link LockCache}) after the owner
   * releases the lock. To find out whether a cached lock is still in use, another owner must queue
   * a request for it.
   */
  private static final long MAY_BE_KEPT = 1L << 62;

  /**
   * The flag for a request that does not wait. If the lock is in use, a request with this flag
   * leaves the queue as soon as the requester learns of the conflict.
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

  /** Returns whether the entry's EX lock may be merely cached rather than in use. */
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
