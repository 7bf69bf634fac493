package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.State;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * An exclusive (EX) grant that a node may cache after the application has released the lock. The
 * cache can be used (is <em>open</em>) only while the stored lock record shows that this node holds
 * EX and that no node is waiting. While the cache is open, any thread may acquire and release the
 * lock without accessing the store. To the other nodes, the lock appears to be held continuously.
 *
 * <p>Threading: any thread may call {@link #convert}, {@link #leave} and {@link #isIdle}. The other
 * methods run on the event loop. Threads other than the event loop can change the lock's mode only
 * while the cache is open.
 */
final class CachedExclusiveLockGrant {
  /**
   * How soon after its release a lock must be acquired again to count as frequently used. A
   * frequently used lock may be cached when it is next released.
   */
  static final Duration REUSE_WINDOW = Duration.ofSeconds(1);

  /** A placeholder for "no version", which never equals a real version of a lock record. */
  private static final long NEVER = Long.MIN_VALUE;

  private final DefaultLock lock;

  /** The ID of the request that last obtained the lock. */
  private long request;

  /**
   * The version of the lock record just after this node released its exclusive (EX) lock. The field
   * {@code releasedMillis} holds the time of the release.
   */
  private long releasedVersion = NEVER;

  private long releasedMillis;

  /**
   * The version that the lock record had just after this node last obtained the lock or gave up a
   * cached grant.
   */
  private long version = NEVER;

  /**
   * The version of the lock record after this node's last commit. This field holds no version if
   * that commit was not confirmed, or if it granted the lock to another node.
   */
  private long written = NEVER;

  private boolean again;

  private boolean open;
  private int left;
  private long number;
  private long seen;
  private long lastNumber;
  private long generation;
  private ValueBlock value = ValueBlock.ZERO;

  CachedExclusiveLockGrant(DefaultLock lock) {
    this.lock = lock;
  }

  /**
   * Acquires or releases the lock locally. Returns empty if the request requires a change of the
   * stored lock record.
   */
  synchronized Optional<Grant> convert(LockRequest asked) {
    if (!open || !isPlain(asked) || number >= lastNumber || !lock.hasLease()) {
      return Optional.empty();
    }
    LockMode mode = asked.mode();
    Optional<LockMode> held = lock.mode();
    boolean takes = mode == LockMode.EX && held.equals(Optional.of(LockMode.NL));
    boolean givesUp = mode == LockMode.NL && held.equals(Optional.of(LockMode.EX));
    if (!takes && !givesUp) {
      return Optional.empty();
    }
    lock.uses(mode);
    return Optional.of(new Grant(mode, value, generation, ++number, Map.of()));
  }

  private static boolean isPlain(LockRequest asked) {
    return asked.value().isEmpty() && asked.note().size() == 0;
  }

  /**
   * Stops serving requests from the cached grant, because the next request will use the lock record
   * in the store. The lock cannot be converted locally until that next request has reached the
   * event loop.
   */
  synchronized void leave() {
    left++;
    open = false;
  }

  /**
   * Records that a lock request has reached the event loop. Each call must match an earlier call to
   * {@link #leave}.
   */
  synchronized void arrived() {
    left--;
  }

  synchronized void close() {
    open = false;
  }

  /**
   * Enables the cached grant, so that the lock can be acquired and released locally, without the
   * event loop.
   *
   * @param last the highest grant number that a local grant may have; grants of other nodes will
   *     have higher numbers
   * @return whether any grant numbers remain for local grants
   */
  synchronized boolean open(long last, long ofGeneration, ValueBlock shown) {
    lastNumber = last;
    generation = ofGeneration;
    value = shown;
    open = left == 0 && number < last;
    return number < last;
  }

  /** Returns whether the lock has not been used since this method was last called. */
  synchronized boolean isIdle() {
    boolean used = number != seen || !lock.mode().equals(Optional.of(LockMode.NL));
    seen = number;
    return !used;
  }

  /**
   * Records that a lock request was granted, just before the requester is notified.
   *
   * @param now the version of the lock record
   * @return the grant to report. If no other node has changed the record since this node's last
   *     grant, the new grant number is the previous number plus one. Local grants may use the
   *     unused numbers up to the grant number in the lock record
   */
  synchronized Grant granted(long by, Grant grant, int now) {
    boolean byThisNode = now == written;
    boolean goesOn = byThisNode && now - 1 == version && number < grant.version();
    request = by;
    version = byThisNode ? now : NEVER;
    number = goesOn ? number + 1 : grant.version();
    return new Grant(grant.mode(), grant.value(), grant.generation(), number, grant.notes());
  }

  /**
   * Returns whether the lock record contains this owner's exclusive (EX) grant, with the flag that
   * allows caching.
   */
  boolean isIn(LockRecord record) {
    return record
        .of(lock.owner())
        .filter(entry -> entry.request() == request && LockRequestIdFlags.mayBeUnused(entry))
        .isPresent();
  }

  /** Updates the cached state after this node has committed a change to the lock record. */
  void wrote(LockRecord before, LockRecord after, int made) {
    boolean held = isExclusive(before);
    boolean holds = isExclusive(after);
    written = isAlone(after) ? made : NEVER;
    again = holds && (held ? again : isWithinReuseWindow(made - 1));
    if (held && !holds) {
      releasedVersion = made;
      releasedMillis = lock.millis();
    }
  }

  private boolean isExclusive(LockRecord record) {
    return record
        .of(lock.owner())
        .filter(entry -> entry.state().equals(new State.Granted(LockMode.EX)))
        .isPresent();
  }

  /** Returns whether no other node holds the lock in a mode stronger than NL. */
  private boolean isAlone(LockRecord record) {
    return record.entries().stream()
        .filter(entry -> !entry.owner().equals(lock.owner()))
        .allMatch(entry -> entry.state().heldMode().orElse(LockMode.NL) == LockMode.NL);
  }

  private boolean isWithinReuseWindow(int since) {
    return releasedVersion == since && lock.millis() - releasedMillis < REUSE_WINDOW.toMillis();
  }

  /**
   * Returns whether this node is taking the lock again soon after releasing it, with no other
   * holder in between. The result applies to the current or pending acquisition.
   */
  boolean isReacquired() {
    return again;
  }

  /**
   * Returns whether an exclusive (EX) grant now would count as a quick reacquisition; see {@link #isReacquired}.
   */
  boolean wouldBeReacquired(LockRecord record, int now) {
    return isExclusive(record) ? again : isWithinReuseWindow(now);
  }

  /**
   * Records that this node no longer has a cached grant, because its last commit either released
   * the lock or marked it as in use.
   */
  void recordReturned() {
    releasedVersion = NEVER;
    version = written;
  }
}
