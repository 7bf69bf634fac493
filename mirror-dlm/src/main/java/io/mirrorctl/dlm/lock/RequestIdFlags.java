package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;

/**
 * The two flag bits in a request's ID. Nodes that do not know these flags treat them as part of the
 * ID.
 */
final class RequestIdFlags {
  /**
   * Indicates that an owner that was granted EX by this request may have released the lock and only
   * cached it ({@link LockCache}). Another owner has to queue to find out.
   */
  private static final long MAY_BE_KEPT = 1L << 62;

  /** Indicates that the request stays queued only until it is known that the lock is in use. */
  private static final long DOES_NOT_WAIT = 1L << 61;

  private RequestIdFlags() {}

  static long mayBeKept(long request) {
    return request | MAY_BE_KEPT;
  }

  static long doesNotWait(long request) {
    return request | DOES_NOT_WAIT;
  }

  static boolean hasNoWaitFlag(long request) {
    return (request & DOES_NOT_WAIT) != 0;
  }

  /** Returns whether the entry holds EX but may not be using it. */
  static boolean mayBeUnused(Entry entry) {
    return (entry.request() & MAY_BE_KEPT) != 0
        && entry.state().equals(new State.Granted(LockMode.EX));
  }

  /** Returns whether another owner holds EX but may not be using it. */
  static boolean mayBeUnused(LockRecord record, Owner asking) {
    return record.entries().stream()
        .anyMatch(entry -> !entry.owner().equals(asking) && mayBeUnused(entry));
  }
}
