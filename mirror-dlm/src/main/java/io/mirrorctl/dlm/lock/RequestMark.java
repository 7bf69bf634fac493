package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;

/**
 * What the number of a request says besides which one it is: two of its bits. Nodes that do not
 * know of them take them for part of the number.
 */
final class RequestMark {
  /**
   * An owner that got EX with this request may have given it up and kept it ({@link KeptLocks}):
   * ask, then see.
   */
  private static final long MAY_BE_KEPT = 1L << 62;

  /** Queues only until it is known that the lock is in use. */
  private static final long DOES_NOT_WAIT = 1L << 61;

  private RequestMark() {}

  static long mayBeKept(long request) {
    return request | MAY_BE_KEPT;
  }

  static long doesNotWait(long request) {
    return request | DOES_NOT_WAIT;
  }

  static boolean isDoesNotWait(long request) {
    return (request & DOES_NOT_WAIT) != 0;
  }

  /** Whether this entry holds EX, perhaps without using it. */
  static boolean mayBeUnused(Entry entry) {
    return (entry.request() & MAY_BE_KEPT) != 0
        && entry.state().equals(new State.Granted(LockMode.EX));
  }

  /** Whether another owner holds EX, perhaps without using it. */
  static boolean mayBeUnused(LockRecord record, Owner asking) {
    return record.entries().stream()
        .anyMatch(entry -> !entry.owner().equals(asking) && mayBeUnused(entry));
  }
}
