package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.State;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * An EX grant that a node may cache after the lock has been released. While the cache is open, the
 * record shows this node in EX and no waiters, so any thread may acquire and release the lock
 * locally. To the other nodes, the lock appears to be held continuously.
 *
 * <p>Threading: any thread may call {@link #convert}, {@link #leave} and {@link #isIdle}. The other
 * methods run on the loop. The lock's mode changes outside the loop only while the cache is open.
 */
final class CachedGrant {
  /**
   * A node that reacquires a lock within this time after releasing it may cache the lock the next
   * time.
   */
  static final Duration REUSE_WINDOW = Duration.ofSeconds(1);

  /** A value outside the range of versions. */
  private static final long NEVER = Long.MIN_VALUE;

  private final HeldLock lock;

  /** The ID of the request by which the lock was last granted. */
  private long request;

  /** The version of the record in which this node released EX. The next field holds the time. */
  private long releasedVersion = NEVER;

  private long releasedMillis;

  /**
   * The version of the record that this node's last grant, or last return of a cached grant,
   * produced.
   */
  private long version = NEVER;

  /**
   * The version that this node's last commit produced, if its response arrived and it granted
   * nothing to other nodes.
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

  CachedGrant(HeldLock lock) {
    this.lock = lock;
  }

  /**
   * Acquires or releases the lock locally. Returns empty if the request has to go through the
   * record.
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
   * Closes the cache because the next request goes through the record. No local conversion is
   * possible until that request has reached the loop.
   */
  synchronized void leave() {
    left++;
    open = false;
  }

  /** Records that the request announced by {@link #leave} has reached the loop. */
  synchronized void arrived() {
    left--;
  }

  synchronized void close() {
    open = false;
  }

  /**
   * Opens the cache, so that the lock can be acquired and released without the loop.
   *
   * @param last the highest number that a local grant may have; grants of other nodes will have
   *     higher numbers
   * @return whether any number is left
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
   * @param now the version of the record
   * @return the grant to report. If no other node has changed the record since this node's last
   *     grant, the numbering continues from that grant, which leaves the numbers up to the record's
   *     own number for local grants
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
        .filter(entry -> entry.request() == request && RequestIdFlags.mayBeUnused(entry))
        .isPresent();
  }

  /** Records that this node's commit has changed the record. */
  void wrote(LockRecord before, LockRecord after, int made) {
    boolean held = isExclusive(before);
    boolean holds = isExclusive(after);
    written = isAlone(after) ? made : NEVER;
    again = holds && (held ? again : isSoon(made - 1));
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

  /** Returns whether all other nodes hold at most NL. */
  private boolean isAlone(LockRecord record) {
    return record.entries().stream()
        .filter(entry -> !entry.owner().equals(lock.owner()))
        .allMatch(entry -> entry.state().heldMode().orElse(LockMode.NL) == LockMode.NL);
  }

  private boolean isSoon(int since) {
    return releasedVersion == since && lock.millis() - releasedMillis < REUSE_WINDOW.toMillis();
  }

  /**
   * Returns whether this node was the lock's last holder, released it recently, and is reacquiring
   * it or has reacquired it.
   */
  boolean isReacquired() {
    return again;
  }

  /** Returns whether {@link #isReacquired} would be true if EX were granted now. */
  boolean wouldBeReacquired(LockRecord record, int now) {
    return isExclusive(record) ? again : isSoon(now);
  }

  /**
   * Records that this node's commit has returned the cached grant, or has marked the lock as in
   * use.
   */
  void gaveBack() {
    releasedVersion = NEVER;
    version = written;
  }
}
