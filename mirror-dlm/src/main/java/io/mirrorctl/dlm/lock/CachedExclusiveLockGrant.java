package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.State;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * An exclusive (EX) grant that a node may cache after the application has released the lock. When
 * the cache is open, the stored lock record shows that this node holds EX and that no node is
 * waiting. With an open cache, any thread may acquire and release the lock locally. To the other
 * nodes, the lock appears to be held continuously.
 *
 * <p>Threading: any thread may call {@link #convert}, {@link #leave} and {@link #isIdle}. The other
 * methods run on the event loop. Other threads can change the lock's mode only when the cache is
 * open.
 */
final class CachedExclusiveLockGrant {
  /**
   * The time within which a released lock must be reacquired to qualify for caching. A qualifying
   * lock may be cached at its next release.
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
   * The version of the lock record just after this node's latest change of the grant. A change of
   * the grant means that this node obtained a grant or gave up a cached one.
   */
  private long version = NEVER;

  /**
   * The version of the lock record after this node's last commit. The version is recorded only if
   * the commit was confirmed and granted no lock to another node.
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
   * Closes the cache because the next request will use the stored lock record. Local conversions of
   * the lock are disabled until the event loop receives the next request.
   */
  synchronized void leave() {
    left++;
    open = false;
  }

  /**
   * Records that a request has reached the event loop. The request must have been announced earlier
   * by a call to {@link #leave}.
   */
  synchronized void arrived() {
    left--;
  }

  synchronized void close() {
    open = false;
  }

  /**
   * Opens the cache, so that the lock can be acquired and released outside the event loop.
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
   * Records that a request was granted and that the grant is about to be reported.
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

  /** Returns whether the record shows an EX grant that may be cached. */
  boolean isIn(LockRecord record) {
    return record
        .of(lock.owner())
        .filter(entry -> entry.request() == request && LockRequestIdFlags.mayBeUnused(entry))
        .isPresent();
  }

  /** Records that this node's commit has changed the record. */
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
   * Returns whether the lock's current or pending acquisition is a quick reacquisition. In a quick
   * reacquisition, this node takes a lock that it released recently and that no other node has held
   * since.
   */
  boolean isReacquired() {
    return again;
  }

  /**
   * Predicts the result of {@link #isReacquired}, assuming that the lock is granted in EX mode now.
   */
  boolean wouldBeReacquired(LockRecord record, int now) {
    return isExclusive(record) ? again : isWithinReuseWindow(now);
  }

  /**
   * Records that this node has committed a change that either released the cached grant or marked
   * the lock as in use.
   */
  void recordReturned() {
    releasedVersion = NEVER;
    version = written;
  }
}
