package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;

/**
 * The two flag bits in a lock request's ID. Nodes that do not recognize these flags treat them as
 * part of the ID.
 */
final class LockRequestIdFlags {
  /**
   * The flag that lets an exclusive (EX) lock stay cached ({@link LockCache}) after its owner has
   * released it. To find out whether a cached lock is still in use, another owner must queue a
   * request for it.
   */
  private static final long CACHEABLE = 1L << 62;

  /**
   * The flag for a lock request that must not wait. If the lock is in use, the requesting node
   * withdraws the request from the queue as soon as it finds that the request is blocked.
   */
  private static final long NO_WAIT = 1L << 61;

  private LockRequestIdFlags() {}

  static long withCacheableFlag(long request) {
    return request | CACHEABLE;
  }

  static long withNoWaitFlag(long request) {
    return request | NO_WAIT;
  }

  static boolean hasNoWaitFlag(long request) {
    return (request & NO_WAIT) != 0;
  }

  /**
   * Returns whether the entry's owner might be keeping its exclusive (EX) lock only as a cached
   * lock, without using it.
   */
  static boolean mayBeCached(Entry entry) {
    return (entry.request() & CACHEABLE) != 0
        && entry.state().equals(new State.Granted(LockMode.EX));
  }

  /**
   * Returns whether another owner holds an exclusive (EX) lock that might be cached rather than in
   * use.
   */
  static boolean mayBeCached(LockRecord record, LockOwner requester) {
    return record.entries().stream()
        .anyMatch(entry -> !entry.owner().equals(requester) && mayBeCached(entry));
  }
}
